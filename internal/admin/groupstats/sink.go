package groupstats

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// The kinds of findings about sinks.
const (
	// KindSinkUnavailable: the target takes no jobs from at least one node.
	KindSinkUnavailable = "sink_unavailable"
	// KindSinkSlow: jobs wait because of a quota, a limit or a slow line, or the target is too slow to delete the sink's old records.
	KindSinkSlow = "sink_slow"
	// KindSinkUnordered: the sink has the policy prefer_local, and so does not keep the order of a topic.
	KindSinkUnordered = "sink_unordered"
)

// States of a sink in the whole cluster, which no runner reports itself.
const (
	sinkDegraded = "degraded" // the target is unavailable on only some nodes
	sinkStopped  = "stopped"  // the dead letters of a node have reached their limit
	sinkFailing  = "failing"  // see measureFailing
)

// minFailingSeconds lets a few retries pass before a sink is shown as failing.
const minFailingSeconds = 10

// describeSink adds the state of the group's sink on this node to its figures.
func (m *Monitor) describeSink(out *pb.Group, d *groupinfo.Declaration, now time.Time) {
	r := m.cfg.ReportSink(d.Key)
	out.SinkType = d.Sink.Type
	out.SinkRunners = []*pb.SinkRunner{{
		Node: m.cfg.Node, State: string(r.State), StateSeconds: secondsSince(r.Since, now), Error: r.Error, ErrorSeconds: secondsSince(r.ErrorAt, now),
		FailingSeconds: secondsSince(r.FailingSince, now), Slowdown: r.Slowdown, UpkeepError: r.UpkeepError,
	}}
	if !r.SuccessAt.IsZero() {
		out.SinkRunners[0].SuccessSeconds = new(secondsSince(r.SuccessAt, now))
	}
}

func isSink(g *pb.Group) bool { return g.GetSinkType() != "" }

func listRunners(g *pb.Group, state groupinfo.SinkState) []*pb.SinkRunner {
	return slices.DeleteFunc(slices.Clone(g.GetSinkRunners()), func(r *pb.SinkRunner) bool { return r.GetState() != string(state) })
}

// SummarizeSink returns the state of a sink in the whole cluster, and the cause of its outage or slowdown, or else its last error.
func SummarizeSink(g *pb.Group) (state, lastError string) {
	down, isRunning := listRunners(g, groupinfo.SinkUnavailable), len(listRunners(g, groupinfo.SinkRunning)) > 0
	lastError = cmp.Or(findLastFailed(down).GetError(), findSlowed(g).GetSlowdown(), describePastError(findLastFailed(g.GetSinkRunners())))
	switch full := judgeDeadLetterLimit(g); {
	case g.GetSettings().GetPaused():
		return string(groupinfo.SinkPaused), lastError
	case len(down) > 0 && isRunning:
		return sinkDegraded, lastError
	case len(down) > 0:
		return string(groupinfo.SinkUnavailable), lastError
	case full != nil:
		return sinkStopped, strings.TrimSuffix(full.GetText(), ".")
	case isRunning && measureFailing(g) >= minFailingSeconds:
		return sinkFailing, lastError
	case isRunning:
		return string(groupinfo.SinkRunning), lastError
	}
	return string(groupinfo.SinkStarting), lastError
}

// measureFailing returns the seconds for which the attempts of all nodes have failed, or 0 if no job is left. Each node may have
// seen too few messages to blame the target.
func measureFailing(g *pb.Group) (seconds float64) {
	if CountBacklog(g)+g.GetInFlight() == 0 {
		return 0
	}
	var sinceSuccess *float64
	for _, r := range g.GetSinkRunners() {
		seconds, sinceSuccess = max(seconds, r.GetFailingSeconds()), earlier(sinceSuccess, r.SuccessSeconds)
	}
	return *earlier(&seconds, sinceSuccess)
}

// judgeSinkAttempts finds no problem, because a single bad message in a quiet sink looks the same.
func judgeSinkAttempts(g *pb.Group) *pb.GroupFinding {
	state, lastError := SummarizeSink(g)
	if state != sinkFailing {
		return nil
	}
	return recommend(&pb.GroupFinding{
		Kind: KindFailing,
		Text: fmt.Sprintf("All attempts of the sink have failed for %s: %s.", FormatSeconds(measureFailing(g)), lastError),
		Help: "The jobs use up their attempts, and then become dead letters. Check the target and the messages.",
	}, newStep(remedy.TestSink, g))
}

// findLastFailed returns the runner with the latest error, or nil.
func findLastFailed(runners []*pb.SinkRunner) *pb.SinkRunner {
	var last *pb.SinkRunner
	for _, r := range runners {
		if r.GetError() != "" && (last == nil || r.GetErrorSeconds() < last.GetErrorSeconds()) {
			last = r
		}
	}
	return last
}

