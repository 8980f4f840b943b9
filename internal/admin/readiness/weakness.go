package readiness

import (
	"fmt"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// This file has the one judgement of whether a cluster would survive the next failure. doctor, the console, safe-to-stop,
// cluster show and the metric cluster_weakness all read it.

// maxLag is the time in which a takeover should be complete. It cannot begin before the remaining voters have caught up.
const maxLag = 5 * time.Second

// Weight says how much a weakness matters.
type Weight int

const (
	// Remark is for a layout that may be deliberate.
	Remark Weight = iota
	// Risk needs a correction, but does not prevent a planned stop.
	Risk
	// UselessVote means that a majority which needs the node would not serve clients now.
	UselessVote
)

// Weakness is a reason why the running members would survive fewer failures than their number suggests.
type Weakness struct {
	Kind   finding.Kind
	Weight Weight
	// Node is the member that has the weakness. It is empty if no single member has it.
	Node string
	// Help leads up to Step, which may be nil.
	Text, Help string
	Step       *pb.Step
}

func listWeaknessKinds() []finding.Kind {
	return []finding.Kind{
		finding.VoterLagging, finding.VoterDistant, finding.VotersEven, finding.ZoneIndispensable,
		finding.WitnessUnreachable, finding.WitnessWithoutPair, finding.WitnessSharesZone, finding.WitnessMemorySmall,
	}
}

// FindWeaknesses judges a cluster. It does not repeat that a member is down or not ready.
func FindWeaknesses(view *pb.ShowClusterResponse) []Weakness {
	found := slices.Concat(judgeVoterCount(view), judgePairLink(view))
	for _, m := range view.GetMembers() {
		found = slices.Concat(found, judgePace(view, m), judgeWitnessLinks(m))
		if m.GetWitness() {
			found = slices.Concat(found, judgeWitnessPlace(view, m), judgeWitnessMemory(view, m))
		}
	}
	if slices.ContainsFunc(found, func(w Weakness) bool { return w.Kind == finding.WitnessSharesZone }) { // it names the zone already
		return found
	}
	return append(found, judgeZones(view)...)
}

// ListWarnings returns the texts of the weaknesses that are more than remarks.
func ListWarnings(view *pb.ShowClusterResponse) (texts []string) {
	for _, w := range FindWeaknesses(view) {
		if w.Weight > Remark {
			texts = append(texts, w.Text)
		}
	}
	return texts
}

func isVoter(m *pb.Member) bool { return m.GetRole() != pb.MemberRole_MEMBER_ROLE_NON_VOTER }

func listVoters(view *pb.ShowClusterResponse) []*pb.Member {
	return slices.DeleteFunc(slices.Clone(view.GetMembers()), func(m *pb.Member) bool { return !isVoter(m) })
}

// judgeVoterCount leaves a pair to AdviseNetsplit. With non-voters, an even number lasts only until the next promotion.
func judgeVoterCount(view *pb.ShowClusterResponse) []Weakness {
	voters := listVoters(view)
	if n := len(voters); n <= 2 || n%2 == 1 || n < len(view.GetMembers()) {
		return nil
	}
	w := Weakness{
		Kind: finding.VotersEven, Weight: Remark,
		Text: fmt.Sprintf("%d voters survive no more failures than %d", len(voters), len(voters)-1),
		Help: "A network cut between two halves leaves neither with a majority. Add a node or a witness.",
	}
	var spare *pb.Member // a witness, preferably one that is down
	for _, m := range voters {
		if m.GetWitness() && (spare == nil || spare.GetRunning()) {
			spare = m
		}
	}
	if spare != nil {
		w.Weight, w.Step = Risk, remedy.RemoveNode.With("node", spare.GetNode())
		w.Help = "A network cut between two halves leaves neither with a majority. Add a node, or remove a witness:"
	}
	return []Weakness{w}
}

// judgePairLink reports a pair in which the backlog of a crashed node would wait for an operator. AdviseNetsplit reports one in which
// no node could take over at all.
func judgePairLink(view *pb.ShowClusterResponse) []Weakness {
	members := view.GetMembers()
	var indirect []string
	for _, m := range members {
		indirect = append(indirect, m.GetIndirectMembers()...)
	}
	if servesAlone, _ := SortByNetsplitSettings(view); len(members) != 2 || HasWitness(view) || servesAlone == nil || indirect == nil {
		return nil
	}
	slices.Sort(indirect)
	return []Weakness{{
		Kind: finding.PairIndirect, Weight: Remark,
		Text: fmt.Sprintf("If %s crashes, its jobs and QoS 2 messages will wait until it returns or an operator releases them", strings.Join(indirect, " or ")),
		Help: "The report of a crash does not pass a proxy or address translation, and Windows sends none. Add a witness, or connect the nodes directly.",
	}}
}

// judgePace ignores a pair, in which every commit already waits for both nodes.
func judgePace(view *pb.ShowClusterResponse, m *pb.Member) []Weakness {
	if !m.GetRunning() || !isVoter(m) || len(view.GetMembers()) <= 2 {
		return nil
	}
	switch lag, roundTrip := m.GetLagTime().AsDuration(), m.GetSlowRoundTrip().AsDuration(); {
	case lag > maxLag && m.GetReady():
		return []Weakness{{
			Kind: finding.VoterLagging, Weight: UselessVote, Node: m.GetNode(),
			Text: fmt.Sprintf("%s is %.0f s behind the leader", m.GetNode(), lag.Seconds()),
			Help: "If another node fails, clients may have to wait until it has caught up. " +
				"Give it a faster network or disk, or publish fewer retained messages.",
		}}
	case roundTrip > 0:
		return []Weakness{{
			Kind: finding.VoterDistant, Weight: UselessVote, Node: m.GetNode(),
			Text: fmt.Sprintf("%s takes %.1f s to answer, which is too slow for metadata.leader_timeout", m.GetNode(), roundTrip.Seconds()),
			Help: "If another node fails, the service may stop. Check whether its network is overloaded. " +
				"Otherwise move it closer, or raise metadata.leader_timeout on all nodes and restart them.",
		}}
	}
	return nil
}

func judgeWitnessLinks(m *pb.Member) []Weakness {
	if len(m.GetUnreachableWitnesses()) == 0 {
		return nil
	}
	return []Weakness{{
		Kind: finding.WitnessUnreachable, Weight: UselessVote, Node: m.GetNode(), Text: describeWitnessLinks(m),
		Help: "It may lose its majority if another node fails. Check the network between the two nodes.",
	}}
}

func judgeWitnessPlace(view *pb.ShowClusterResponse, witness *pb.Member) []Weakness {
	dataNodes, name, zone := ListDataNodes(view), witness.GetNode(), witness.GetZone()
	neighbours := slices.DeleteFunc(slices.Clone(dataNodes), func(m *pb.Member) bool { return zone == "" || m.GetZone() != zone })
	switch {
	case len(dataNodes) == 1 && view.GetHasQuorum():
		return []Weakness{{
			Kind: finding.WitnessWithoutPair, Weight: Risk, Node: name, Text: name + " is the witness of only one data node",
			Help: "The failure of either node stops the service. Join a second data node, or remove the witness:",
			Step: remedy.RemoveNode.With("node", witness.GetNode()),
		}}
	case len(dataNodes) == 2 && len(neighbours) == 1:
		return []Weakness{{
			Kind: finding.WitnessSharesZone, Weight: Risk, Node: name,
			Text: fmt.Sprintf("%s is a witness, but shares the zone %.100q with %s", name, zone, neighbours[0].GetNode()),
			Help: "If that zone fails, the other data node has no majority. Move the witness to a third zone, and correct its cluster.zone.",
		}}
	}
	return nil
}

// judgeWitnessMemory compares limits and not the present use, because a witness cannot refuse what the data nodes have accepted.
func judgeWitnessMemory(view *pb.ShowClusterResponse, witness *pb.Member) []Weakness {
	const mebibyte = 1 << 20
	var needed int64
	for _, m := range ListDataNodes(view) {
		needed = max(needed, m.GetMemory().GetWitnessBudget()/mebibyte)
	}
	budget := witness.GetMemory().GetBudget() / mebibyte
	if witness.GetMemory() == nil || budget >= needed {
		return nil
	}
	return []Weakness{{
		Kind: finding.WitnessMemorySmall, Weight: Risk, Node: witness.GetNode(),
		Text: fmt.Sprintf("%s has a memory_budget of %d MiB, but needs %d MiB for the sessions and retained messages that the data nodes would accept",
			witness.GetNode(), budget, needed),
		Help: "A witness stores all of them. Raise its memory_budget and restart it. Or, if the cluster needs less than these limits, lower them:",
		// These are the shares that the witness would allow itself.
		Step: remedy.ChangeSettings.With("max_session_memory", fmt.Sprint(budget/4, "MB"), "max_retained_memory", fmt.Sprint(budget/8, "MB"), "--persist", ""),
	}}
}
