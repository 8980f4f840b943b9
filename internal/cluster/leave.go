package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

const (
	// removalTimeout is how long this node may take to apply the removal of another one.
	removalTimeout = 2 * time.Second
	// electionPoll is the interval between two checks for a leader.
	electionPoll = 50 * time.Millisecond
)

// Leave takes a member out of service. It may be called on any member. The request needs its interval and
// timeout.
func (c *Cluster) Leave(ctx context.Context, r *pb.LeaveClusterRequest, progress func(*pb.LeaveProgress)) (pb.LeaveOutcome, error) {
	target, err := findMember(c.cfg.Meta.Members(), r.GetNode())
	if err != nil {
		return 0, err
	}
	outcome := pb.LeaveOutcome_LEAVE_OUTCOME_CORDONED
	if r.GetKillSessions() {
		outcome = pb.LeaveOutcome_LEAVE_OUTCOME_LEFT
	}
	switch {
	case r.GetCancel():
		return pb.LeaveOutcome_LEAVE_OUTCOME_RETURNED, c.cancelLeave(ctx, target)
	case slices.Contains(r.GetAcceptRisks(), pb.Risk_RISK_QUORUM_LOSS):
		return pb.LeaveOutcome_LEAVE_OUTCOME_FORGOTTEN, c.startRecovery(ctx, r, progress)
	case target.ID == c.cfg.Self:
		return outcome, c.leaveSelf(ctx, r, progress)
	case c.cfg.Port.IsUp(target.ID):
		return outcome, c.leaveRemote(ctx, target, r, progress)
	}
	return pb.LeaveOutcome_LEAVE_OUTCOME_FORGOTTEN, c.removeUnreachable(ctx, target, r, false, progress)
}

// memberNames returns the sorted names of the members except one, for a sentence.
func memberNames(members []*state.Member, but message.NodeID) string {
	var out []string
	for _, m := range sortMembers(members) {
		if m.ID != but {
			out = append(out, m.Name)
		}
	}
	return strings.Join(out, ", ")
}

func (c *Cluster) leaveRemote(ctx context.Context, target *state.Member, r *pb.LeaveClusterRequest, progress func(*pb.LeaveProgress)) error {
	stream, err := c.node.ClientOf(target.ID).Leave(ctx, &clusterpb.LeaveRequest{
		KillSessions: r.GetKillSessions(), IntervalMs: milliseconds(r.GetSummaryInterval()), TimeoutMs: milliseconds(r.GetTimeout()),
	})
	if err != nil {
		return fmt.Errorf("asking %s to leave: %w", target.Name, err)
	}
	if err = relayProgress(target.Name, stream, progress); err == nil {
		return nil
	}
	// A removed node closes its cluster port before it can answer, and this node may apply the removal later.
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	if cadence.Await(ctx, removalTimeout/100, func() bool { _, ok := c.cfg.Meta.Member(target.ID); return !ok }) {
		return nil
	}
	return err
}

// milliseconds converts a duration for another node, where 0 is no interval.
func milliseconds(d *durationpb.Duration) uint32 {
	return uint32(min(max(d.AsDuration().Milliseconds(), 1), math.MaxUint32))
}

// relayProgress forwards the progress of another node until its stream ends.
func relayProgress(node string, stream grpc.ServerStreamingClient[clusterpb.LeaveResponse], progress func(*pb.LeaveProgress)) error {
	for {
		p := new(pb.LeaveProgress) // has the fields of a LeaveResponse
		err := stream.RecvMsg(p)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return local.FromStatus(node, err)
		}
		progress(p)
	}
}

// removeUnreachable moves the durable sessions of an unreachable member to other members, and then removes
// it. If the disk of the member
// returns, the messages on it are fetched. For acceptsLoss, see CheckRemoval.
func (c *Cluster) removeUnreachable(ctx context.Context, target *state.Member, r *pb.LeaveClusterRequest, acceptsLoss bool, progress func(*pb.LeaveProgress)) error {
	if !c.membershipMu.TryLock() {
		return c.changeRunningError()
	}
	defer c.membershipMu.Unlock()
	interval, timeout := r.GetSummaryInterval().AsDuration(), r.GetTimeout().AsDuration()
	waiting, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	if voters := c.cfg.Meta.Status().Voters; len(voters) == 2 && slices.Contains(voters, target.ID) || !c.awaitLeader(waiting) {
		return apierror.New(pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED, fmt.Sprintf("node %s cannot be reached, and the remaining "+
			"nodes lack the majority needed to remove a member. Start that node again. "+
			"If the node is permanently lost, force its removal: mqadmin cluster leave node=%s --accept-risk=quorum-loss", target.Name, target.Name))
	}
	if err := c.checkRemoval(ctx, target.ID, acceptsLoss); err != nil {
		return err
	}
	progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_REMOVE, Text: target.Name + " cannot be reached; removing it"})
	if err := c.changeMembers(waiting, func() error { return c.endConnectionsOf(ctx, target.ID) }); err != nil {
		return err
	}
	if err := c.reassignSessions(ctx, c.unownedSessions(target.ID), emptyMoves, interval, progress); err != nil {
		return err
	}
	waiting, stop = context.WithTimeout(ctx, timeout)
	defer stop()
	atRisk := c.countAtRisk(target.ID) // the record of its replica does not outlive the member for long
	if err := c.changeMembers(waiting, func() error { return c.cfg.Meta.RemoveMember(ctx, target.ID) }); err != nil {
		return err
	}
	if atRisk > 0 {
		c.reportLostQueues(target, progress)
	}
	// A member that only this node cannot reach may have registered further sessions meanwhile.
	if rest := c.unownedSessions(target.ID); len(rest) > 0 {
		return c.reassignSessions(ctx, rest, emptyMoves, interval, progress)
	}
	return nil
}

