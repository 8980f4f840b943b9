package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Remover removes members that cannot be reached, and so cannot leave by themselves.
type Remover struct {
	cfg    *Config
	node   *local.Node
	status *Status
}

// removeUnreachable moves the durable sessions of an unreachable member to other members, and then removes
// it. If the disk of the member returns, the messages on it are fetched. For acceptsLoss, see CheckRemoval.
func (r *Remover) removeUnreachable(
	ctx context.Context, target *state.Member, req *pb.LeaveClusterRequest, acceptsLoss bool, progress func(*pb.LeaveProgress),
) error {
	if err := r.status.beginChange(); err != nil {
		return err
	}
	defer r.status.endChange()
	interval, timeout := req.GetSummaryInterval().AsDuration(), req.GetTimeout().AsDuration()
	if err := r.status.takeTurn(ctx, timeout, progress); err != nil {
		return err
	}
	if !r.node.Meta.IsMember(target.ID) { // the command that had the turn has removed it
		return nil
	}
	if r.node.Port.IsUp(target.ID) { // it has returned while this command waited for its turn
		return newReachableError(target)
	}
	waiting, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	voters := r.node.Meta.Status().Voters
	isOneOfTwo := len(voters) == 2 && slices.Contains(voters, target.ID)
	if isOneOfTwo || !awaitLeader(waiting, r.node) {
		return apierror.New(pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED, fmt.Sprintf("node %s cannot be reached, and the remaining "+
			"nodes lack the majority needed to remove a member. Start that node again. "+
			"If the node is permanently lost, force its removal: mqadmin cluster leave node=%s --accept-risk=quorum-loss", target.Name, target.Name))
	}
	if err := checkRemoval(ctx, r.node, target.ID, acceptsLoss); err != nil {
		return err
	}
	progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_REMOVE, Text: target.Name + " cannot be reached; removing it"})
	if err := changeMembers(waiting, r.node, func() error { return r.endConnectionsOf(ctx, target.ID) }); err != nil {
		return err
	}
	if err := r.cfg.Mover.Reassign(ctx, r.cfg.Mover.ListUnowned(target.ID), interval, progress); err != nil {
		return err
	}
	waiting, stop = context.WithTimeout(ctx, timeout)
	defer stop()
	atRisk := r.cfg.Failover.CountAtRisk(target.ID) // the record of its replica does not outlive the member for long
	if err := changeMembers(waiting, r.node, func() error { return r.node.Meta.RemoveMember(ctx, target.ID) }); err != nil {
		return err
	}
	if atRisk > 0 {
		r.reportLostQueues(target, progress)
	}
	// A member that only this node cannot reach may have registered further sessions meanwhile.
	if rest := r.cfg.Mover.ListUnowned(target.ID); len(rest) > 0 {
		return r.cfg.Mover.Reassign(ctx, rest, interval, progress)
	}
	return nil
}

func newReachableError(m *state.Member) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, "node "+m.Name+" has just become reachable again; repeat the command to move its queues")
}

// endConnectionsOf declares a member down, unless the leader has done so, so that its sessions are offline before
// they move.
func (r *Remover) endConnectionsOf(ctx context.Context, node message.NodeID) error {
	m, ok := r.node.Meta.Member(node)
	if !ok || !m.Up {
		return nil
	}
	_, err := r.node.Meta.NodeDown(ctx, node, m.Incarnation)
	if errors.Is(err, state.ErrFenced) || errors.Is(err, state.ErrNoMember) { // it has restarted, or was removed
		return nil
	}
	return err
}

// reportLostQueues is RecordLostQueues for a removal, whose operator gets a line, too.
func (r *Remover) reportLostQueues(m *state.Member, progress func(*pb.LeaveProgress)) {
	if n := r.RecordLostQueues(m.ID, m.Name); n > 0 {
		text := fmt.Sprintf("any messages that were stored only on %s are lost unless its disk is recovered; sessions affected: %d", m.Name, n)
		progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_REMOVE, Text: text})
	}
}

// RecordLostQueues records that the messages on the disk of a node are lost. It returns the number of durable
// sessions that may have had some there.
func (r *Remover) RecordLostQueues(node message.NodeID, name string) int {
	n := r.cfg.Failover.CountAtRisk(node)
	if n > 0 {
		r.cfg.Losses.AddDisk(name, n)
		r.node.Log.Warn("a node's disk was lost, and with it an unknown number of queued messages", "node", name, "sessions", n)
	}
	return n
}

// removeFormerSelf removes the unreachable member whose name the calling node has: the caller has
// lost its disk and replaces it.
func (r *Remover) removeFormerSelf(ctx context.Context, by peer.Identity) error {
	m := findSameName(r.node, by.Name, by.Node)
	if m == nil {
		return nil
	}
	if !r.node.IsRunning(m.ID) && !r.node.ReachesMajority() { // only an operator may force a recovery
		return newDiskError(m.Name)
	}
	if !r.node.Port.StateOf(m.ID).IsWrittenOff() {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NAME_TAKEN, fmt.Sprintf("a member named %s is running, or was running a moment ago; "+
			"if that member runs on another machine, give this node a different nodename", m.Name))
	}
	r.node.Log.Warn("a node has restarted with an empty data directory and replaces the previous member of the same name",
		"node", m.Name, "former", m.ID, "new", by.Node)
	req := &pb.LeaveClusterRequest{SummaryInterval: durationpb.New(time.Second), Timeout: durationpb.New(admitWait)}
	return r.removeUnreachable(ctx, m, req, true, func(*pb.LeaveProgress) {}) // its copies were lost with its disk
}

