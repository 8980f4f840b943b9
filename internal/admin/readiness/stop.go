package readiness

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
)

// catchUpTime is how long CheckSafeToStop gives the other nodes to apply the changes that exist when it starts.
const catchUpTime = time.Second

// CheckSafeToStop implements the call of that name.
func CheckSafeToStop(ctx context.Context, fetch Fetch, req *pb.CheckSafeToStopRequest) (*pb.CheckSafeToStopResponse, error) {
	check, began := new(stopCheck), time.Now()
	view, err := fetch(ctx)
	if err != nil {
		return nil, err
	}
	problem := check.findProblems(view)
	if problem != "" { // catchUpTime begins only now, because a distant node may take longer than that to answer
		view, problem, err = poll(ctx, fetch, max(req.GetMaxWait().AsDuration()-time.Since(began), catchUpTime), check.findProblems)
		if err != nil {
			return nil, err
		}
	}
	resp := &pb.CheckSafeToStopResponse{SafeToStop: problem == "", Problem: problem, Node: view.GetNode()}
	if resp.GetSafeToStop() {
		resp.Warnings = ListWarnings(view)
	} else {
		resp.Lasting = check.isLasting(view)
	}
	return resp, nil
}

// stopCheck judges successive states of the cluster. On a busy cluster some node is always a few changes behind,
// so a node has caught up when it has applied the changes that the previous state had.
type stopCheck struct {
	previous uint64 // highest index in the previous state; 0 before the first one
	required uint64 // the index that the nodes had to reach in the last state
}

// findProblems returns why the node that sent resp must not stop, or "".
func (c *stopCheck) findProblems(resp *pb.ShowClusterResponse) string {
	var highest uint64
	for _, m := range resp.GetMembers() {
		highest = max(highest, m.GetApplied())
	}
	required := highest
	if c.previous > 0 {
		required = c.previous
	}
	c.previous, c.required = highest, required

	problems, weak := findUselessVotes(resp)
	for _, m := range resp.GetMembers() {
		if m.GetNode() == resp.GetNode() || isDown(m) || slices.Contains(weak, m.GetNode()) {
			continue
		}
		if why := describeCatchUp(m, required, len(listVoters(resp))); why != "" {
			problems = append(problems, m.GetNode()+" "+why)
		}
	}
	remaining, _ := countRemainingVotes(resp)
	switch holder, minority := resp.GetStopReservedBy(), describeMinority(resp); {
	case holder != "" && holder != resp.GetNode():
		return holder + " has reserved the stop, and is not back with a current copy yet"
	case !resp.GetHasQuorum():
		return "the node cannot reach a majority of the cluster"
	case len(resp.GetMembers()) == 2 && remaining == 1 && !HasWitness(resp):
		problems = append(findPairProblems(resp), problems...)
	case minority != "":
		return minority
	case HasWitness(resp):
		problems = append(findWitnessProblems(resp), problems...)
	}
	return strings.Join(append(problems, findCopyProblems(resp)...), ", ") + offerPlainPair(resp, weak)
}

// countRemainingVotes returns the running voters and the unavailable members, both without the node that sent view.
func countRemainingVotes(view *pb.ShowClusterResponse) (remaining int, down []string) {
	for _, m := range view.GetMembers() {
		switch {
		case m.GetNode() == view.GetNode():
		case isDown(m):
			down = append(down, m.GetNode())
		case m.GetRole() == pb.MemberRole_MEMBER_ROLE_LEADER || m.GetRole() == pb.MemberRole_MEMBER_ROLE_VOTER:
			remaining++
		}
	}
	return remaining, down
}

// describeMinority returns "" if a majority is running without the node that sent view.
func describeMinority(view *pb.ShowClusterResponse) string {
	remaining, down := countRemainingVotes(view)
	voters := len(listVoters(view))
	if remaining > voters/2 {
		return ""
	}
	problem := fmt.Sprintf("only %d of %d voters would be running, which is not a majority", remaining, voters)
	if down != nil {
		problem += " (unavailable: " + strings.Join(down, ", ") + ")"
	}
	return problem + offerPlainPair(view, down)
}

// findUselessVotes returns the weaknesses that prevent the stop of the node that sent view, and the members that have them.
// It returns none if the other voters are a majority without these.
func findUselessVotes(view *pb.ShowClusterResponse) (problems, nodes []string) {
	isWitness := !slices.ContainsFunc(ListDataNodes(view), func(m *pb.Member) bool { return m.GetNode() == view.GetNode() })
	for _, w := range FindWeaknesses(view) {
		endsWithStop := w.Node == view.GetNode() || isWitness && w.Kind == finding.WitnessUnreachable
		if w.Weight == UselessVote && !endsWithStop {
			problems, nodes = append(problems, w.Text), append(nodes, w.Node)
		}
	}
	if remaining, _ := countRemainingVotes(view); remaining-len(nodes) > len(listVoters(view))/2 {
		return nil, nil
	}
	return problems, nodes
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
