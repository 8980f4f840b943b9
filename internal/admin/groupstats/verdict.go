package groupstats

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/admin/waitreport"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

const (
	// noiseShare is the share of the incoming rate up to which a change of the backlog is not a trend.
	noiseShare = 0.03
	// burstSeconds is the age of the oldest job up to which a growing backlog may be a burst, and is not a problem.
	burstSeconds = 5
)

// The kinds of findings that other packages treat specially.
const (
	// KindFull: a partition has reached its limit.
	KindFull = "full"
	// KindStalled: a member holds jobs and acknowledges none.
	KindStalled = "stalled"
	// KindFailing: all jobs of a worker fail.
	KindFailing = "failing"
	// KindJobsFailing: every attempt in the group fails.
	KindJobsFailing = "jobs_failing"
	// KindDeadLetters: the group has dead letters.
	KindDeadLetters = "dead_letters"
	// KindHeld: a node holds jobs back until another node answers.
	KindHeld = "held"
	// KindDeadLettersFull: the dead letters have reached their limit, which stops the group.
	KindDeadLettersFull = "dead_letters_full"
	// KindRetired: the group was pruned, or has got another topic.
	KindRetired = "retired"
	// KindQoS0: a member has subscribed with QoS 0.
	KindQoS0 = "qos0"
	// KindUnconfirmed: jobs may not have been done.
	KindUnconfirmed = "unconfirmed"
)

func hasTrend(g *pb.Group) bool {
	return g.GetWaiting() > 0 && math.Abs(g.GetGrowthRate()) > noiseShare*g.GetInRate()
}

func isGrowing(g *pb.Group) bool {
	return hasTrend(g) && g.GetGrowthRate() > 0 && g.GetInRate() > g.GetOutRate()
}

// isBeingRemoved reports whether the backlog shrinks because its jobs are purged, moved or cancelled, or because they expire.
func isBeingRemoved(g *pb.Group) bool {
	hasRemoved := g.GetDropped()+g.GetMoved()+g.GetCancelled() > 0
	return hasRemoved && hasTrend(g) && -g.GetGrowthRate() > g.GetOutRate()
}

// isServed reports whether jobs can leave the group. If not, another finding names the cause.
func isServed(g *pb.Group) bool { return g.GetOnlineMembers() > 0 && !g.GetSettings().GetPaused() }

// countWorking returns the number of online members that are not stalled.
func countWorking(g *pb.Group) int64 {
	working := g.GetOnlineMembers()
	for _, m := range g.GetStalledMembers() {
		if m.GetIsOnline() {
			working--
		}
	}
	return working
}

// isKeepingUp reports whether the members that work complete the jobs as they arrive.
func isKeepingUp(g *pb.Group) bool {
	isMoving := g.GetOutRate() > 0 || g.GetWaiting() == 0
	return countWorking(g) > 0 && isMoving && !isGrowing(g)
}

// addForecast sets the times until the group is empty and full.
func addForecast(g *pb.Group) {
	if isServed(g) && hasTrend(g) && g.GetGrowthRate() < 0 && g.GetOutRate() > g.GetInRate() { // the growth alone would include a purge
		g.EmptyInSeconds = new(math.Ceil(float64(g.GetWaiting()) / (g.GetOutRate() - g.GetInRate())))
	}
	for _, p := range g.GetPartitions() {
		if isGrowing(g) || p.GetFullInSeconds() == 0 {
			g.FullInSeconds = earlier(g.FullInSeconds, p.FullInSeconds)
		}
	}
}