// reportLostQueues is RecordLostQueues for a removal, whose operator gets a line, too.
func (c *Cluster) reportLostQueues(m *state.Member, progress func(*pb.LeaveProgress)) {
	if n := c.RecordLostQueues(m.ID, m.Name); n > 0 {
		text := fmt.Sprintf("any messages that were stored only on %s are lost unless its disk is recovered; sessions affected: %d", m.Name, n)
		progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_REMOVE, Text: text})
	}
}

// RecordLostQueues records that the messages on the disk of a node are lost. It returns the number of durable
// sessions that may have had some there.
func (c *Cluster) RecordLostQueues(node message.NodeID, name string) int {
	n := c.countAtRisk(node)
	if n > 0 {
		c.cfg.Losses.AddDisk(name, n)
		c.log.Warn("a node's disk was lost, and with it an unknown number of queued messages", "node", name, "sessions", n)
	}
	return n
}

// endConnectionsOf declares a member down, unless the leader has done so, so that its sessions are offline before
// they move.
func (c *Cluster) endConnectionsOf(ctx context.Context, node message.NodeID) error {
	m, ok := c.cfg.Meta.Member(node)
	if !ok || !m.Up {
		return nil
	}
	_, err := c.cfg.Meta.NodeDown(ctx, node, m.Incarnation)
	if errors.Is(err, state.ErrFenced) || errors.Is(err, state.ErrNoMember) { // it has restarted, or was removed
		return nil
	}
	return err
}

// changeMembers calls change, which needs a leader, and repeats it with the next leader if the current one
// has failed, until ctx ends.
func (c *Cluster) changeMembers(ctx context.Context, change func() error) error {
	for {
		if err := change(); !errors.Is(err, meta.ErrNoQuorum) {
			return err
		}
		if !c.awaitLeader(ctx) || !cadence.Sleep(ctx, electionPoll) {
			return local.ErrNoLeader
		}
	}
}

// awaitLeader waits for a leader. It returns false when ctx ends, or when this node does not reach
// a majority of the voters, so that there can be no leader.
func (c *Cluster) awaitLeader(ctx context.Context) bool {
	for {
		st := c.cfg.Meta.Status()
		if st.Quorum {
			return true
		}
		if !c.node.HasMajority(st.Voters, c.cfg.Port.IsUp) || !cadence.Sleep(ctx, electionPoll) {
			return false
		}
	}
}

