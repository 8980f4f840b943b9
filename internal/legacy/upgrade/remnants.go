package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// While a node is down for its upgrade, older nodes fetch queues from its replica. The node learns of that only after the conversion.

// metaSegments, followed by the name of an old queue, lists the segments with its jobs, and which of the jobs were copied.
const metaSegments = "upgrade/lanes/"

// Queues changes the queues of sessions. Implemented by queue.Manager.
type Queues interface {
	Merge(ctx context.Context, id message.SessionID, p queue.Page) error
}

// Groups changes the segments. Implemented by group.Manager.
type Groups interface {
	DeleteTaken(taken group.Segments)
}

// Remnants prevents the duplicates that tickets cannot reveal in a converted store. Its methods may be called from any goroutine.
type Remnants struct {
	store   *msgstore.Store
	queues  Queues
	groups  Groups
	highest map[process]uint64 // see metaReceipts
	dropped sync.Map           // has the last position of DropRecorded for each session
}

// OpenRemnants continues the deletions of a previous process. It has to precede the release of the jobs.
func OpenRemnants(store *msgstore.Store, queues Queues, groups Groups) (*Remnants, error) {
	highest, err := readReceipts(store)
	r := &Remnants{store: store, queues: queues, groups: groups, highest: highest}
	if err = errors.Join(err, store.Records([]byte("k"+metaSegments), r.restoreSegments)); err != nil {
		return nil, fmt.Errorf("could not read the records of the last upgrade in the message store: %w", err)
	}
	return r, nil
}

func (r *Remnants) restoreSegments(key, value []byte) error {
	segments, err := group.DecodeSegments(value)
	if err != nil {
		return err
	}
	for name := range segments {
		if on, err := r.store.Queue(name); err != nil || on.Messages > 0 {
			r.groups.DeleteTaken(segments)
			return err
		}
	}
	b := r.store.NewBatch()
	b.PutRecord(key, nil)
	r.store.Submit(b, func(error) {}) // the store may not answer before the node runs
	return nil
}

// findCopied returns the position up to which an older version has fetched a session from the replica of a store, or 0.
func findCopied(s *state.Session, store *msgstore.Store) (upTo msgstore.Position) {
	for _, q := range s.Copied {
		if q.Store == uint64(store.Lineage().Store) {
			upTo = max(upTo, msgstore.Position(q.Position))
		}
	}
	return upTo
}

// DropRecorded deletes the entries and jobs of a session that an older version has fetched from the replica of this node,
// according to the metadata. A queue that is being exported keeps its entries.
func (r *Remnants) DropRecorded(ctx context.Context, s *state.Session) error {
	id, upTo := s.ID, findCopied(s, r.store)
	if upTo == 0 {
		return nil
	}
	if last, _ := r.dropped.Load(id); last == upTo {
		return nil
	}
	if err := errors.Join(r.dropJobs(ctx, id, upTo), r.dropEntries(ctx, id, upTo)); err != nil {
		return fmt.Errorf("could not delete the messages of session %s that were fetched from the second copy: %w", id, err)
	}
	r.dropped.Store(id, upTo)
	return nil
}

func (r *Remnants) dropJobs(ctx context.Context, id message.SessionID, upTo msgstore.Position) error {
	value, err := r.store.Meta(metaSegments + id.Key())
	segments, malformed := group.DecodeSegments(value)
	if err = cmp.Or(err, malformed); err != nil || len(segments) == 0 {
		return err
	}
	for name := range segments {
		segments[name], err = r.findJobs(name, upTo)
		if err != nil {
			return err
		}
	}
	r.groups.DeleteTaken(segments)
	b := r.store.NewBatch()
	b.PutMeta(metaSegments+id.Key(), segments.AppendBinary(nil))
	return r.store.CommitAndWait(ctx, b)
}

// findJobs returns the sequence numbers of the jobs up to a position, with the gaps between them.
func (r *Remnants) findJobs(segment message.SessionID, upTo msgstore.Position) (found ticket.Spans, err error) {
	var last ticket.Span
	err = eachPage(r.store, segment, math.MaxUint64, func(page []msgstore.Stored) error {
		for _, s := range page {
			last = ticket.Span{After: last.Until, Until: ticket.Time(s.Seq)}
			if s.Position <= upTo {
				found.Add(last)
			}
		}
		return nil
	})
	return found, err
}

// dropEntries merges a version of the queue in which the copied entries are done.
func (r *Remnants) dropEntries(ctx context.Context, id message.SessionID, upTo msgstore.Position) error {
	err := eachPage(r.store, id, queue.SeqOf(spoolTime), func(page []msgstore.Stored) error {
		done := queue.Page{Span: ticket.Span{After: page[0].Entry.Ticket.Time - 1, Until: page[len(page)-1].Entry.Ticket.Time}, IsSplitBrain: true}
		for _, s := range page {
			if t := s.Entry.Ticket; s.Position <= upTo {
				done.Seen.AddSpan(t.Run, ticket.Span{After: t.Time - 1, Until: t.Time})
			}
		}
		if len(done.Seen) == 0 {
			return nil
		}
		return r.queues.Merge(ctx, id, done)
	})
	if errors.Is(err, queue.ErrMoving) || errors.Is(err, queue.ErrNoSession) {
		return nil
	}
	return err
}
