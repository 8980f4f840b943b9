package readiness

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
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

// judgeZones names each zone without which the other voters are not a majority. It leaves a pair to AdviseNetsplit.
func judgeZones(view *pb.ShowClusterResponse) (found []Weakness) {
	if len(view.GetMembers()) <= 2 {
		return nil
	}
	voters, votes := listVoters(view), map[string]int{}
	for _, m := range voters {
		votes[m.GetZone()]++
	}
	for _, zone := range slices.Sorted(maps.Keys(votes)) {
		if zone == "" || len(voters)-votes[zone] > len(voters)/2 {
			continue
		}
		w := Weakness{
			Kind: finding.ZoneIndispensable, Weight: Risk,
			Text: fmt.Sprintf("The cluster cannot lose the zone %.100q, which has %d of the %d votes", zone, votes[zone], len(voters)),
			Help: "If that zone fails, the other nodes have no majority. Add or start nodes or witnesses in other zones, and set their cluster.zone. " +
				"Three nodes in three zones are enough, and so are five or more if they include two in one zone, two in another and one in a third.",
		}
		if isElsewhere := func(m *pb.Member) bool { return m.GetZone() != zone }; !slices.ContainsFunc(ListDataNodes(view), isElsewhere) {
			w.Weight = Remark // the cluster was not built to survive that
		}
		found = append(found, w)
	}
	return found
}

// netsplitSettings let a node serve clients without a majority. A pair needs them, and a larger cluster is safer without them.
func netsplitSettings() []string {
	return []string{"allow_register_during_netsplit", "allow_publish_during_netsplit", "allow_subscribe_during_netsplit", "allow_unsubscribe_during_netsplit"}
}

// AdviseNetsplit returns nil if the settings suit the cluster, or if there is no quorum, which the command needs. In a larger
// cluster it reports only all four settings together, which are left over from a pair. Fewer are a deliberate choice.
func AdviseNetsplit(view *pb.ShowClusterResponse) *Weakness {
	allOn, notAllOn := SortByNetsplitSettings(view)
	switch size := len(view.GetMembers()); {
	case !view.GetHasQuorum() || HasWitness(view):
	case size == 2 && notAllOn != nil:
		return &Weakness{
			Kind: finding.PairWithoutFailover, Weight: Risk, Step: newNetsplitStep("on"),
			Text: "This cluster of two cannot survive the failure of a node, because netsplit settings are off on " + strings.Join(notAllOn, " and "),
			Help: "Add a third node or a witness, or let each node serve clients alone. A network cut can then repeat messages. To turn the settings on:",
		}
	case size > 2 && allOn != nil:
		return &Weakness{
			Kind: finding.NetsplitSettingsOn, Weight: Risk, Step: newNetsplitStep("off"),
			Text: "The cluster has more than two nodes, but the netsplit settings are still on for " + strings.Join(allOn, ", "),
			Help: "A node that is cut off keeps serving clients, which can repeat messages. The cluster survives a failure without them. To turn them off:",
		}
	}
	return nil
}

// SortByNetsplitSettings returns the members that have all four settings on, and those that do not. It omits members that have not answered.
func SortByNetsplitSettings(view *pb.ShowClusterResponse) (allOn, notAllOn []string) {
	for _, m := range view.GetMembers() {
		isOff := func(key string) bool { return slices.Contains(m.GetAutonomy().GetObstacles(), key+" = off") }
		switch {
		case m.GetAutonomy() == nil:
		case slices.ContainsFunc(netsplitSettings(), isOff):
			notAllOn = append(notAllOn, m.GetNode())
		default:
			allOn = append(allOn, m.GetNode())
		}
	}
	return allOn, notAllOn
}

func newNetsplitStep(value string) *pb.Step {
	var arguments []string
	for _, key := range netsplitSettings() {
		arguments = append(arguments, key, value)
	}
	return remedy.ChangeSettings.With(append(arguments, "--persist", "")...)
}

// monitorInterval is the usual time between two scrapes of the metrics.
const monitorInterval = 15 * time.Second

// Monitor turns FindWeaknesses into metrics. It asks the other nodes in the background, because a scrape must not wait for them.
type Monitor struct {
	fetch      Fetch
	isInCharge func() bool
	latest     atomic.Pointer[pb.ShowClusterResponse]
}

// NewMonitor registers the metrics. They are 0 while isInCharge returns false, so that only one node raises an alert.
func NewMonitor(r *metrics.Registry, fetch Fetch, isInCharge func() bool) *Monitor {
	m := &Monitor{fetch: fetch, isInCharge: isInCharge}
	for _, kind := range listWeaknessKinds() {
		isOfKind := func(w Weakness) bool { return w.Kind == kind && w.Weight > Remark }
		r.Gauge("cluster_weakness", "The value is 1 on the leader while the cluster may not survive the next failure for the given reason.",
			oneWhile(func() bool { return slices.ContainsFunc(FindWeaknesses(m.readView()), isOfKind) }),
			metrics.Label{Name: "reason", Value: string(kind)})
	}
	r.Gauge("cluster_voter_lag_seconds", "How far the slowest running voter is behind the leader, in seconds. "+
		"Only the leader reports it, and not in a plain pair.", m.measureLag)
	return m
}

// Run keeps the metrics current until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	for cadence.Sleep(ctx, monitorInterval) {
		m.Refresh(ctx)
	}
}

// Refresh judges the cluster once. After an error, the previous judgement stands.
func (m *Monitor) Refresh(ctx context.Context) {
	if !m.isInCharge() {
		m.latest.Store(nil)
		return
	}
	if view, err := m.fetch(ctx); err == nil {
		m.latest.Store(view)
	}
}

// readView returns nil, which has no members, if there is no judgement.
func (m *Monitor) readView() *pb.ShowClusterResponse {
	if view := m.latest.Load(); view != nil && m.isInCharge() {
		return view
	}
	return nil
}

func (m *Monitor) measureLag() (seconds int64) {
	for _, voter := range listVoters(m.readView()) {
		if voter.GetRunning() {
			seconds = max(seconds, voter.GetLagTime().GetSeconds())
		}
	}
	return seconds
}
