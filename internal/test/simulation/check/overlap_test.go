package check

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// crashTwice lets two nodes fail that have nothing to do with the messages. The first is down from 100 s to 120 s, and the second from
// some time until 130 s.
func (s story) crashTwice(second record.Time) story {
	s.disturb("n3", record.Down).disturb("n4", record.Down).MayOverlap = true
	s.Faults[1].Interval = record.Interval{From: second, To: 130 * sec}
	return s
}

func TestOverlappingFaultsLeaveLossesRepeatsAndStuckWork(t *testing.T) {
	for name, c := range map[string]struct {
		spoil               func(story)
		inTurn, overlapping string
	}{
		"a loss":              {func(s story) { s.lose("m9") }, "lost ×1", "lost ×1"},
		"a repeat":            {func(s story) { s.receive("m9", 101*sec) }, "twice ×1", "twice ×1"},
		"a leftover":          {func(s story) { s.Findings = []record.Finding{{Kind: record.KindLeftover}} }, "leftover ×1", "leftover ×1"},
		"a panic":             {func(s story) { s.Findings = []record.Finding{{Kind: record.KindPanic}} }, "panic ×1", "panic ×1"},
		"a swap":              {func(s story) { s.overtake() }, "order ×1", ""},
		"a wrong count":       {func(s story) { s.dispatch().Groups["g"].Completed = 11 }, "counts ×1", ""},
		"late during a fault": {func(s story) { s.lose("m9").receive("m9", 135*sec) }, "late ×1", ""},
		"late after the last": {func(s story) { s.lose("m9").receive("m9", 145*sec) }, "late ×1", "stuck ×1"},
	} {
		for second, want := range map[record.Time]string{125 * sec: c.inTurn, 110 * sec: c.overlapping} {
			s := newStory().crashTwice(second)
			c.spoil(s)
			if got := Run(s.Run); got.Summary() != want || len(got.Excuses) > 0 {
				t.Errorf("%s, second fault at %v: findings %q and excuses %v, want %q", name, second, got.Summary(), got.Excuses, want)
			}
		}
	}
}

func TestWhichFaultsOverlap(t *testing.T) {
	for name, c := range map[string]struct {
		write func(story)
		want  bool
	}{
		"one after the other":         {func(s story) { s.crashTwice(125 * sec) }, false},
		"the first is in force":       {func(s story) { s.crashTwice(110 * sec) }, true},
		"a copy is not current yet":   {func(s story) { s.crashTwice(125*sec).lackCopy("n3", 119*sec).Outages[0].To = 126 * sec }, true},
		"the test has waited":         {func(s story) { s.crashTwice(120*sec + ms).MayOverlap = false }, false},
		"one fault hits two nodes":    {func(s story) { s.crashTwice(100*sec + ms) }, false},
		"a clock was set long before": {func(s story) { s.crashTwice(125 * sec).Faults[0].Effects = []record.Effect{record.ClockStep} }, true},
	} {
		s := newStory()
		c.write(s)
		if got := newChecker(s.Run).hasOverlap; got != c.want {
			t.Errorf("%s: overlap is %t", name, got)
		}
	}
}