// judgeGroup returns the verdict, which has at least one finding.
func judgeGroup(g *pb.Group, isPartial bool) []*pb.GroupFinding {
	if IsHistory(g) {
		return []*pb.GroupFinding{judgeHistory(g)}
	}
	findings := []*pb.GroupFinding{judgeRetirement(g), judgePause(g), judgeSink(g), judgeFailing(g), cmp.Or(judgeAttempts(g), judgeSinkAttempts(g))}
	waiting, remarks := judgeWaits(g) // the first finding names the state, so the remarks follow the trend
	findings = append(findings, waiting...)
	findings = append(findings, judgeDeadLetterLimit(g), judgeMembers(g, isPartial), judgeLimit(g))
	for _, m := range g.GetStalledMembers() {
		if isKeepingUp(g) {
			remarks = append(remarks, judgeStalled(g, m))
		} else {
			findings = append(findings, judgeStalled(g, m))
		}
	}
	findings = append(findings, judgePublishing(g), judgeLookAhead(g), cmp.Or(judgeSinkUpkeep(g), judgeSinkSpeed(g)))
	for _, f := range []*pb.GroupFinding{judgeQoS0(g), judgeUnconfirmed(g)} {
		if f.GetIsProblem() {
			findings = append(findings, f)
		} else {
			remarks = append(remarks, f)
		}
	}
	findings = append(append(findings, judgeTrend(g, isPartial), judgeRetries(g)), remarks...)
	findings = append(findings, judgeDeadLetters(g), judgeSinkOrder(g), judgeWindow(g))
	return slices.DeleteFunc(findings, func(f *pb.GroupFinding) bool { return f == nil })
}

// IsNoteworthy reports whether a finding is about work that may be undone, late or out of order, so that doctor mentions it even if it is not a problem.
func IsNoteworthy(g *pb.Group, f *pb.GroupFinding) bool {
	if f.GetKind() == KindUnconfirmed { // the count never falls, but an operator can deal with the dead letters
		return g.GetDeadLetters() > 0 || !groupspec.BuriesUnconfirmed(g.GetSettings())
	}
	return slices.Contains([]string{KindDeadLetters, KindFailing, KindSinkSlow, KindSinkUnordered}, f.GetKind())
}

func judgeMembers(g *pb.Group, isPartial bool) *pb.GroupFinding {
	if g.GetOnlineMembers() > 0 || g.GetRetired() {
		return nil
	}
	if isSink(g) {
		return judgeSinkMembers(g)
	}
	where := ""
	if isPartial {
		where = " to the nodes that answered"
	}
	f := &pb.GroupFinding{
		Kind: "no_members", IsProblem: CountBacklog(g) > 0 && !g.GetSettings().GetPaused(),
		Text: fmt.Sprintf("No member is connected%s, with %s waiting.", where, human.Count(CountBacklog(g), "job")),
		Help: fmt.Sprintf("Start a worker that subscribes to %.200q.", groupspec.KeyOf(g).Subscription()),
	}
	if !g.GetDeclared() && g.GetMembers() == 0 && !isPartial { // as after the loss of the metadata
		f.Text += " The group is not declared, so it does not keep new messages."
		f.Help = "If it was a sink or a declared group, add it again. " + strings.Replace(f.GetHelp(), "Start", "Otherwise start", 1)
		f.Steps = []*pb.Step{newStep(remedy.AddGroup, g), newStep(remedy.AddSink, g, "type", "", "url", "")}
	}
	return f
}

func judgeLimit(g *pb.Group) *pb.GroupFinding {
	nodes := listNodes(g, func(p *pb.GroupPartition) bool { return p.FullInSeconds != nil && p.GetFullInSeconds() == 0 })
	if nodes == nil {
		return nil
	}
	effect := map[groupinfo.Overflow]string{
		groupinfo.Refuse: ", so publishers are slowed down or refused", groupinfo.DropNew: ", so new jobs are dropped",
		groupinfo.DropOld: ", so the oldest jobs are dropped",
	}[groupinfo.Overflow(g.GetSettings().GetOverflow())]
	f := &pb.GroupFinding{
		Kind: KindFull, IsProblem: true, Text: "The group is at its limit on " + strings.Join(nodes, ", ") + effect + ".", Help: "Add workers, or raise the limit.",
	}
	if isSink(g) {
		f.Help = "Raise the limit. " + sinkAdvice
	}
	return addCapacityAdvice(f, g)
}

