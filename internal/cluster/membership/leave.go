package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
)

// Leaver takes a member out of service in the way that fits the request and the state of that member.
type Leaver struct {
	node      *local.Node
	status    *Status
	departure *departure
	remover   *Remover
	recovery  *Recovery
}

// Leave takes a member out of service. It may be called on any member. The request needs its interval and
// timeout.
func (l *Leaver) Leave(ctx context.Context, req *pb.LeaveClusterRequest, progress func(*pb.LeaveProgress)) (_ pb.LeaveOutcome, err error) {
	defer func() { err = l.explainOwnDeparture(req, err) }()
	target, err := findMember(l.node.Meta.Members(), req.GetNode())
	if err != nil {
		return 0, err
	}
	outcome := pb.LeaveOutcome_LEAVE_OUTCOME_CORDONED
	if req.GetKillSessions() {
		outcome = pb.LeaveOutcome_LEAVE_OUTCOME_LEFT
	}
	switch {
	case req.GetCancel():
		return pb.LeaveOutcome_LEAVE_OUTCOME_RETURNED, l.cancelLeave(ctx, target)
	case slices.Contains(req.GetAcceptRisks(), pb.Risk_RISK_QUORUM_LOSS):
		return pb.LeaveOutcome_LEAVE_OUTCOME_FORGOTTEN, l.recovery.startRecovery(ctx, req, progress)
	case target.ID == l.node.Self:
		return outcome, l.departure.leave(ctx, req, progress)
	case l.node.Port.IsUp(target.ID):
		return outcome, l.leaveRemote(ctx, target, req, progress)
	}
	return pb.LeaveOutcome_LEAVE_OUTCOME_FORGOTTEN, l.remover.removeUnreachable(ctx, target, req, false, progress)
}

// Remove removes a member as Leave does with kill_sessions. The operator has agreed to the consequences
// for a member that is running, or for one that is down, so Remove never switches between the two.
func (l *Leaver) Remove(ctx context.Context, req *pb.LeaveClusterRequest, isRunning bool, progress func(*pb.LeaveProgress)) (err error) {
	defer func() { err = l.explainOwnDeparture(req, err) }()
	target, err := findMember(l.node.Meta.Members(), req.GetNode())
	switch {
	case err != nil:
		return err
	case target.ID == l.node.Self:
		return l.departure.leave(ctx, req, progress)
	case isRunning:
		return l.leaveRemote(ctx, target, req, progress)
	case l.node.Port.IsUp(target.ID):
		return newReachableError(target)
	}
	return l.remover.removeUnreachable(ctx, target, req, true, progress)
}

// explainOwnDeparture replaces the error of a command whose node has been removed by another one. That node has lost all its links, so
// it would call healthy members unreachable, and advise a forced recovery.
func (l *Leaver) explainOwnDeparture(req *pb.LeaveClusterRequest, err error) error {
	if err == nil || l.status.ownRemoval.Load() != removalProposed {
		return err
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, fmt.Sprintf("node %s is leaving the cluster itself, and cannot tell "+
		"whether %s has left; run mqadmin cluster show on a node that stays, and repeat the command there if necessary", l.node.Name, req.GetNode()))
}

// removalTimeout is how long this node may take to apply the removal of another one.
const removalTimeout = 2 * time.Second

func (l *Leaver) leaveRemote(ctx context.Context, target *state.Member, req *pb.LeaveClusterRequest, progress func(*pb.LeaveProgress)) error {
	stream, err := l.node.ClientOf(target.ID).Leave(ctx, &clusterpb.LeaveRequest{
		KillSessions: req.GetKillSessions(), IntervalMs: milliseconds(req.GetSummaryInterval()), TimeoutMs: milliseconds(req.GetTimeout()),
	})
	if err != nil {
		return fmt.Errorf("asking %s to leave: %w", target.Name, err)
	}
	if err = relayProgress(target.Name, stream, progress); err == nil {
		return nil
	}
	// A removed node closes its cluster port before it can answer, and this node may apply the removal later.
	ctx, cancel := context.WithTimeout(ctx, l.node.Port.StretchLimit(removalTimeout))
	defer cancel()
	if l.node.Meta.Changes().Await(ctx, func() bool { return !l.node.Meta.IsMember(target.ID) }) {
		return nil
	}
	return err
}

