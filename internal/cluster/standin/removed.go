package standin

import (
	"cmp"
	"errors"
	"maps"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// This file empties the replica of a node that was removed from the cluster. Besides queues of sessions, its store may
// have outboxes and the jobs of shared groups.

// removedInterval is the time between two looks at the replicas of removed nodes.
const removedInterval = time.Second

// finishRemoved delivers what the replicas of removed nodes have apart from queues, and drops their records once no session needs
// them. emptied has the records for which the first step is done.
func (s *Service) finishRemoved(emptied map[state.Replica]bool) {
	for _, r := range s.cfg.Meta.Replicas() {
		_, isMember := s.cfg.Meta.Member(r.Node)
		_, hasHolder := s.cfg.Meta.Member(r.Holder)
		if isMember || hasHolder && r.Holder != s.cfg.Self {
			continue
		}
		if st := s.cfg.Meta.Status(); !st.Quorum || st.Provisional || st.Merging || !hasHolder && !st.Leads {
			continue
		}
		var err error
		if hasHolder && !emptied[r] {
			err = s.emptyReplica(r.Node)
		}
		isLost := !hasHolder || errors.Is(err, errNoReplica)
		if emptied[r] = err == nil; isLost && r.FormerHolder != 0 {
			err = s.cfg.Meta.ReturnReplica(s.ctx, r)
		} else if isLost {
			err = s.cfg.Meta.DropReplica(s.ctx, r)
		} else if err == nil && !s.isNeeded(r) {
			err = s.dropReplica(r.Node)
			emptied[r] = err == nil
		}
		if err != nil && s.ctx.Err() == nil {
			s.cfg.Logger.Warn("could not deliver all messages from the second copy of a removed node; retrying", "node", r.Node.String(), "error", err)
		}
	}
	maps.DeleteFunc(emptied, func(r state.Replica, _ bool) bool {
		now, _ := s.cfg.Meta.Replica(r.Node)
		return now != r
	})
}

// listMemberIDs returns the argument for group.Manager.ReturnCounters.
func (s *Service) listMemberIDs() (ids []uint64) {
	for _, r := range s.cfg.Meta.Replicas() {
		if _, isMember := s.cfg.Meta.Member(r.Node); isMember && s.cfg.Port.IsUp(r.Node) {
			ids = append(ids, uint64(r.Node), r.Store)
		}
	}
	return ids
}

func (s *Service) isNeeded(r state.Replica) bool {
	for session := range s.cfg.Meta.Sessions {
		if session.NeedsReplica(r) {
			return true
		}
	}
	return false
}

// emptyReplica delivers the outboxes and takes the jobs in the replica of a node.
func (s *Service) emptyReplica(node message.NodeID) error {
	in, record, err := s.find(s.ctx, node)
	if err != nil {
		return err
	}
	defer in.release()
	if err := in.revealStays(); err != nil {
		return err
	}
	if err := in.lendJobs(); err != nil {
		return err
	}
	if err := s.cfg.Groups.EmptyReplica(in.ctx, node, record.Store); err != nil {
		return err
	}
	if !cadence.Await(in.ctx, removedInterval/10, func() bool { return in.outboxes.FindWaiting() == 0 }) {
		return in.ctx.Err()
	}
	return s.cfg.Txns.Flush(in.ctx)
}

// revealStays has those queues fetched whose registrations were only in the metadata of the removed node.
func (in *standIn) revealStays() error {
	m, view := in.s.cfg.Meta, in.s.cfg.Meta.View()
	for q := range in.queues.Each {
		if !m.HasLegacyLevel() && view.LacksStay(q.ID, in.node, q.Epoch) {
			if err := m.AddSource(in.ctx, q.ID, in.node, q.Epoch); err != nil {
				return err
			}
		}
	}
	return nil
}

// dropReplica deletes the queues whose sessions have ended, as their node would have done at its return, and then drops the record.
func (s *Service) dropReplica(node message.NodeID) error {
	in, record, err := s.find(s.ctx, node)
	if err != nil {
		return err
	}
	defer in.release()
	for q := range in.queues.Each {
		if now, ok := s.cfg.Meta.Session(q.ID); !ok || now.CleanStartStamp != 0 && !now.HasSource(node) {
			in.queues.Delete(q.ID)
		}
	}
	if err := cmp.Or(s.cfg.Groups.InheritNotes(node, in.store), in.store.Err(), s.cfg.Txns.Flush(in.ctx)); err != nil {
		return err
	}
	return s.cfg.Meta.DropReplica(s.ctx, record)
}

// heirs passes the jobs of those queues to the groups of this node.
type heirs struct {
	*group.Manager
	txns *txn.Manager
}

func (h heirs) FinishJob(_ *txn.Tx, member message.SessionID, job *queue.Stored, end queue.JobEnd) {
	h.txns.Do(func(tx *txn.Tx) { h.Manager.FinishJob(tx, member, job, end) })
}

func (h heirs) EndMember(_ *txn.Tx, id message.SessionID, seen ticket.Set) {
	h.txns.Do(func(tx *txn.Tx) { h.Manager.EndMember(tx, id, seen) })
}
