package groupstats

import (
	"fmt"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/admin/waitreport"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
)

// This file has the findings about single members, and about jobs that wait for something other than a free member.

const (
	// recentSeconds is the time for which an unconfirmed job or a new dead letter is a problem.
	recentSeconds = 15 * 60
	// subscribeAdvice has an example, because most libraries use QoS 0 unless the call names another.
	subscribeAdvice = "Subscribe with QoS 1 or 2, as in subscribe(topic, qos=1)."
	// outcomeAdvice goes with recommendReplay.
	outcomeAdvice = "Replay those with outcome=failed. Those with outcome=completed were done, unless their worker was restarted during the job. " +
		"Check these and those with outcome=unknown, and then delete or replay them."
)

// newStep returns a step for a group. more has the names and values of further arguments.
func newStep(kind remedy.Kind, g *pb.Group, more ...string) *pb.Step {
	key := "name"
	if strings.HasPrefix(string(kind), "dead-letter") {
		key = "group"
	}
	return kind.With(append([]string{key, g.GetName(), "topic", g.GetTopic(), "mountpoint", g.GetMountpoint()}, more...)...)
}

// recommend adds steps to a finding, of which a script can run the first as it is.
func recommend(f *pb.GroupFinding, steps ...*pb.Step) *pb.GroupFinding {
	f.Command, f.Steps = remedy.FormatCommand(steps[0]), steps
	return f
}

// recommendReplay recommends the replay of a group's dead letters, except those whose work has probably been done, and one more step.
func recommendReplay(f *pb.GroupFinding, g *pb.Group, other remedy.Kind) *pb.GroupFinding {
	return recommend(f, newStep(remedy.ReplayDeadLetters, g, "outcome", groupinfo.OutcomeFailed), newStep(other, g))
}

// chooseChange returns the kind of step that changes the settings of a group.
func chooseChange(g *pb.Group) remedy.Kind {
	if g.GetDeclared() {
		return remedy.SetGroup
	}
	return remedy.AddGroup
}

func listNodes(g *pb.Group, isAffected func(*pb.GroupPartition) bool) (nodes []string) {
	for _, p := range g.GetPartitions() {
		if isAffected(p) {
			nodes = append(nodes, p.GetNode())
		}
	}
	return nodes
}

func countHeld(g *pb.Group) (n int64) {
	for _, p := range g.GetPartitions() {
		n += p.GetHeld()
	}
	return n
}

// isBlocked reports whether jobs wait for a reason that more workers would not remove.
func isBlocked(g *pb.Group) bool {
	return g.GetPublishingMembers() > 0 || isTargetAtFault(g) || slices.ContainsFunc(g.GetPartitions(), func(p *pb.GroupPartition) bool {
		return waitsForNode(p) || p.GetDeadLettersFull() || p.GetLookAheadFull()
	})
}

func judgeDeadLetterLimit(g *pb.Group) *pb.GroupFinding {
	nodes := listNodes(g, (*pb.GroupPartition).GetDeadLettersFull)
	if nodes == nil {
		return nil
	}
	return recommendReplay(&pb.GroupFinding{
		Kind: KindDeadLettersFull, IsProblem: true,
		Text: "The group has stopped on " + strings.Join(nodes, ", ") + ": its dead letters have reached their limit, so the members there get no jobs.",
		Help: "Raise max_dead_letters or max_dead_letter_bytes, or fix the cause that the dead letters show, and replay them. " + outcomeAdvice,
	}, g, remedy.ShowDeadLetters)
}

func judgeDeadLetters(g *pb.Group) *pb.GroupFinding {
	if g.GetDeadLetters() == 0 {
		return nil
	}
	f := &pb.GroupFinding{
		Kind: KindDeadLetters, Text: "The group has " + human.Count(g.GetDeadLetters(), "dead letter") + ".",
		Help: "Look at their reasons. " + outcomeAdvice,
	}
	if g.LastDeadSeconds != nil && g.GetLastDeadSeconds() < recentSeconds {
		f.IsProblem = true
		f.Text += " A job was last given up " + FormatSeconds(g.GetLastDeadSeconds()) + " ago."
	}
	return recommendReplay(f, g, remedy.ShowDeadLetters)
}