// describePastError adds the age, without which a sink that has recovered would seem to be failing still.
func describePastError(r *pb.SinkRunner) string {
	if r == nil {
		return ""
	}
	return fmt.Sprintf("%s (%s ago)", r.GetError(), FormatSeconds(r.GetErrorSeconds()))
}

func judgeSink(g *pb.Group) *pb.GroupFinding {
	down := listRunners(g, groupinfo.SinkUnavailable)
	if len(down) == 0 || g.GetSettings().GetPaused() {
		return nil
	}
	var nodes []string
	var seconds float64
	for _, r := range down {
		nodes, seconds = append(nodes, r.GetNode()), max(seconds, r.GetStateSeconds())
	}
	return recommend(&pb.GroupFinding{
		Kind: KindSinkUnavailable, IsProblem: true,
		Text: fmt.Sprintf("The target of the sink has been unavailable on %s for %s: %s.",
			strings.Join(nodes, ", "), FormatSeconds(seconds), strings.TrimSuffix(findLastFailed(down).GetError(), ".")),
		Help: "The jobs wait and use up no attempts. Repair the target, or correct the sink. It then continues by itself.",
	}, newStep(remedy.TestSink, g), newStep(remedy.SetSink, g, "url", ""))
}

// findSlowed returns a runner that reports a slowdown, or nil if none does or no job is left.
func findSlowed(g *pb.Group) *pb.SinkRunner {
	for _, r := range listRunners(g, groupinfo.SinkRunning) {
		if r.GetSlowdown() != "" && g.GetWaiting()+g.GetInFlight() > 0 {
			return r
		}
	}
	return nil
}

// judgeSinkSpeed finds a problem unless the sink is catching up.
func judgeSinkSpeed(g *pb.Group) *pb.GroupFinding {
	r := findSlowed(g)
	if r == nil {
		return nil
	}
	return &pb.GroupFinding{
		Kind: KindSinkSlow, IsProblem: g.EmptyInSeconds == nil && g.GetOldestSeconds() >= burstSeconds,
		Text: fmt.Sprintf("The sink is behind by %s. On %s, %s.", human.Count(g.GetWaiting()+g.GetInFlight(), "job"), r.GetNode(), r.GetSlowdown()),
		Help: "The jobs wait and use up no attempts. Give the sink a higher limit or a faster line, or send it fewer messages.",
	}
}

func judgeSinkUpkeep(g *pb.Group) *pb.GroupFinding {
	for _, r := range g.GetSinkRunners() {
		if r.GetUpkeepError() != "" {
			return &pb.GroupFinding{
				Kind: KindSinkSlow, IsProblem: true, Text: fmt.Sprintf("On %s, %s.", r.GetNode(), r.GetUpkeepError()),
				Help: "No job is affected, and the sink tries again with fewer records. If this stays, check the table's index on (sink, stored_at), " +
					"and the statement_timeout of the database user.",
			}
		}
	}
	return nil
}

// judgeSinkOrder leaves out the policy random, with which an operator can say that the order does not matter.
func judgeSinkOrder(g *pb.Group) *pb.GroupFinding {
	if !isSink(g) || g.GetSettings().GetPolicy() != "prefer_local" {
		return nil
	}
	return recommend(&pb.GroupFinding{
		Kind: KindSinkUnordered, Text: "The sink may deliver the messages of a topic out of order, so its target can end with an old value.",
		Help: "The policy by_topic keeps the order. If the order does not matter, the policy random ends this note.",
	}, newStep(remedy.SetSink, g, "policy", "by_topic"))
}

// adviseOnSinkRate replaces the advice to add workers.
func adviseOnSinkRate(g *pb.Group) string {
	if g.GetSettings().GetPolicy() == "by_topic" {
		return sinkAdvice + " Each topic has one write at a time, so a few busy topics may need policy=random, which keeps no order."
	}
	return sinkAdvice
}

// judgeSinkMembers is judgeMembers for a sink. During an outage the members leave the group on purpose.
func judgeSinkMembers(g *pb.Group) *pb.GroupFinding {
	state, lastError := SummarizeSink(g)
	if state != string(groupinfo.SinkStarting) {
		return nil
	}
	f := &pb.GroupFinding{
		Kind: "no_members", IsProblem: CountBacklog(g) > 0, Steps: []*pb.Step{remedy.RunDoctor.With()},
		Help: "A sink runs on each node that accepts clients. Find out why no node does.",
		Text: "The sink does not run on any node yet, with " + human.Count(CountBacklog(g), "job") + " waiting.",
	}
	if lastError != "" {
		f.Text += " The last error was: " + lastError + "."
	}
	return f
}

const sinkAdvice = "If the target can take more, raise parallel or batch."