// judgeTrend returns nil if another finding explains why the jobs wait.
func judgeTrend(g *pb.Group, isPartial bool) *pb.GroupFinding {
	where := ""
	if isPartial {
		where = " on the nodes that answered"
	}
	switch {
	case isGrowing(g):
		text := "The backlog grows by " + formatRate(min(g.GetGrowthRate(), g.GetInRate()-g.GetOutRate())) // the growth alone would include a takeover
		if g.GetFullInSeconds() > 0 {
			text += ", and reaches its limit in " + FormatSeconds(g.GetFullInSeconds())
		}
		return addCapacityAdvice(&pb.GroupFinding{
			Kind: "growing", IsProblem: isServed(g) && g.GetOldestSeconds() >= burstSeconds,
			Text: text + ".", Help: adviseWorkers(g),
		}, g)
	case g.EmptyInSeconds != nil:
		return &pb.GroupFinding{Kind: "shrinking", Text: fmt.Sprintf("The backlog shrinks by %s, and will be empty in %s.",
			formatRate(g.GetOutRate()-g.GetInRate()), FormatSeconds(g.GetEmptyInSeconds()))}
	case isBeingRemoved(g):
		return &pb.GroupFinding{Kind: "shrinking", Text: "The backlog shrinks by " + formatRate(-g.GetGrowthRate()) + ", but not because workers complete them."}
	case g.GetWaiting() > 0 && isBlocked(g) && g.GetOutRate() == 0, g.GetWaiting() > 0 && g.GetWaiting() <= countHeld(g):
		return nil
	case isTargetAtFault(g) && g.GetOutRate() == 0:
		return nil
	case g.GetWaiting() > 0:
		return &pb.GroupFinding{Kind: "steady", Text: fmt.Sprintf("The backlog is steady at %s, and the oldest has waited for %s.",
			human.Count(g.GetWaiting(), "job"), FormatSeconds(g.GetOldestSeconds()))}
	case CountHeldBeyondBacklog(g) > 0:
		return nil
	case g.GetOutRate() > 0 || g.GetInFlight() > 0:
		return &pb.GroupFinding{Kind: "steady", Text: "No job is waiting" + where + ", and the workers complete " + formatRate(g.GetOutRate()) + "."}
	case g.GetRetrying() > 0:
		return nil
	}
	return &pb.GroupFinding{Kind: "idle", Text: "The group is idle" + where + "."}
}

// adviseWorkers estimates how many workers are missing. While jobs wait, each member works at its full speed.
func adviseWorkers(g *pb.Group) string {
	working := countWorking(g)
	if working <= 0 || g.GetOutRate() == 0 || g.GetSettings().GetPaused() || isBlocked(g) {
		return ""
	}
	if isSink(g) {
		return adviseOnSinkRate(g)
	}
	const tolerance = 0.2 // of a worker, because the rates are not exact
	missing := math.Ceil((g.GetInRate()-g.GetOutRate())/(g.GetOutRate()/float64(working)) - tolerance)
	return "To keep up, the group needs about " + human.Count(max(int64(missing), 1), "more worker") + " of this speed."
}

// DescribeLastMember returns the warning for a command that ends the last subscription of a group.
func DescribeLastMember(jobs uint64) string {
	return "an undeclared group ends with its last member, which turns " + human.Count(jobs, "job") +
		` into dead letters; a group from "group add" keeps its jobs`
}

func formatRate(v float64) string {
	if v < 10 {
		return fmt.Sprintf("%.1f jobs a second", v)
	}
	return fmt.Sprintf("%.0f jobs a second", v)
}

// FormatSeconds returns an approximate duration, such as "70 s" or "3 h".
func FormatSeconds(s float64) string { return waitreport.FormatSeconds(s) }

// Summarize returns the state of a group in a few words, such as "stalled, full in 3 min" or "steady, 1 hung member".
func Summarize(g *pb.Group) string {
	if len(g.GetVerdict()) == 0 {
		return ""
	}
	if IsHistory(g) {
		return summarizeHistory(g)
	}
	if hung := len(g.GetStalledMembers()); hung > 0 && isKeepingUp(g) {
		return describeState(g) + ", " + human.Count(hung, "hung member")
	}
	return describeState(g)
}