// isTargetAtFault reports whether a sink or a worker fails as a whole.
func isTargetAtFault(g *pb.Group) bool {
	return judgeSink(g) != nil || judgeFailing(g) != nil || failsEveryAttempt(g)
}

func judgeFailing(g *pb.Group) *pb.GroupFinding {
	if len(g.GetFailingMembers()) == 0 {
		return nil
	}
	m := g.GetFailingMembers()[0]
	return &pb.GroupFinding{
		Kind: KindFailing, IsProblem: true,
		Text: fmt.Sprintf("All jobs of the worker %q on %s fail, so it has slowed down: %s.", m.GetClientId(), m.GetNode(), strings.TrimSuffix(m.GetError(), ".")),
		Help: "The jobs wait and use up no attempts. Repair the worker's program. The worker then continues by itself.",
	}
}

func judgeLookAhead(g *pb.Group) *pb.GroupFinding {
	nodes := listNodes(g, (*pb.GroupPartition).GetLookAheadFull)
	if nodes == nil {
		return nil
	}
	return &pb.GroupFinding{
		Kind: "look_ahead_full", IsProblem: isServed(g),
		Text: "So many jobs wait for busy topics on " + strings.Join(nodes, ", ") + " that later jobs of other topics are not sent.",
		Help: "Raise shared_subscription_look_ahead and memory_budget, or spread the jobs over more topics.",
	}
}

// judgeStalled does not advise a restart, because a restarted worker completes its QoS 2 jobs without doing them.
func judgeStalled(g *pb.Group, m *pb.GroupMember) *pb.GroupFinding {
	f := &pb.GroupFinding{
		Kind: KindStalled, IsProblem: true,
		Text: fmt.Sprintf("The member %.200q holds %s and has acknowledged nothing for %s.",
			m.GetClientId(), human.Count(m.GetInFlight(), "job"), FormatSeconds(m.GetSilentSeconds())),
		Help: "An ack-timeout frees such jobs automatically. Before you restart the worker, take its jobs back.",
	}
	if !m.GetIsOnline() {
		f.Help = "The worker is offline. Unless it has kept its jobs and will return, take them back."
	}
	if m.GetQos() == 2 {
		f.Help += " Its QoS 2 jobs then become dead letters, which you can replay."
	}
	return recommend(f, newStep(remedy.ReleaseJobs, g, "client-id", m.GetClientId()))
}

// judgeQoS0 finds a problem only in a declared group. Other groups often carry messages that may be lost.
func judgeQoS0(g *pb.Group) *pb.GroupFinding {
	if g.GetQos0MemberCount() == 0 {
		return nil
	}
	var names []string
	for _, m := range g.GetQos0Members() {
		names = append(names, fmt.Sprintf("%.200q", m.GetClientId()))
	}
	subject := strings.Join(names, ", ")
	if more := g.GetQos0MemberCount() - int64(len(names)); more > 0 {
		subject += fmt.Sprintf(" and %d more", more)
	}
	if g.GetQos0MemberCount() == 1 {
		subject = "The member " + subject + " has"
	} else {
		subject = "The members " + subject + " have"
	}
	return &pb.GroupFinding{
		Kind: KindQoS0, IsProblem: g.GetDeclared(), Text: subject + " subscribed with QoS 0, so jobs leave the group unconfirmed as soon as they are sent.",
		Help: "Such a worker takes the whole backlog at once, and leaves it undone when it stops. " + subscribeAdvice,
	}
}

func judgePublishing(g *pb.Group) *pb.GroupFinding {
	if g.GetPublishingMembers() == 0 {
		return nil
	}
	return &pb.GroupFinding{
		Kind: "publishing", Text: "No jobs go to " + human.Count(g.GetPublishingMembers(), "member") + " whose own messages wait for room in a full group or queue.",
		Help: "Look for the full group, and add workers to it or raise its limit.", Steps: []*pb.Step{remedy.ShowGroups.With()},
	}
}

