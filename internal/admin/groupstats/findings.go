package groupstats

import (
	"fmt"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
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
