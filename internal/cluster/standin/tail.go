package standin

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// RescueTail is replica.Host.RescueTail.
//
// A node writes each commit to its own disk and to its replica at the same time, so after a crash the last commit may be only in the
// replica. A client may have repeated its PUBLISH on this node, and got its acknowledgement because of that commit. If an operator then
// lets the node continue with its own store, the message would be lost. RescueTail therefore copies the messages of the commit into this
// node's own outboxes and partitions. They keep their tickets, so a queue that has had one of them ignores it.
func (s *Service) RescueTail(lost replica.LostTail) (failure error) {
	store, err := s.openCheckpoint(lost.Dir, nil, s.cfg.Logger)
	if err != nil {
		return err
	}
	tails := map[message.SessionID][]msgstore.Stored{}
	err = store.Queues(func(name message.SessionID, _ msgstore.QueueInfo) bool {
		tails[name], failure = readTail(store, name, lost.After)
		return failure == nil
	})
	if err := errors.Join(err, failure, store.Close()); err != nil {
		return err
	}
	s.cfg.Txns.Do(func(tx *txn.Tx) {
		for name, tail := range tails {
			for _, entry := range slices.Backward(tail) {
				s.rescueEntry(tx, lost.Node, name, entry)
			}
		}
	})
	return nil
}

// ConfirmRescue is replica.Host.ConfirmRescue. It waits until the messages of RescueTail are durable.
func (s *Service) ConfirmRescue() error {
	err := s.cfg.Txns.Flush(s.ctx)
	if errors.Is(err, msgstore.ErrNoCopy) { // they are on this disk, and the other node may be waiting in the same way
		return nil
	}
	return err
}

// ReportTaken is group.Manager.ReportTaken, except that it keeps all records for a node while its replica is taken over. The node lists
// only the segments that it has. If it has lost its last commit, it may lack a segment from which this node has taken jobs, and without
// that record RescueTail would take the same jobs again.
func (s *Service) ReportTaken(ctx context.Context, node message.NodeID, segments group.Segments) (group.Segments, error) {
	if s.cfg.Holder.HasTakeover(node) {
		maps.Copy(segments, s.cfg.Groups.ListTaken(node))
	}
	return s.cfg.Groups.ReportTaken(ctx, node, segments)
}

// readTail returns the entries at the end of a queue that were added after a position, the newest first.
func readTail(store *msgstore.Store, name message.SessionID, after msgstore.Position) (tail []msgstore.Stored, err error) {
	for below := uint64(math.MaxUint64); ; below = tail[len(tail)-1].Seq {
		last, err := store.ReadQueueBelow(name, below, 1)
		if len(last) == 0 || last[0].Position <= after {
			return tail, err
		}
		tail = append(tail, last[0])
	}
}

func (s *Service) rescueEntry(tx *txn.Tx, node message.NodeID, name message.SessionID, entry msgstore.Stored) {
	if _, isSegment := group.ParseSegment(name); isSegment {
		s.cfg.Groups.RescueJob(tx, node, name, &entry)
		return
	}
	target, isOutbox := outbox.ParseName(name)
	if e := &entry.Entry; !isOutbox {
		target = outbox.Target{Kind: outbox.ToSession, Session: queue.SessionOfStored(name)}
		stamp := s.cfg.Meta.StampAt(time.UnixMicro(int64(e.Ticket.Time)))
		e.To = msgstore.Address{ClientID: target.Session.ClientID, Selector: msgstore.SelectByStamp(stamp), Cluster: s.cfg.Meta.Cluster()}
	}
	if entry.Entry.State != msgstore.Released { // otherwise the client has the message
		s.cfg.Outboxes.AddInDoubt(tx, target, entry)
	}
}
