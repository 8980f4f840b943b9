package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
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