func describeState(g *pb.Group) string {
	labels := strings.NewReplacer("no_members", "no members online", KindQoS0, "QoS 0 member", "publishing", "next stage full", "_", " ")
	kind := labels.Replace(g.GetVerdict()[0].GetKind())
	var forecast string
	switch {
	case g.GetFullInSeconds() > 0:
		forecast = "full in " + FormatSeconds(g.GetFullInSeconds())
	case g.FullInSeconds != nil:
		forecast = KindFull
	case g.EmptyInSeconds != nil:
		forecast = "empty in " + FormatSeconds(g.GetEmptyInSeconds())
	default:
		return kind
	}
	if kind == "growing" || kind == "shrinking" || kind == KindFull {
		return forecast
	}
	return kind + ", " + forecast
}

// pauseSeconds is the time for which the backlog of a paused group may grow before that is a problem. The alert GroupStaysPaused has it too.
const pauseSeconds = 15 * 60

// pause describes the backlog of a paused group on this node. It is zero for another group.
type pause struct {
	// growth is the number of jobs that have arrived during the pause and are still there.
	growth int64
	// growsSince is zero while growth is 0.
	growsSince time.Time
}

// followPause continues the pause of the last sample. The jobs in the first sample after the start were loaded from disk, and those of a
// takeover were not accepted here, so neither are growth. The caller has locked m.mu.
func (m *Monitor) followPause(g *group, now time.Time) pause {
	if g.declaration == nil || !g.declaration.Paused || m.samples == 0 {
		return pause{}
	}
	last := m.findLastSample(g)
	change := min(g.countBacklog()-last.backlog, int64(increase(last.Accepted, g.Own.Accepted)))
	p := pause{growth: last.pause.growth + change, growsSince: last.pause.growsSince}
	if p.growth <= 0 {
		return pause{}
	}
	if p.growsSince.IsZero() {
		p.growsSince = now
	}
	return p
}

func judgePause(g *pb.Group) *pb.GroupFinding {
	if !g.GetSettings().GetPaused() {
		return nil
	}
	f := &pb.GroupFinding{Kind: "paused", Text: "The group is paused.", Help: "It accepts jobs, but sends none until you resume it."}
	if g.GetPausedGrowthSeconds() >= pauseSeconds {
		f.IsProblem = true
		f.Text = fmt.Sprintf("The group is still paused, and its backlog has grown by %s in the last %s.",
			human.Count(g.GetPausedGrowth(), "job"), FormatSeconds(g.GetPausedGrowthSeconds()))
	}
	return recommend(f, newStep(remedy.ResumeGroup, g))
}

// IsFinished reports whether a group is retired and has nothing left. g must be a result of Sum.
func IsFinished(g *pb.Group) bool {
	return g.GetRetired() && g.GetUnfinished()+g.GetDeadLetters()+g.GetMembers() == 0
}

func judgeRetirement(g *pb.Group) *pb.GroupFinding {
	if !g.GetRetired() {
		return nil
	}
	cause := "The group was pruned"
	if g.GetNewTopic() != "" {
		cause = fmt.Sprintf("The group now has the topic %.200q", g.GetNewTopic())
	}
	f := &pb.GroupFinding{Kind: KindRetired, IsProblem: true}
	switch {
	case CountBacklog(g) > 0:
		f.Text = cause + ", and has left a backlog of " + human.Count(CountBacklog(g), "job") + "."
		f.Help = "Give the jobs to another group, or delete them."
		f.Steps = []*pb.Step{newStep(remedy.MoveJobs, g, "to", ""), newStep(remedy.PurgeGroup, g)}
	case g.GetDeadLetters() > 0:
		f.Text = cause + ", and has left " + human.Count(g.GetDeadLetters(), "dead letter") + "."
		f.Help = "Delete them, or replay them, so that they can move to another group. " + outcomeAdvice
		return recommendReplay(f, g, remedy.DeleteDeadLetters)
	case g.GetMembers() > 0 && g.GetNewTopic() != "":
		successor := groupinfo.Key{Name: g.GetName(), Filter: g.GetNewTopic()}
		f.Text = cause + ", but the former topic still has " + human.Count(g.GetMembers(), "member") + "."
		f.Help = fmt.Sprintf("Make the workers subscribe to %.200q, and end their former subscriptions.", successor.Subscription())
	default:
		f.Text, f.IsProblem = cause+", and ends when it has no jobs and no members.", false
	}
	return f
}
