package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file recovers a cluster that has lost the majority of its members for good.

// reachTimeout is how long a member may take to answer before it counts as unreachable.
const reachTimeout = 800 * time.Millisecond

// noticeTimeout bounds the wait for a leader to notice that it has lost its majority: longer than
// its lease lasts on a busy machine.
const noticeTimeout = 5 * time.Second

// PlanRecovery returns the effect of a forced removal of a member, or an error with the reason why
// no recovery is possible or needed.
func (c *Cluster) PlanRecovery(ctx context.Context, name string) (*pb.PlanRecoveryResponse, error) {
	gone, remaining, err := c.findLost(ctx, name)
	if err != nil {
		return nil, err
	}
	p, voters, lost := &pb.PlanRecoveryResponse{}, c.cfg.Meta.Status().Voters, 0
	for _, m := range remaining {
		p.Members = append(p.Members, m.Name)
	}
	for _, m := range gone {
		l := &pb.LostMember{Node: m.Name, Sessions: int64(c.node.CountDurableOn(m.ID))}
		if link := c.linkTo(m.ID); !link.up {
			l.LastContact = timestamp(link.since)
		}
		p.Lost = append(p.Lost, l)
		if slices.Contains(voters, m.ID) {
			lost++
		}
	}
	p.Complete = lost <= len(voters)/2 // a committed change is on the disks of a majority
	return p, nil
}

// findLost returns the members that a recovery without the named one gives up, and those that remain,
// ordered by name.
func (c *Cluster) findLost(ctx context.Context, name string) (gone, remaining []*state.Member, err error) {
	members := sortMembers(c.cfg.Meta.Members())
	target, err := findMember(members, name)
	if err != nil {
		return nil, nil, err
	}
	up, later := c.probeMembers(ctx, members)
	if later != "" {
		return nil, nil, notNeeded("node %s has already recovered the cluster without the lost members, and this node is about to "+
			"join the recovered cluster; see mqadmin cluster show", later)
	}
	if up[target.ID] {
		return nil, nil, notNeeded("%s is running and reachable, so there is no need to force its removal; to remove it: mqadmin cluster leave node=%s -k", target.Name, target.Name)
	}
	st := c.cfg.Meta.Status()
	majority := c.node.HasMajority(st.Voters, func(id message.NodeID) bool { return up[id] })
	for end := time.Now().Add(noticeTimeout); st.Quorum && !majority && time.Now().Before(end) && ctx.Err() == nil; st = c.cfg.Meta.Status() {
		cadence.Sleep(ctx, electionPoll/10)
	}
	if st.Quorum || majority {
		return nil, nil, notNeeded("a majority of the members is reachable and can agree on the removal, so there is no need to force it; "+
			"run: mqadmin cluster leave node=%s -k", target.Name)
	}
	for _, m := range members {
		if up[m.ID] {
			remaining = append(remaining, m)
		} else {
			gone = append(gone, m)
		}
	}
	return gone, remaining, nil
}

// notNeeded is the refusal of a recovery.
func notNeeded(format string, args ...any) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_NOTHING_TO_FORCE, fmt.Sprintf(format, args...))
}

// probeMembers connects to every member, because a link may have failed just now. later is a
// member of a later generation than this node, if there is one.
func (c *Cluster) probeMembers(ctx context.Context, members []*state.Member) (up map[message.NodeID]bool, later string) {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	_, own := c.cfg.Meta.View().Cluster()
	up = map[message.NodeID]bool{c.cfg.Self: true}
	var mu sync.Mutex // guards up, later
	var wg sync.WaitGroup
	for _, m := range members {
		if m.ID == c.cfg.Self {
			continue
		}
		address, ok := c.cfg.Port.Address(m.ID)
		if !ok {
			address = m.Address
		}
		wg.Go(func() {
			remote, err := c.cfg.Port.Greet(ctx, address)
			answers := err == nil && remote.Node == m.ID
			mu.Lock()
			defer mu.Unlock()
			if up[m.ID] = answers || c.cfg.Port.IsUp(m.ID); answers && remote.Generation.Number > own.Number {
				later = m.Name
			}
		})
	}
	wg.Wait()
	return up, later
}

// startRecovery recovers the cluster without its unreachable members. It runs on the member with
// the most recent metadata, wherever the operator has requested it, so that two requests cannot
// create two clusters.
func (c *Cluster) startRecovery(ctx context.Context, r *pb.LeaveClusterRequest, progress func(*pb.LeaveProgress)) error {
	if !c.membershipMu.TryLock() {
		return c.changeRunningError()
	}
	defer c.membershipMu.Unlock()
	_, remaining, err := c.findLost(ctx, r.GetNode())
	if err != nil {
		return err
	}
	first, err := c.findMostRecent(ctx, remaining)
	if err != nil {
		return err
	}
	if first == c.cfg.Self {
		return c.recoverHere(ctx, r.GetNode(), r.GetSummaryInterval().AsDuration(), progress)
	}
	_, before := c.cfg.Meta.View().Cluster()
	stream, err := c.node.ClientOf(first).Recover(ctx, &clusterpb.RecoverRequest{Node: r.GetNode(), IntervalMs: milliseconds(r.GetSummaryInterval())})
	if err != nil {
		return fmt.Errorf("could not ask node %s to recover the cluster: %w", c.node.NameOf(first), err)
	}
	err = relayProgress(c.node.NameOf(first), stream, progress)
	if apierror.ReasonOf(err) == pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE && c.awaitRecovery(ctx, before) {
		return nil
	}
	return err
}