// ReassignUnowned reassigns, on the leader, the sessions of removed members. They remain when the
// node that removed a member fails before it has reassigned the sessions.
func (r *Remover) ReassignUnowned() {
	// Without such sessions no change begins, or a join at this moment would be refused.
	if !r.node.Meta.Status().Leads || len(r.cfg.Mover.ListUnowned()) == 0 {
		return
	}
	if err := r.status.beginChange(); err != nil {
		return
	}
	defer r.status.endChange()
	ctx := r.node.Context()
	if err := r.cfg.Mover.Reassign(ctx, r.cfg.Mover.ListUnowned(), time.Minute, func(*pb.LeaveProgress) {}); err != nil && ctx.Err() == nil {
		r.node.Log.Warn("some sessions of a removed node have not been assigned to another node yet; retrying in a minute", "error", err)
	}
}

// One check precedes every removal of a member, and also serves as its dry run.

// deliveryWait is how long the check waits for a member to deliver the copy of a removed node before it refuses. A script
// can thus remove one node after another.
const deliveryWait = 5 * time.Second

// CheckRemoval fails if the removal of a member would cost the majority, or the last copy of another node's messages.
// acceptsLoss permits the latter.
func (l *Leaver) CheckRemoval(ctx context.Context, node string, acceptsLoss bool) error {
	target, err := findMember(l.node.Meta.Members(), node)
	if err != nil {
		return err
	}
	return checkRemoval(ctx, l.node, target.ID, acceptsLoss)
}

func checkRemoval(ctx context.Context, n *local.Node, node message.NodeID, acceptsLoss bool) error {
	if err := checkRemainingDataNodes(n, node); err != nil {
		return err
	}
	if err := checkRemainingVoters(n, node); err != nil || acceptsLoss {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, deliveryWait)
	defer cancel()
	for {
		err := checkStoredCopies(n, node)
		if apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING || !cadence.Sleep(ctx, electionPoll) {
			return err
		}
	}
}

// checkRemainingVoters fails unless a majority of the other voters is running.
func checkRemainingVoters(n *local.Node, node message.NodeID) error {
	voters, running := 0, 0
	for _, id := range n.Meta.Status().Voters {
		if id == node {
			continue
		}
		voters++
		if n.IsRunning(id) {
			running++
		}
	}
	if running > voters/2 {
		return nil
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM, fmt.Sprintf("if %s were removed, only %d of %d voters would be running, "+
		"which is not a majority; first start or remove the nodes that are down", n.NameOf(node), running, voters))
}

// checkStoredCopies fails if a member stores the replica of a node that is not running, and so cannot make another one.
func checkStoredCopies(n *local.Node, holder message.NodeID) error {
	replicas := n.Meta.Replicas()
	i := slices.IndexFunc(replicas, func(r state.Replica) bool {
		return (r.Holder == holder || r.FormerHolder == holder) && !n.IsRunning(r.Node)
	})
	if i < 0 {
		return nil
	}
	name := n.NameOf(holder)
	owner, isMember := n.Meta.Member(replicas[i].Node)
	switch {
	case !n.IsRunning(holder):
		return apierror.New(pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED, fmt.Sprintf("%s holds the second copy of the queues of %s, and both are down; "+
			"start one of them, or accept the loss: mqadmin cluster remove node=%s", name, n.NameOf(replicas[i].Node), name))
	case isMember:
		return apierror.New(pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED, fmt.Sprintf("%s has the only available copy of the queues of %s, which is down; "+
			"first start that node, or remove it: mqadmin cluster remove node=%s", name, owner.Name, owner.Name))
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING,
		name+" is still delivering the only copy of the queues of a removed node; repeat the command later")
}

// checkRemainingDataNodes fails if only witnesses would be left, which can take neither sessions nor jobs.
func checkRemainingDataNodes(n *local.Node, node message.NodeID) error {
	if all := n.Meta.DataNodes(); !n.Meta.HasWitness() || len(all) != 1 || all[0].ID != node {
		return nil
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_LAST_NODE,
		n.NameOf(node)+" is the only data node, and a witness cannot take its sessions; join another data node first, or remove the witness instead")
}

// loneWitnessAdvice tells the operator of a witness what to do when it reaches no data node.
const loneWitnessAdvice = "If a data node still has its disk, start it or repair its network. If all their disks are lost, " +
	`save the witness's metadata with "mqadmin backup witness.backup --partial". Then start all nodes, including the witness, with empty ` +
	`data directories, form the cluster, and run "mqadmin restore" with your latest full backup. If you have none, restore witness.backup.`

// checkDataNodeSurvives refuses to recover a cluster from witnesses alone. It would open with empty queues, and its sessions
// would prevent the restore of a backup.
func checkDataNodeSurvives(members []*state.Member, isUp func(message.NodeID) bool) error {
	dataNodes := slices.DeleteFunc(slices.Clone(members), func(m *state.Member) bool { return m.Witness })
	if len(dataNodes) == 0 || slices.ContainsFunc(dataNodes, func(m *state.Member) bool { return isUp(m.ID) }) {
		return nil
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM, "a witness has no queued messages, so it cannot recover the cluster alone. "+loneWitnessAdvice)
}