// cancelLeave reverts a leave of a node that is still a member: it accepts connections again.
func (l *Leaver) cancelLeave(ctx context.Context, target *state.Member) error {
	if target.ID == l.node.Self {
		return l.status.Uncordon()
	}
	if !l.node.Port.IsUp(target.ID) {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, target.Name+" cannot be reached; it will accept connections as soon as it is started")
	}
	_, err := l.node.ClientOf(target.ID).Resume(ctx, &clusterpb.ResumeRequest{})
	return local.FromStatus(target.Name, err)
}

// departure is the leave of this node itself.
type departure struct {
	cfg    *Config
	node   *local.Node
	status *Status
}

// leave cordons this node. With kill_sessions it then empties the node, removes it from the cluster and ends its process.
// If that fails, the node returns to the state that it had.
func (d *departure) leave(ctx context.Context, req *pb.LeaveClusterRequest, progress func(*pb.LeaveProgress)) error {
	if err := d.status.beginChange(); err != nil {
		return err
	}
	defer d.status.endChange()
	if req.GetKillSessions() {
		if err := d.status.takeTurn(ctx, req.GetTimeout().AsDuration(), progress); err != nil {
			return err
		}
	}
	if req.GetKillSessions() && len(d.node.Meta.Members()) < 2 {
		// Stop scripts of containers run this command and wait for the end of the process.
		progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_REMOVE, Text: d.node.Name + " is the only member; it stops and keeps its data"})
		d.cfg.Process.Stop()
		return nil
	}
	if req.GetKillSessions() {
		if !d.node.Meta.Status().Quorum {
			return local.ErrNoLeader
		}
		if err := checkRemoval(ctx, d.node, d.node.Self, false); err != nil {
			return err
		}
		resume, ok := d.cfg.Groups.RefuseCopies()
		if !ok {
			return d.refuse(errors.New("it takes part in a running group copy"))
		}
		defer resume() // a node that has left still refuses all messages
	}
	progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_CORDON, Text: "refusing new connections"})
	wasCordoned := d.status.IsCordoned()
	d.status.suspendService()
	if !req.GetKillSessions() {
		return nil
	}
	err := d.emptyAndRemove(ctx, req.GetSummaryInterval().AsDuration(), req.GetTimeout().AsDuration(), progress)
	if err == nil || wasCordoned || d.node.Context().Err() != nil {
		return err
	}
	if e := d.status.resumeService(); e != nil { // otherwise the node would refuse clients for good
		d.node.Log.Error("this node failed to leave the cluster, and could not resume accepting connections afterwards", "error", e)
		return fmt.Errorf("%w; %w", err, e)
	}
	return err
}

// emptyAndRemove passes the clients, sessions and messages of this cordoned node to other members, and then removes the node.
// timeout applies to each wait.
func (d *departure) emptyAndRemove(ctx context.Context, interval, timeout time.Duration, progress func(*pb.LeaveProgress)) (err error) {
	defer d.cfg.Mover.RefuseSessions()()
	if err := d.awaitLastWrite(ctx, timeout); err != nil {
		return err
	}
	if err := d.closeConnections(ctx, interval, timeout, progress); err != nil {
		return err
	}
	if err := d.cfg.Mover.ReassignOwn(ctx, interval, progress); err != nil {
		return err
	}
	finishing, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	d.cfg.Registry.FinishWills(finishing)
	defer func() {
		if err != nil {
			d.cfg.Wills.Resume()
		}
	}()
	if err := d.awaitEmpty(ctx, timeout); err != nil {
		return err
	}
	// Another command or member may have added messages meanwhile. The refusal begins only now, so that it lasts for a short time.
	resume := d.cfg.Failover.RefuseMessages()
	defer func() {
		if err != nil {
			resume()
		}
	}()
	if err := d.awaitEmpty(ctx, timeout); err != nil {
		return err
	}
	if err := checkRemoval(ctx, d.node, d.node.Self, false); err != nil { // a node may have failed while the queues moved
		return err
	}
	if err := d.confirmEmpty(ctx, timeout); err != nil {
		return err
	}
	progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_REMOVE, Text: "removing the node from the cluster"})
	if err := d.removeSelf(ctx, timeout); err != nil {
		return err
	}
	d.node.Log.Info("left the cluster; stopping")
	d.cfg.Process.OnLeft()
	return nil
}