func judgeRetries(g *pb.Group) *pb.GroupFinding {
	if g.GetRetrying() == 0 {
		return nil
	}
	return &pb.GroupFinding{Kind: "retrying", Text: fmt.Sprintf("The group will retry %s, starting in %s.",
		human.Count(g.GetRetrying(), "failed job"), FormatSeconds(g.GetNextRetrySeconds()))}
}

func judgeUnconfirmed(g *pb.Group) *pb.GroupFinding {
	if g.GetUnconfirmed() == 0 {
		return nil
	}
	f := &pb.GroupFinding{
		Kind: KindUnconfirmed,
		Text: human.Count(g.GetUnconfirmed(), "unconfirmed job") + " may not have been done, because a QoS 2 worker was interrupted or a worker had QoS 0.",
	}
	if g.LastUnconfirmedSeconds != nil {
		f.Text += " A worker was last interrupted " + FormatSeconds(g.GetLastUnconfirmedSeconds()) + " ago."
	}
	advice := adviseOnUnconfirmed(g)
	if groupspec.BuriesUnconfirmed(g.GetSettings()) {
		f.Help = advice + " The group keeps such jobs as dead letters, within max_dead_letters."
		return f
	}
	completed := "Such jobs"
	if !g.GetDeclared() {
		completed = "Interrupted jobs become dead letters, but jobs that were sent at QoS 0"
	}
	f.IsProblem = g.LastUnconfirmedSeconds != nil && g.GetLastUnconfirmedSeconds() < recentSeconds
	f.Help = advice + " " + completed + " count as completed. With unconfirmed=dead, they become dead letters."
	return recommend(f, newStep(chooseChange(g), g, "unconfirmed", "dead"))
}

// adviseOnUnconfirmed mentions the QoS only if a member has QoS 0. To a QoS 2 worker, that example would be advice to lower its QoS.
func adviseOnUnconfirmed(g *pb.Group) string {
	if g.GetQos0MemberCount() > 0 {
		return subscribeAdvice
	}
	return "Let each worker finish its jobs before it stops."
}

// getsSingleJobs reports whether a member is a QoS 2 worker with a window of 1.
func getsSingleJobs(m groupinfo.MemberReport) bool { return m.Online && m.QoS == 2 && m.Window == 1 }

// judgeWindow names the limit that keeps a member below the fixed window of its group.
func judgeWindow(g *pb.Group) *pb.GroupFinding {
	if len(g.GetLimitedMembers()) == 0 {
		return nil
	}
	m := g.GetLimitedMembers()[0]
	cause, help, held := "the setting "+m.GetWindowLimit(), "Raise that setting, and reconnect the worker.", m.GetWindow()
	switch groupinfo.WindowLimit(m.GetWindowLimit()) {
	case groupinfo.LimitBytes:
		cause, held = "the setting max_inflight_bytes or max_online_bytes", m.GetInFlight()
	case groupinfo.LimitReceiveMaximum:
		cause, help = "its Receive Maximum", "Raise the Receive Maximum in the worker's program."
	case groupinfo.LimitPlugin:
		cause, help = "the max_inflight_messages that a plugin has set for it", "Raise that value in the plugin, and reconnect the worker."
	case groupinfo.LimitConcurrency:
		cause, help = "its concurrency", "Raise the concurrency in the worker's program."
	case groupinfo.LimitInflightMessages, groupinfo.LimitReceiveMaxClient:
	}
	return &pb.GroupFinding{
		Kind: "window_limited", Help: help,
		Text: fmt.Sprintf("The group has window=%d, but the member %.200q gets only %s at a time, because of %s.",
			g.GetSettings().GetWindow(), m.GetClientId(), human.Count(held, "job"), cause),
	}
}