// awaitRecovery reports whether another node has completed a recovery. The call to that node ends with their link, which is down until
// this node has joined the new generation.
func (c *Cluster) awaitRecovery(ctx context.Context, before message.Generation) bool {
	joining, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	hasJoined := func() bool {
		_, now := c.cfg.Meta.View().Cluster()
		return now.Number > before.Number && c.cfg.Meta.Status().Quorum
	}
	return cadence.Await(joining, electionPoll, hasJoined) &&
		cadence.Await(ctx, electionPoll, func() bool { return !hasJoined() || len(c.unownedSessions()) == 0 }) && hasJoined()
}

// followTimeout is how long a member may take to join the cluster that another one has recovered.
const followTimeout = 15 * time.Second

// findMostRecent returns the member with the longest log.
func (c *Cluster) findMostRecent(ctx context.Context, members []*state.Member) (message.NodeID, error) {
	best, end := c.cfg.Self, c.cfg.Meta.LastEntry()
	for _, m := range members {
		if m.ID == c.cfg.Self {
			continue
		}
		r, err := c.askStanding(ctx, c.node.ClientOf(m.ID))
		if err != nil {
			return 0, fmt.Errorf("could not get the position of the metadata log from node %s: %w", m.Name, local.FromStatus(m.Name, err))
		}
		// The standing refers to the generation with which this node has connected, which may be an earlier one.
		if _, own := c.cfg.Meta.View().Cluster(); own != (message.Generation{Number: r.GetGeneration(), Random: r.GetGenerationId()}) {
			return 0, notNeeded("node %s has already recovered the cluster, and this node is about to join the recovered cluster; "+
				"see mqadmin cluster show", m.Name)
		}
		theirs := meta.Position{Term: r.GetLast().GetTerm(), Index: r.GetLast().GetIndex()}
		if n := theirs.Compare(end); n > 0 || n == 0 && m.ID < best {
			best, end = m.ID, theirs
		}
	}
	return best, nil
}

// Recover runs a recovery on this node for a member with older metadata.
func (s *service) Recover(req *clusterpb.RecoverRequest, stream grpc.ServerStreamingServer[clusterpb.LeaveResponse]) error {
	if _, err := s.c.node.CheckCaller(stream.Context()); err != nil {
		return err
	}
	if !s.c.membershipMu.TryLock() {
		return local.ToStatus(s.c.changeRunningError())
	}
	defer s.c.membershipMu.Unlock()
	interval := time.Duration(req.GetIntervalMs()) * time.Millisecond
	return local.ToStatus(s.c.recoverHere(stream.Context(), req.GetNode(), interval, sendProgress(stream)))
}

// recoverHere begins a new generation without the unreachable members and distributes their
// durable sessions to the remaining ones. The caller holds membershipMu.
func (c *Cluster) recoverHere(ctx context.Context, name string, interval time.Duration, progress func(*pb.LeaveProgress)) error {
	ids, err := c.beginGeneration(ctx, name, progress)
	if err != nil {
		return err
	}
	// A recovery has to finish even if the caller disconnects.
	return c.reassignSessions(context.WithoutCancel(ctx), c.unownedSessions(ids...), emptyMoves, interval, progress)
}

// beginGeneration returns the members that it has given up. The remaining ones follow when it has returned.
func (c *Cluster) beginGeneration(ctx context.Context, name string, progress func(*pb.LeaveProgress)) (ids []message.NodeID, err error) {
	c.separated.recovering.Store(true)
	defer c.separated.recovering.Store(false)
	gone, _, err := c.findLost(ctx, name)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, m := range gone {
		names, ids = append(names, m.Name), append(ids, m.ID)
	}
	progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_REMOVE, Text: fmt.Sprintf("%s cannot be reached; recovering the cluster with the remaining members", strings.Join(names, ", "))})
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), recoverTimeout)
	defer cancel()
	g, err := c.cfg.Meta.Recover(limited, ids)
	if err != nil {
		return nil, fmt.Errorf("could not recover the cluster without a majority: %w", err)
	}
	c.log.Warn("the cluster was recovered without a majority of its members", "generation", g.Number, "members", memberNames(c.cfg.Meta.Members(), 0))
	c.refreshMembers()
	for _, m := range gone {
		c.RecordLostQueues(m.ID, m.Name)
	}
	return ids, nil
}

// recoverTimeout limits the start of a new generation, which takes as long as loading the metadata
// when the node starts.
const recoverTimeout = time.Minute
