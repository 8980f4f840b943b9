package handover

import (
	"context"

	"golang.org/x/sync/semaphore"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Most queues are short, so a transfer begins with a small page, which needs little memory. Each further page may be
// pageGrowth times as long, up to Config.PageEntries.
const (
	firstPageEntries = 64
	pageGrowth       = 4
)

// maxShare limits a memoryShare on a large machine. More transfers at a time would only wait for the disk.
const maxShare = 64 << 20

// entryBytes is about the most memory that an entry without a large message takes while its page is decoded and merged.
const entryBytes = 2 * message.LargeSize

// server is a node from which pages are read: a source, or the holder of its replica. All transfers from that node share its memory
// limits. Each server has its own, so one that hangs does not delay the others.
type server struct {
	id message.NodeID
	// A transfer takes memory for the entries of a page first, and for their large messages afterwards.
	entries, payloads memoryShare
	fetches           fetches
}

// memoryShare hands out a number of bytes in the order of the requests.
type memoryShare struct {
	size int64
	free *semaphore.Weighted
}

func newMemoryShare(size int64) memoryShare { return memoryShare{size, semaphore.NewWeighted(size)} }

// take waits until n bytes are free. A request for more than the whole share waits until it is the only one.
func (s memoryShare) take(ctx context.Context, n int) (release func(), err error) {
	taken := min(int64(n), s.size)
	if taken == 0 {
		return func() {}, nil
	}
	return func() { s.free.Release(taken) }, s.free.Acquire(ctx, taken)
}

func (r *Receiver) findServer(id message.NodeID) *server {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.servers[id] == nil {
		half := int64(maxShare)
		if r.cfg.MemoryBytes > 0 {
			half = min(half, r.cfg.MemoryBytes/2)
		}
		r.servers[id] = &server{id: id, entries: newMemoryShare(half), payloads: newMemoryShare(half)}
	}
	return r.servers[id]
}

// countUnloaded returns the memory that the large messages of a page will take. It includes those that this node has seen, because
// the merge reads its own entries.
func (r *Receiver) countUnloaded(page *queue.Page) (bytes int) {
	for i := range page.Entries {
		if ref := page.Entries[i].Omitted; !ref.IsZero() && r.fetched.Find(ref.ID) == nil && r.cfg.Queues.FindLoaded(ref.ID) == nil {
			bytes += 2 * ref.Size // a message is encoded in the response, and then decoded
		}
	}
	return bytes
}