// addCapacityAdvice extends the advice for a backlog that workers do not keep up with. The broker cannot tell whether a QoS 2 worker
// with a window of 1 is slow, or is waiting for more jobs.
func addCapacityAdvice(f *pb.GroupFinding, g *pb.Group) *pb.GroupFinding {
	switch {
	case isSink(g) && f.GetHelp() != "":
		f.Steps = []*pb.Step{newStep(remedy.SetSink, g, "parallel", "")}
	case g.GetSingleJobMembers() > 0 && isServed(g) && !isSink(g) && !failsEveryAttempt(g):
		f.Help = strings.TrimSpace(f.GetHelp() + fmt.Sprintf(" The group sends one job at a time to %s. If workers acknowledge in batches or work in "+
			"parallel, set window=N, where N is the number of jobs that each should hold.",
			human.Count(g.GetSingleJobMembers(), "QoS 2 worker")))
		f.Steps = []*pb.Step{newStep(chooseChange(g), g, "window", "")}
	}
	return f
}

// KindWaitsForNode is the kind of all those findings except KindHeld.
const KindWaitsForNode = "waits_for_node"

// addWaits gives each group its part of this node's waits.
func (m *Monitor) addWaits(groups []*group) {
	if m.cfg.ListWaits == nil {
		return
	}
	list := m.cfg.ListWaits()
	for _, g := range groups {
		g.waits = waitreport.DescribeForGroup(m.cfg.Node, list, g.Key)
	}
}

// judgeWaits returns a finding for each wait of a group.
func judgeWaits(g *pb.Group) (problems, remarks []*pb.GroupFinding) {
	for _, p := range g.GetPartitions() {
		for _, w := range slices.Concat(deriveHeldWait(g, p), p.GetWaits()) {
			f := &pb.GroupFinding{Kind: KindWaitsForNode, IsProblem: w.GetIsProblem(), Text: w.GetText(), Help: w.GetHelp(), Command: w.GetCommand()}
			f.Steps = waitreport.ListSteps(p.GetNode(), w)
			if isHeldWork(w) {
				f.Kind = KindHeld
			}
			if f.GetIsProblem() {
				problems = append(problems, f)
			} else {
				remarks = append(remarks, f)
			}
		}
	}
	return problems, remarks
}

// waitsForNode reports whether a partition has stopped some jobs because of another node.
func waitsForNode(p *pb.GroupPartition) bool {
	return p.GetHeld() > 0 || slices.ContainsFunc(p.GetWaits(), (*pb.Wait).GetIsProblem)
}

// CountHeldBeyondBacklog returns the number of jobs that wait for another node if that exceeds the backlog, and otherwise 0. The backlog lacks the jobs
// of a node that does not answer.
func CountHeldBeyondBacklog(g *pb.Group) (held int64) {
	for _, p := range g.GetPartitions() {
		for _, w := range p.GetWaits() {
			if w.GetIsProblem() && (isHeldWork(w) || w.GetKind() == string(waits.Takeover)) {
				held += w.GetCount()
			}
		}
	}
	if held <= CountBacklog(g) {
		return 0
	}
	return held
}

func isHeldWork(w *pb.Wait) bool { return w.GetKind() == string(waits.HeldWork) }

// deriveHeldWait describes the held jobs of a node that reports no wait for them, because it is still starting.
func deriveHeldWait(g *pb.Group, p *pb.GroupPartition) []*pb.Wait {
	if p.GetHeld() == 0 || slices.ContainsFunc(p.GetWaits(), isHeldWork) {
		return nil
	}
	w := waits.Wait{Kind: waits.HeldWork, Name: p.GetHeldFor(), Obstacle: waits.NodeIsNeeded}
	if p.HeldSeconds != nil {
		w.Until, w.Obstacle = time.Now().Add(time.Duration(p.GetHeldSeconds()*float64(time.Second))), waits.NoObstacle
	}
	w.AddGroup(groupspec.KeyOf(g), p.GetHeld())
	return waitreport.DescribeForGroup(p.GetNode(), waits.List{w}, groupspec.KeyOf(g))
}
