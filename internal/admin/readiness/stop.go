package readiness

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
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

// Standing says whether a node still has a cluster to protect.
type Standing int

const (
	// InService is the standing of a member, and of a node that searches for its cluster.
	InService Standing = iota
	// Removed means that the node was removed from its cluster, and has not joined one since. It has no clients and no vote.
	Removed
	// Dismantled means that the host names of all members were deleted, so no member that stops can return.
	Dismantled
)

// Restart is the result of a node's check of its own next start.
type Restart struct {
	Standing Standing
	// Lasting problems end only if an operator changes something. Passing problems can end by themselves.
	Lasting, Passing []string
}

// CheckSafeToStop adds the problems of the next start to those of the cluster.
func (r Restart) CheckSafeToStop(ctx context.Context, fetch Fetch, req *pb.CheckSafeToStopRequest) (*pb.CheckSafeToStopResponse, error) {
	if r.Standing != InService {
		req = &pb.CheckSafeToStopRequest{}
	}
	resp, err := CheckSafeToStop(ctx, fetch, req)
	if err != nil {
		return nil, err
	}
	if r.Standing == Removed {
		return &pb.CheckSafeToStopResponse{SafeToStop: true, Node: resp.GetNode()}, nil
	}
	problems, canImprove := slices.Concat(r.Lasting, r.Passing), len(r.Passing) > 0
	if !resp.GetSafeToStop() {
		problems, canImprove = append(problems, resp.GetProblem()), canImprove || !resp.GetLasting()
	}
	if len(problems) > 0 {
		resp.SafeToStop, resp.Problem, resp.Lasting = false, strings.Join(problems, "; "), r.Standing == Dismantled || !canImprove
	}
	return resp, nil
}

// isLasting reports whether the problems of the last state come only from settings, or from the lack of a second member.
func (c *stopCheck) isLasting(view *pb.ShowClusterResponse) bool {
	if members := view.GetMembers(); len(members) == 1 {
		return !HasReason(members[0], Seeking)
	}
	corrected := proto.CloneOf(view)
	for _, m := range corrected.GetMembers() {
		if m.GetAutonomy() != nil {
			m.Autonomy.Obstacles = nil
		}
	}
	return (&stopCheck{previous: c.required}).findProblems(corrected) == ""
}

// ExplainStaleCopy says why the holder does not use the second copy of a member that is down, and when it will. The text has
// no final period.
func ExplainStaleCopy(m *pb.Member) string {
	holder := m.GetCopyHolder()
	reason := fmt.Sprintf("Their second copy on %s is not in use, because %s may have continued while %s was not running", holder, m.GetNode(), holder)
	if at := m.GetCopyUsableAt(); at != nil {
		return fmt.Sprintf("%s; %s takes over at %s (message_store.reassign_after), except for work that is held without a time limit",
			reason, holder, at.AsTime().UTC().Format(time.RFC3339))
	}
	return reason + "; start or remove that node"
}

// HasWitness reports whether a member is a witness. The netsplit settings have no effect then.
func HasWitness(view *pb.ShowClusterResponse) bool {
	return slices.ContainsFunc(view.GetMembers(), (*pb.Member).GetWitness)
}

// ListDataNodes returns the members that are not witnesses.
func ListDataNodes(view *pb.ShowClusterResponse) []*pb.Member {
	return slices.DeleteFunc(slices.Clone(view.GetMembers()), (*pb.Member).GetWitness)
}

// AcceptsClients reports whether a new client can connect to a member.
func AcceptsClients(m *pb.Member) bool {
	return m.GetRunning() && m.GetReady() && !m.GetCordoned() && !m.GetWitness()
}

// describeWitnessLinks names the running witnesses that a member cannot reach.
func describeWitnessLinks(m *pb.Member) string {
	return m.GetNode() + " cannot reach the witness " + strings.Join(m.GetUnreachableWitnesses(), ", ")
}

// findWitnessProblems returns why the remaining nodes would serve no clients after the stop of the node that sent view, although
// they are a majority together with a witness.
func findWitnessProblems(view *pb.ShowClusterResponse) (problems []string) {
	dataNodes := ListDataNodes(view)
	self := slices.IndexFunc(dataNodes, func(m *pb.Member) bool { return m.GetNode() == view.GetNode() })
	if self < 0 {
		return nil
	}
	others := slices.Delete(dataNodes, self, self+1)
	if !slices.ContainsFunc(others, AcceptsClients) {
		problems = append(problems, "no other data node accepts clients")
	}
	if len(others) == 1 && slices.Contains(others[0].GetAutonomy().GetObstacles(), RefusesWithoutCopy) {
		problems = append(problems, others[0].GetNode()+" would refuse messages, because a witness holds no second copy ("+RefusesWithoutCopy+")")
	}
	return problems
}

// RefusesWithoutCopy is the obstacle to serving alone that a witness does not remove.
const RefusesWithoutCopy = "message_store.without_copy = refuse"

func isDown(m *pb.Member) bool { return !m.GetRunning() || m.GetDiverged() }

func isDownWitness(m *pb.Member) bool { return m.GetWitness() && !m.GetRunning() }

// FindWitnessOfPair returns the witness if the other members are two running data nodes, or nil. These can still remove it.
func FindWitnessOfPair(view *pb.ShowClusterResponse) *pb.Member {
	members, dataNodes := view.GetMembers(), ListDataNodes(view)
	if len(members) != 3 || len(dataNodes) != 2 || !view.GetHasQuorum() || slices.ContainsFunc(dataNodes, isDown) {
		return nil
	}
	return members[slices.IndexFunc(members, (*pb.Member).GetWitness)]
}

// offerPlainPair returns the end of a refusal if the witness of a pair is among the nodes that prevent a stop, or "".
func offerPlainPair(view *pb.ShowClusterResponse, obstacles []string) string {
	witness := FindWitnessOfPair(view)
	if witness == nil || !slices.Contains(obstacles, witness.GetNode()) {
		return ""
	}
	return "; before you stop a node, repair the witness, or return to a plain pair and join the witness again later: " +
		remedy.FormatCommand(remedy.RemoveNode.With("node", witness.GetNode()))
}

// WarnOfStop returns a warning if the stop of the node that sent view ends the service of a cluster with a witness. Its operator
// may still rely on the netsplit settings. The view needs no figures of other members.
func WarnOfStop(view *pb.ShowClusterResponse) []string {
	if problem := describeMinority(view); problem != "" && HasWitness(view) && view.GetHasQuorum() && len(view.GetMembers()) > 1 {
		return []string{"no node serves clients after this stop: " + problem}
	}
	return nil
}
