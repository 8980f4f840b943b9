package standin

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/spool"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file empties the replica of a node that was removed from the cluster. Besides queues of sessions, its store may
// have messages that it had spooled for other nodes, and messages on their way to other members of shared groups.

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
		} else if isLost || err == nil && !s.isNeeded(r) {
			err = s.cfg.Meta.DropReplica(s.ctx, r)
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

func (s *Service) isNeeded(r state.Replica) bool {
	for session := range s.cfg.Meta.Sessions {
		if session.NeedsReplica(r) {
			return true
		}
	}
	return false
}

// emptyReplica delivers the spools and the redispatch queues in the replica of a node.
func (s *Service) emptyReplica(node message.NodeID) error {
	in, _, err := s.find(s.ctx, node)
	if err != nil {
		return err
	}
	defer in.release()
	in.redispatching.Do(in.queues.StartRedispatch)
	spools := spool.NewReader(in.store, node, s.cfg.Meta)
	targets, err := spools.Nodes()
	for _, target := range targets {
		err = errors.Join(err, in.rerouteSpool(spools, target))
	}
	if err == nil && !cadence.Await(in.ctx, removedInterval/10, func() bool { return in.queues.CountRedispatching() == 0 }) {
		return in.ctx.Err()
	}
	return err
}

// rerouteSpool delivers the frames that the node had spooled for target, and deletes them page by page.
func (in *standIn) rerouteSpool(spools *spool.Reader, target message.NodeID) error {
	for {
		page, err := spools.Read(target, 0, pageFrames)
		if err != nil || len(page) == 0 {
			return err
		}
		var frames []peer.Frame
		for _, s := range page {
			f, err := peer.DecodeSpooled(s)
			if err != nil {
				in.s.cfg.Logger.Error("a message that a removed node had stored for another node cannot be read and is lost", "error", err)
				continue
			}
			frames = append(frames, f)
		}
		for frames = in.reroute(target, frames); len(frames) > 0; frames = in.reroute(target, frames) {
			if !cadence.Sleep(in.ctx, removedInterval) {
				break
			}
		}
		if in.ctx.Err() != nil {
			return in.ctx.Err()
		}
		spools.Delete(target, page[len(page)-1].Seq)
		if err := in.store.CommitAndWait(context.Background(), in.store.NewBatch()); err != nil {
			return err
		}
	}
}

// reroute delivers frames to the present owners of their sessions, and returns what could not be delivered, in order.
func (in *standIn) reroute(target message.NodeID, frames []peer.Frame) (rest []peer.Frame) {
	outcomes := make([]chan peer.Frame, len(frames))
	for i, f := range frames {
		outcomes[i] = make(chan peer.Frame, 1)
		in.s.cfg.Router.Reroute(target, f, false, func(rest peer.Frame) { outcomes[i] <- rest })
	}
	for _, outcome := range outcomes {
		select {
		case f := <-outcome:
			if f != nil {
				rest = append(rest, f)
			}
		case <-in.ctx.Done():
			return nil
		}
	}
	return rest
}
