package readiness

import (
	"context"
	"fmt"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// catchUpTime is how long CheckSafeToStop gives the other nodes to apply the changes that exist when it starts.
const catchUpTime = time.Second

// CheckSafeToStop implements the call of that name.
func CheckSafeToStop(ctx context.Context, fetch Fetch, req *pb.CheckSafeToStopRequest) (*pb.CheckSafeToStopResponse, error) {
	view, problem, err := poll(ctx, fetch, max(req.GetMaxWait().AsDuration(), catchUpTime), new(stopCheck).findProblems)
	if err != nil {
		return nil, err
	}
	return &pb.CheckSafeToStopResponse{SafeToStop: problem == "", Problem: problem, Node: view.GetNode()}, nil
}

// stopCheck judges successive states of the cluster. On a busy cluster some node is always a few changes behind,
// so a node has caught up when it has applied the changes that the previous state had.
type stopCheck struct {
	previous uint64 // highest index in the previous state; 0 before the first one
}

// findProblems returns why the node that sent resp must not stop, or "".
func (c *stopCheck) findProblems(resp *pb.ShowClusterResponse) string {
	var highest uint64
	voters, remaining := 0, 0
	for _, m := range resp.GetMembers() {
		highest = max(highest, m.GetApplied())
		if m.GetRole() != pb.MemberRole_MEMBER_ROLE_NON_VOTER {
			voters++
		}
	}
	required := highest
	if c.previous > 0 {
		required = c.previous
	}
	c.previous = highest

	var down, behind []string
	for _, m := range resp.GetMembers() {
		switch {
		case m.GetNode() == resp.GetNode():
		case !m.GetRunning() || m.GetDiverged():
			down = append(down, m.GetNode())
		default:
			if m.GetRole() == pb.MemberRole_MEMBER_ROLE_LEADER || m.GetRole() == pb.MemberRole_MEMBER_ROLE_VOTER {
				remaining++
			}
			if why := describeCatchUp(m, required, voters); why != "" {
				behind = append(behind, m.GetNode()+" "+why)
			}
		}
	}
	switch holder := resp.GetStopReservedBy(); {
	case holder != "" && holder != resp.GetNode():
		return holder + " has reserved the stop, and is not back with a current copy yet"
	case !resp.GetHasQuorum():
		return "the node cannot reach a majority of the cluster"
	case len(resp.GetMembers()) == 2 && remaining == 1 && !HasWitness(resp):
		behind = append(findPairProblems(resp), behind...)
	case remaining <= voters/2:
		problem := fmt.Sprintf("only %d of %d voters would be running, which is not a majority", remaining, voters)
		if down != nil {
			problem += " (unavailable: " + strings.Join(down, ", ") + ")"
		}
		return problem
	case HasWitness(resp):
		behind = append(findWitnessProblems(resp), behind...)
	}
	return strings.Join(append(behind, findCopyProblems(resp)...), ", ")
}

// findPairProblems returns why the other node of a cluster of two could not take over from the node that sent resp.
func findPairProblems(resp *pb.ShowClusterResponse) (problems []string) {
	for _, m := range resp.GetMembers() {
		switch obstacles := m.GetAutonomy().GetObstacles(); {
		case m.GetNode() == resp.GetNode():
			if HasReason(m, MetadataBehind) { // the changes that it accepted alone may be on its disk only
				problems = append(problems, m.GetNode()+" is still exchanging metadata changes with the other node")
			}
		case m.GetAutonomy() == nil:
			problems = append(problems, m.GetNode()+" has not reported whether it can serve clients alone")
		case len(obstacles) > 0:
			problems = append(problems, fmt.Sprintf("%s may not serve clients alone (%s)", m.GetNode(), strings.Join(obstacles, ", ")))
		case m.GetCordoned():
			problems = append(problems, m.GetNode()+" is cordoned and accepts no new clients")
		}
	}
	return problems
}

// findCopyProblems returns the second copies because of which the node that sent resp must not stop. A copy that neither depends
// on this node nor can make progress is not among them, because waiting would not help.
func findCopyProblems(resp *pb.ShowClusterResponse) (problems []string) {
	for _, m := range resp.GetMembers() {
		node, holder := m.GetNode(), m.GetCopyHolder()
		switch state := m.GetCopyState(); {
		case m.GetDiverged():
		case state == pb.CopyState_COPY_STATE_CATCHING_UP && m.GetRunning():
			problems = append(problems, fmt.Sprintf("the second copy of %s on %s is still catching up", node, holder))
		case state == pb.CopyState_COPY_STATE_HOLDER_DOWN && node == resp.GetNode():
			problems = append(problems, fmt.Sprintf("the second copy of %s is on %s, which is down "+
				"(another node gets a copy after message_store.new_copy_after)", node, holder))
		case state == pb.CopyState_COPY_STATE_CURRENT && !m.GetRunning() && holder == resp.GetNode():
			problems = append(problems, fmt.Sprintf("%s has the only available copy of the queues of %s, which is down "+
				"(start or remove that node first)", holder, node))
		case m.GetCopyMissing() && state != pb.CopyState_COPY_STATE_HOLDER_DOWN: // the node knows it before the metadata does
			problems = append(problems, fmt.Sprintf("the second copy of %s is not current yet", node))
		}
	}
	return problems
}

// describeCatchUp returns the reason why a running node has not caught up with the cluster, or "" if it has.
func describeCatchUp(m *pb.Member, required uint64, voters int) string {
	switch {
	case m.Ready != nil && !m.GetReady() && !m.GetCordoned():
		return describeUnready(m)
	case m.GetRole() == pb.MemberRole_MEMBER_ROLE_NON_VOTER && voters < maxVoters:
		return "is not a voter yet"
	case m.Applied == nil:
		return "has not reported its state"
	case m.GetApplied() < required:
		return fmt.Sprintf("has not applied %d of the metadata changes yet", required-m.GetApplied())
	case m.GetSpooledBytes() > 0:
		return fmt.Sprintf("has not received %d bytes of spooled messages yet", m.GetSpooledBytes())
	}
	return ""
}
