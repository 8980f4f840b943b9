package meta

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

// size returns the size of the commands.
func (c commandBatch) size() (n int) {
	for _, b := range c.commands {
		n += len(b)
	}
	return n
}

// An entry costs every member the same for one command as for a thousand, and clients that wait for
// an answer send their next command soon after it. So the next entry is given time to reach the
// size of the last one: three times the duration of the last write, but both together at most
// maxEntryPause. A slower disk gathers enough commands by itself. Entries below minGatherBytes do
// not wait, because few commands would share them.
const (
	maxEntryPause  = 8 * time.Millisecond
	minGatherBytes = 512 // bytes
)

// batcher makes log entries from the batches of all members. Batches that arrive while an entry is
// written, or soon after, share the next entry.
type batcher struct {
	raftNode *raftNode

	mu    sync.Mutex
	queue []commandBatch
	// expected is how many bytes have yet to arrive until the next entry is as large as the last one.
	expected     int
	queueChanged chan struct{}
}

func newBatcher(n *raftNode) *batcher {
	return &batcher{raftNode: n, queueChanged: make(chan struct{}, 1)}
}

// submit adds a batch to the queue. Batches of one member keep their order.
func (b *batcher) submit(c commandBatch) {
	b.mu.Lock()
	b.queue = append(b.queue, c)
	b.expected -= c.size()
	b.mu.Unlock()
	latch.Signal(b.queueChanged)
}

// takeEntry removes the batches of the next entry from the queue, until they have the size of a full one.
func (b *batcher) takeEntry() (entry []commandBatch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	commands, bytes := 0, 0
	for len(b.queue) > 0 && commands < maxBatchCommands && bytes < maxBatchBytes {
		c := b.queue[0]
		entry, b.queue = append(entry, c), b.queue[1:]
		commands, bytes = commands+len(c.commands), bytes+c.size()
	}
	b.expected = bytes
	if len(b.queue) > 0 || bytes < minGatherBytes || b.raftNode.log.IsAlone() {
		b.expected = 0
	}
	return entry
}

// run writes entries until ctx ends, then fails the queue. It writes one entry at a time, because
// each costs every member a write and half a dozen messages.
func (b *batcher) run(ctx context.Context) {
	defer b.failQueue(context.Canceled)
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.queueChanged:
		}
		for ctx.Err() == nil {
			entry := b.takeEntry()
			if len(entry) == 0 {
				break
			}
			began := time.Now()
			if err := b.writeEntry(ctx, entry); err != nil {
				for _, c := range entry {
					c.fail(err)
				}
				b.failQueue(err)
			}
			b.awaitMore(ctx, time.Since(began))
		}
	}
}

// awaitMore returns when the expected bytes have arrived, or when the time for that has passed. took is
// the duration of the last write.
func (b *batcher) awaitMore(ctx context.Context, took time.Duration) {
	limit := time.After(min(3*took, maxEntryPause-took))
	for b.isExpecting() {
		select {
		case <-b.queueChanged:
		case <-limit:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (b *batcher) isExpecting() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.expected > 0
}

// writeEntry writes an entry and returns when it is committed and applied on this node.
func (b *batcher) writeEntry(ctx context.Context, entry []commandBatch) error {
	began, latency := time.Now(), &b.raftNode.store.counters.latency
	var commands [][]byte
	lazy := b.raftNode.log.IsAlone()
	for _, c := range entry {
		commands, lazy = append(commands, c.commands...), lazy && b.raftNode.isVolatile(c)
	}
	latency.commands.Observe(int64(len(commands)))
	l := raft.Log{Data: state.EncodeEntry(commands)}
	if lazy {
		l.Extensions = raftlog.Lazy
	}
	f := b.raftNode.raft.ApplyLog(l, 0)
	if err := b.raftNode.awaitFutureWithin(ctx, f); err != nil {
		return err
	}
	latency.commit.Since(began)
	b.raftNode.trans.announceCommit(f.Index())
	return nil
}

// failQueue fails all queued batches: their commands would follow a gap if an earlier entry is
// lost.
func (b *batcher) failQueue(err error) {
	b.mu.Lock()
	queue := b.queue
	b.queue, b.expected = nil, 0
	b.mu.Unlock()
	for _, c := range queue {
		c.fail(err)
	}
}

// isVolatile reports whether the effect of a batch ends with the process that proposed it, and no command
// ends a durable session, as a clean start or a DISCONNECT may do: that session must not be back after a
// crash. All earlier entries must be applied.
func (n *raftNode) isVolatile(c commandBatch) bool {
	n.store.mu.RLock()
	defer n.store.mu.RUnlock()
	return c.volatile && !slices.ContainsFunc(c.sessions, func(id message.SessionID) bool {
		cur, ok := n.state.Session(id)
		return ok && cur.Durable
	})
}
