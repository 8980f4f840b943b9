package outbox

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The time between two looks at the outboxes that somebody waits for. It grows with the wait, because a failing disk can make that long.
const (
	awaitPoll    = 2 * time.Millisecond
	maxAwaitPoll = 100 * time.Millisecond
)

// FlushDispatched waits until a node has the entries for its groups that are in the outbox now, or is unreachable.
func (m *Manager) FlushDispatched(ctx context.Context, node message.NodeID) error {
	_, err := m.await(ctx, flushRequest{boxes: func(yield func(*box) bool) {
		if b := m.boxes[Target{Kind: ToGroups, Node: node}]; b != nil {
			yield(b)
		}
	}})
	return err
}

// FlushAll is FlushDispatched for all outboxes. An owner that has kept refusing its entries gets only one more offer. It may have
// finished its start during the last pause.
func (m *Manager) FlushAll(ctx context.Context) error {
	_, err := m.await(ctx, flushRequest{boxes: maps.Keys(m.busy), lastPause: maxPause / 2})
	return err
}

// FlushRecent is FlushAll without the long backlogs of sessions, whose owners call FlushTo.
func (m *Manager) FlushRecent(ctx context.Context, maxStall time.Duration) error {
	isLong := func(b *box) bool { return b.target.Kind == ToSession && b.list.Len() > maxUnanswered }
	_, err := m.await(ctx, flushRequest{boxes: maps.Keys(m.busy), omits: isLong, lastPause: maxPause / 2, maxStall: maxStall})
	return err
}

// FlushTo is FlushAll for the sessions of one owner. isComplete reports that it has accepted all entries.
func (m *Manager) FlushTo(ctx context.Context, owner message.NodeID, maxStall time.Duration) (isComplete bool, err error) {
	isForOthers := func(b *box) bool {
		b.locate()
		return b.target.Kind != ToSession || b.node != owner
	}
	return m.await(ctx, flushRequest{boxes: maps.Keys(m.busy), omits: isForOthers, lastPause: maxPause / 2, maxStall: maxStall})
}

// ErrStalled means that no entry was answered for the time that a caller has allowed.
var ErrStalled = errors.New("the messages that wait for other nodes make no progress")

type flushRequest struct {
	boxes iter.Seq[*box]
	omits func(*box) bool // may be nil
	// The outboxes continue as if their last pause had been no longer than lastPause.
	lastPause time.Duration
	maxStall  time.Duration // 0 is no limit
}

// await ends the pauses of some outboxes, and waits until each is answered, stuck or without a reachable owner.
func (m *Manager) await(ctx context.Context, r flushRequest) (areAllAnswered bool, err error) {
	goals := map[*box]uint64{}
	txn.Visit(m.cfg.Txns, r.boxes, func(b *box, tx *txn.Tx) {
		if r.omits != nil && r.omits(b) {
			return
		}
		goals[b] = b.list.Last()
		b.pause = min(b.pause, r.lastPause)
		b.resumption.Stop()
		b.schedule(tx)
	})
	areAllAnswered = true
	var left uint64
	isOver := func(b *box, seq uint64) bool {
		switch {
		case b.list.Len() == 0 || b.answered >= seq:
			return true
		case b.isHeadWaiting() && !b.isAboutToContinue(): // that can last for days, and must not hold up other topics
			return true
		case !b.locate() || b.isStuck() || b.waitsForReader():
			areAllAnswered = false
			return true
		}
		left += seq - b.answered
		return false
	}
	for began, progressAt := time.Now(), time.Now(); len(goals) > 0; {
		before := left
		left = 0
		m.cfg.Txns.Do(func(*txn.Tx) { maps.DeleteFunc(goals, isOver) })
		if left != before {
			progressAt = time.Now()
		}
		if r.maxStall > 0 && time.Since(progressAt) >= r.maxStall {
			return false, ErrStalled
		}
		pause := min(max(time.Since(began)/10, awaitPoll), maxAwaitPoll)
		if len(goals) > 0 && !cadence.Pause(ctx, pause) {
			return false, ctx.Err()
		}
	}
	return areAllAnswered, nil
}

// FindWaiting returns a node for which entries wait, or 0. It ignores sessions that the cluster does not know.
func (m *Manager) FindWaiting() (node message.NodeID) {
	txn.Visit(m.cfg.Txns, maps.Keys(m.busy), func(b *box, _ *txn.Tx) {
		b.locate()
		if b.list.Len() > 0 {
			node = cmp.Or(b.node, node)
		}
	})
	return node
}

// HasPassedOn reports whether a node has yet to settle a job that was offered to its partitions, and not to one of its members.
func (m *Manager) HasPassedOn(node message.NodeID) (has bool) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		if b := m.boxes[Target{Kind: ToGroups, Node: node}]; b != nil {
			for _, job := range b.dispatched {
				has = has || job.item.Entry.To.ClientID == ""
			}
		}
	})
	return has
}

// HasDispatched reports whether a node has yet to settle a job.
func (m *Manager) HasDispatched(node message.NodeID) (has bool) {
	m.cfg.Txns.Do(func(tx *txn.Tx) { has = m.Has(tx, Target{Kind: ToGroups, Node: node}) })
	return has
}

// CountDispatched returns the number of entries of the kind ToGroups.
func (m *Manager) CountDispatched() (n int64) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		for b := range m.busy {
			if b.target.Kind == ToGroups {
				n += int64(b.list.Len())
			}
		}
	})
	return n
}

// An orphan is an entry whose session has ended, and has no successor yet. Only the tombstone of that session keeps the entry from
// being offered to the client's next one, so the metadata keeps the tombstone until all orphans are deleted.

// AwaitOrphansDeleted waits until the present orphans are deleted, and until a crash can bring back neither them nor an entry that
// was delivered. It implements meta.Outboxes.
func (m *Manager) AwaitOrphansDeleted(ctx context.Context, cluster message.ClusterID) error {
	var waiting []*box
	txn.Visit(m.cfg.Txns, maps.Keys(m.busy), func(b *box, tx *txn.Tx) {
		if b.mayHaveOrphans(cluster) {
			waiting = append(waiting, b)
			b.schedule(tx)
		}
	})
	var deletions uint64
	areDeleted := func() bool {
		m.cfg.Txns.Do(func(*txn.Tx) {
			waiting = slices.DeleteFunc(waiting, func(b *box) bool { return !b.mayHaveOrphans(cluster) })
			deletions = m.deletions
		})
		return len(waiting) == 0
	}
	if !cadence.Await(ctx, sweepInterval, areDeleted) {
		return ctx.Err()
	}
	if deletions == m.flushedDeletions.Load() {
		return nil
	}
	if err := m.cfg.Txns.Flush(ctx); err != nil { // deletions are lazy
		return err
	}
	m.flushedDeletions.Store(deletions)
	return nil
}

// mayHaveOrphans reports whether the outbox is for a session that the metadata lacks. An entry from before a wipe of the metadata is no
// orphan, because its session may still arrive with another node.
func (b *box) mayHaveOrphans(cluster message.ClusterID) bool {
	if b.target.Kind != ToSession || b.list.Len() == 0 {
		return false
	}
	if owner, _ := b.m.cfg.Network.Locate(b.target); owner != 0 {
		return false
	}
	head, err := b.list.Head() // nil while all entries wait for their answers
	b.m.logRead(err)
	return head == nil || head.Entry.To.Cluster == cluster
}