// awaitLastWrite waits until the holder has compared the store with the replica. After a crash, the last write may be only in the replica.
// The sessions would then move without the packet identifiers of that write, and the leave would delete its messages.
func (d *departure) awaitLastWrite(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if cadence.Await(ctx, 100*time.Millisecond, func() bool { return !d.cfg.Replica.MayLackLastWrite() }) {
		return nil
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_TIMEOUT, fmt.Sprintf("the node with the second copy of the message store of %s "+
		"has not compared it with the store after %v; run mqadmin doctor, and then repeat the command", d.node.Name, timeout))
}

// closeConnections finishes all connections of this node, with the other members as server
// reference, and waits for their end.
func (d *departure) closeConnections(ctx context.Context, interval, timeout time.Duration, progress func(*pb.LeaveProgress)) error {
	done := make(chan error, 1)
	go func() {
		d.cfg.Sessions.Finish(context.Background(), session.AllConns, useAnotherServer, serverReference(d.node))
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		err := d.cfg.Sessions.CloseAll(ctx, useAnotherServer, serverReference(d.node)) // the broker may have opened some of its own meanwhile
		// Other members cannot take over a session before the end of its connection is recorded.
		d.cfg.Registry.AwaitRecordedEnds(ctx)
		done <- err
	}()
	report := func() (online int) {
		online = d.cfg.Sessions.Connections()
		progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_DRAIN, SessionsOnline: int64(online)})
		return online
	}
	for {
		select {
		case err := <-done:
			if online := report(); err != nil || online > 0 {
				return apierror.New(pb.ErrorReason_ERROR_REASON_SESSIONS_ONLINE,
					fmt.Sprintf("%d sessions are still online after %v; repeat the command, with a longer --timeout if necessary", online, timeout))
			}
			return nil
		case <-time.After(interval):
			report()
		}
	}
}

// awaitEmpty waits until other members have fetched all messages on this node, those of sessions
// that moved before the leave and those for shared groups. Nobody could fetch them after the leave.
func (d *departure) awaitEmpty(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(d.node.Context(), cancel)() // the process may be stopped meanwhile
	if err := d.cfg.Mover.AwaitFetched(ctx); err != nil {
		return err
	}
	return d.cfg.Failover.PassOnEverything(ctx)
}

// confirmEmpty lets the metadata judge whether this node owns anything. That command follows all registrations that this node has
// proposed, including those whose callers have given up.
func (d *departure) confirmEmpty(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	jobs := d.cfg.Groups.CountWaiting() + d.cfg.Groups.CountDelayed()
	err := changeMembers(ctx, d.node, func() error { return d.node.Meta.Retire(ctx, jobs) })
	if errors.Is(err, state.ErrNotEmpty) {
		return d.refuse(err)
	}
	return err
}

// refuse returns the error of a leave that another command has prevented.
func (d *departure) refuse(cause error) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING,
		fmt.Sprintf("node %s stays in the cluster, because %v; repeat the command when other commands have finished", d.node.Name, cause))
}

// removeSelf gives up the replica of this node's store, and removes the node from the metadata.
func (d *departure) removeSelf(ctx context.Context, timeout time.Duration) error {
	waiting, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	resume, err := d.cfg.Replica.Release(waiting)
	if err != nil {
		resume()
		return local.ErrNoLeader
	}
	d.status.ownRemoval.Store(removalProposed)
	err = changeMembers(waiting, d.node, func() error { return d.node.Meta.RemoveMember(ctx, d.node.Self) })
	if err != nil {
		d.status.ownRemoval.Store(removalUnconfirmed)
		resume()
	}
	return err
}

// The remaining functions carry the progress of a leave or a recovery from the node that runs it to the node that was asked.

// sendProgress returns a function that sends the progress of a leave to another node.
func sendProgress(stream grpc.ServerStream) func(*pb.LeaveProgress) {
	return func(p *pb.LeaveProgress) { _ = stream.SendMsg(p) } // a LeaveResponse has the same fields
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

// milliseconds converts a duration for another node, where 0 is no interval.
func milliseconds(d *durationpb.Duration) uint32 {
	return uint32(min(max(d.AsDuration().Milliseconds(), 1), math.MaxUint32))
}