// leaveSelf takes this node out of service.
func (c *Cluster) leaveSelf(ctx context.Context, r *pb.LeaveClusterRequest, progress func(*pb.LeaveProgress)) (err error) {
	if !c.membershipMu.TryLock() {
		return c.changeRunningError()
	}
	defer c.membershipMu.Unlock()
	if r.GetKillSessions() && len(c.cfg.Meta.Members()) < 2 {
		// Stop scripts of containers run this command and wait for the end of the process.
		progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_REMOVE, Text: c.cfg.Name + " is the only member; it stops and keeps its data"})
		c.cfg.Stop()
		return nil
	}
	if r.GetKillSessions() {
		if !c.cfg.Meta.Status().Quorum {
			return local.ErrNoLeader
		}
		if err := c.checkRemoval(ctx, c.cfg.Self, false); err != nil {
			return err
		}
	}
	progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_CORDON, Text: "refusing new connections"})
	if !c.cordoned.Swap(true) {
		defer func() { // otherwise the node would refuse clients for good
			if err == nil || c.ctx.Err() != nil {
				return
			}
			if e := c.resumeService(); e != nil {
				c.log.Error("this node failed to leave the cluster, and could not resume accepting connections afterwards", "error", e)
				err = fmt.Errorf("%w; %w", err, e)
			}
		}()
	}
	c.cfg.Listeners.Suspend()
	if !r.GetKillSessions() {
		return nil
	}
	interval, timeout := r.GetSummaryInterval().AsDuration(), r.GetTimeout().AsDuration()
	c.AnnounceClosing(ctx)
	if err := c.closeConnections(ctx, interval, timeout, progress); err != nil {
		return err
	}
	own := c.node.FindSessions(func(s *state.Session) bool { return s.Owner == c.cfg.Self && s.Durable })
	if err := c.reassignSessions(ctx, own, queueMoves, interval, progress); err != nil {
		return err
	}
	finishing, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c.FinishWills(finishing)
	defer func() {
		if err != nil {
			c.Wills.Resume()
		}
	}()
	if err := c.awaitEmpty(ctx, timeout); err != nil {
		return err
	}
	if err := c.checkRemoval(ctx, c.cfg.Self, false); err != nil { // a node may have failed while the queues moved
		return err
	}
	progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_REMOVE, Text: "removing the node from the cluster"})
	waiting, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	resume, err := c.cfg.Replicas.Release(waiting)
	if err == nil {
		err = c.changeMembers(waiting, func() error { return c.cfg.Meta.RemoveMember(ctx, c.cfg.Self) })
	} else {
		err = local.ErrNoLeader
	}
	if err != nil {
		resume()
		return err
	}
	c.log.Info("left the cluster; stopping")
	c.cfg.OnLeft()
	return nil
}

func (c *Cluster) changeRunningError() error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, "a join or leave is already in progress on "+c.cfg.Name+"; wait for it to finish")
}

// closeConnections closes all connections of this node, with the other members as server
// reference, and waits for their end.
func (c *Cluster) closeConnections(ctx context.Context, interval, timeout time.Duration, progress func(*pb.LeaveProgress)) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	draining, stop := context.WithTimeout(ctx, min(timeout/3, maxDrainTime))
	defer stop()
	resume := c.cfg.Groups.DrainMembers(draining)
	defer resume()
	done := make(chan error, 1)
	go func() { done <- c.cfg.Sessions.CloseAll(ctx, useAnotherServer, c.serverReference()) }()
	report := func() (online int) {
		online = c.cfg.Sessions.Connections()
		progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_DRAIN, SessionsOnline: int64(online)})
		return online
	}
	for {
		select {
		case err := <-done:
			if online := report(); err != nil || online > 0 {
				return apierror.New(pb.ErrorReason_ERROR_REASON_SESSIONS_ONLINE, fmt.Sprintf("%d sessions are still online after %v; repeat the command, with a longer --timeout if necessary", online, timeout))
			}
			c.AwaitRecordedEnds(ctx) // other members cannot take over a session before the end of its connection is recorded
			return nil
		case <-time.After(interval):
			report()
		}
	}
}

// maxDrainTime is how long a leave waits for workers with clean sessions, whose unfinished QoS 2 jobs become dead letters.
const maxDrainTime = 10 * time.Second

// serverReference returns the hosts of the other members, for MQTT 5 clients (MQTT 5.0 §4.11).
func (c *Cluster) serverReference() string {
	var hosts []string
	for _, m := range c.cfg.Meta.Members() {
		if host, _, err := net.SplitHostPort(m.Address); err == nil && m.ID != c.cfg.Self {
			hosts = append(hosts, host)
		}
	}
	return strings.Join(hosts, " ")
}

// cancelLeave reverts a leave of a node that is still a member: it accepts connections again.
func (c *Cluster) cancelLeave(ctx context.Context, target *state.Member) error {
	if target.ID == c.cfg.Self {
		if !c.membershipMu.TryLock() {
			return c.changeRunningError()
		}
		defer c.membershipMu.Unlock()
		return c.resumeService()
	}
	if !c.cfg.Port.IsUp(target.ID) {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, target.Name+" cannot be reached; it will accept connections as soon as it is started")
	}
	_, err := c.node.ClientOf(target.ID).Resume(ctx, &clusterpb.ResumeRequest{})
	return local.FromStatus(target.Name, err)
}

// resumeService accepts connections again, after a cancelled or failed leave.
func (c *Cluster) resumeService() error {
	if c.cfg.Meta.IsGivenUp() {
		return apierror.New(pb.ErrorReason_ERROR_REASON_DIVERGED, "a forced recovery removed node "+c.cfg.Name+" from the "+
			"cluster, so the node refuses clients until it joins again; see mqadmin cluster show")
	}
	if err := c.cfg.Listeners.Resume(); err != nil {
		return fmt.Errorf("node %s cannot open its listeners again: %w", c.cfg.Name, err)
	}
	c.cordoned.Store(false)
	c.log.Info("accepting connections again")
	return nil
}
