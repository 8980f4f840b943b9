package groupstats

import (
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// The kinds of the only finding that a history has.
const (
	// KindHistory: the history has all messages that it should have.
	KindHistory = "history"
	// KindHistoryShort: it has dropped messages before their time.
	KindHistoryShort = "history_short"
)

// IsHistory reports whether a group only keeps its messages.
func IsHistory(g *pb.Group) bool { return g.GetSettings().GetHistory() != nil }

// MeasureReach returns the seconds for which a history has all messages, or the age of its oldest one if that is less.
func MeasureReach(g *pb.Group) float64 {
	if gap := g.GetHistoryGap(); gap != nil {
		return min(gap.GetAgeSeconds(), g.GetOldestSeconds())
	}
	return g.GetOldestSeconds()
}

func formatWantedReach(g *pb.Group) string {
	return FormatSeconds(g.GetSettings().GetHistory().AsDuration().Seconds())
}

func (m *Monitor) describeHistory(out *pb.Group, gap groupinfo.Gap, now time.Time) {
	out.GetPartitions()[0].FullInSeconds = nil // its limits only shorten it
	if !gap.Accepted.IsZero() {
		out.HistoryGap = &pb.HistoryGap{AgeSeconds: secondsSince(gap.Accepted, now), Cause: string(gap.Cause), Node: m.cfg.Node}
	}
}

// findLatestGap ignores a gap that is nil.
func findLatestGap(a, b *pb.HistoryGap) *pb.HistoryGap {
	if a == nil || b != nil && b.GetAgeSeconds() < a.GetAgeSeconds() {
		return b
	}
	return a
}

// explainGap returns the cause of a gap, and the way to prevent further ones.
func explainGap(gap *pb.HistoryGap) (cause, advice string) {
	switch groupinfo.GapCause(gap.GetCause()) {
	case groupinfo.GapLimit:
		return "it has reached its limit on " + gap.GetNode(), "Raise max-messages or max-bytes."
	case groupinfo.GapDisk:
		return gap.GetNode() + " or its second copy has had too little disk space", "Add disk space, or reduce the other backlogs."
	default:
		return "a message store has not accepted messages for some time", "The log of " + gap.GetNode() + " has the reason."
	}
}

func judgeHistory(g *pb.Group) *pb.GroupFinding {
	messages := human.Count(g.GetWaiting(), "message")
	switch gap := g.GetHistoryGap(); {
	case g.GetRetired():
		return &pb.GroupFinding{Kind: KindRetired, Text: "The history collects nothing any more. It has " + messages + ", and ends when all have expired."}
	case gap != nil:
		cause, advice := explainGap(gap)
		return &pb.GroupFinding{
			Kind: KindHistoryShort, IsProblem: true,
			Text:  fmt.Sprintf("The history reaches back only %s instead of %s, because %s.", FormatSeconds(MeasureReach(g)), formatWantedReach(g), cause),
			Help:  advice + " The history then grows back with new messages. If a shorter time is enough, set that.",
			Steps: []*pb.Step{newStep(remedy.SetGroup, g, "history", "")},
		}
	case g.GetWaiting() == 0:
		return &pb.GroupFinding{Kind: KindHistory, Text: "The history is empty, and keeps new messages for " + formatWantedReach(g) + "."}
	}
	return &pb.GroupFinding{
		Kind: KindHistory,
		Text: fmt.Sprintf("The history has %s and reaches back %s. It keeps each message for %s.", messages, FormatSeconds(MeasureReach(g)), formatWantedReach(g)),
	}
}

func summarizeHistory(g *pb.Group) string {
	switch {
	case g.GetRetired():
		return "retired history"
	case g.GetHistoryGap() != nil:
		return "history, only " + FormatSeconds(MeasureReach(g)) + " of " + formatWantedReach(g)
	}
	return "history, " + FormatSeconds(MeasureReach(g)) + " of " + formatWantedReach(g)
}

// WarnOfReach returns a warning if a history may lack messages from a time on. since is zero for all of its messages. start is the
// time at which it began to collect them, or zero if that is unknown.
func WarnOfReach(g *pb.Group, since, start time.Time) []string {
	// A request for the whole time of a history begins a little before it, and scripts note the time in whole seconds.
	const keepTolerance, startTolerance = 10 * time.Second, time.Second
	wanted := time.Since(since)
	if gap := g.GetHistoryGap(); gap != nil && wanted.Seconds() >= gap.GetAgeSeconds() {
		cause, _ := explainGap(gap)
		return []string{"the history is complete only for the last " + FormatSeconds(gap.GetAgeSeconds()) + ", because " + cause}
	}
	// A restore, or a change of the topic, brings messages from before the start.
	reach := max(time.Since(start).Seconds(), g.GetOldestSeconds())
	switch {
	case since.IsZero():
		return nil
	case (wanted - startTolerance).Seconds() > reach:
		return []string{"the history reaches back only " + FormatSeconds(reach)}
	case wanted-keepTolerance > g.GetSettings().GetHistory().AsDuration():
		return []string{"the history keeps its messages only for " + formatWantedReach(g)}
	}
	return nil
}
