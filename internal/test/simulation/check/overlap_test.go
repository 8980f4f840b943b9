package check

import (
	"slices"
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

// overlapFaults lets two nodes fail that have nothing to do with the messages. Their faults overlap during an interval, which includes
// the recovery.
func (s story) overlapFaults(from, to record.Time) story {
	for i, node := range []string{"n3", "n4"} {
		during := record.Interval{From: from - sec + record.Time(i)*sec, To: to - transit}
		s.Faults = append(s.Faults, record.Fault{Interval: during, Nodes: []string{node}, Effects: []record.Effect{record.Down}})
	}
	s.MayOverlap = true
	return s
}

func TestOverlappingFaultsLeaveLossesRepeatsAndCounts(t *testing.T) {
	for want, spoil := range map[string]func(story){
		"lost ×1":     func(s story) { s.lose("m9") },
		"twice ×1":    func(s story) { s.receive("m9", 101*sec) },
		"counts ×1":   func(s story) { s.dispatch().Groups["g"].Completed = 11 },
		"leftover ×1": func(s story) { s.Findings = []record.Finding{{Kind: record.KindLeftover}} },
		"panic ×1":    func(s story) { s.Findings = []record.Finding{{Kind: record.KindPanic}} },
	} {
		s := newStory().overlapFaults(95*sec, 130*sec)
		spoil(s)
		if got := Run(s.Run); got.Summary() != want || len(got.Excuses) > 0 {
			t.Errorf("findings %q and excuses %v, want %q", got.Summary(), got.Excuses, want)
		}
	}
}

func TestOnlyTheOverlapIsSkipped(t *testing.T) {
	swap := func(s story) { s.overtake() }                         // m8 is published at 90 s, is overtaken at 91 s, and arrives at 93 s
	delay := func(s story) { s.lose("m9").receive("m9", 130*sec) } // it is acknowledged at 100 s
	for name, c := range map[string]struct {
		spoil    func(story)
		overlaps [][2]record.Time // in seconds
		want     string
	}{
		"a swap before":                   {swap, [][2]record.Time{{110, 120}}, "order ×1"},
		"a swap after":                    {swap, [][2]record.Time{{50, 89}}, "order ×1"},
		"a swap between two":              {swap, [][2]record.Time{{50, 89}, {110, 120}}, "order ×1"},
		"a swap before the first arrives": {swap, [][2]record.Time{{92, 120}}, "order ×1"},
		"a swap during":                   {swap, [][2]record.Time{{80, 120}}, ""},
		"a swap during the recovery":      {swap, [][2]record.Time{{50, 90}}, ""},
		"late before":                     {delay, [][2]record.Time{{110, 129}}, "late ×1"},
		"late after":                      {delay, [][2]record.Time{{95, 120}}, "late ×1"},
		"late between two":                {delay, [][2]record.Time{{95, 110}, {120, 129}}, "late ×1"},
		"late before and after":           {delay, [][2]record.Time{{110, 120}}, "late ×1"},
		"late during":                     {delay, [][2]record.Time{{105, 125}}, ""},
		"late during two":                 {delay, [][2]record.Time{{105, 112}, {118, 125}}, ""},
	} {
		s := newStory()
		for _, o := range c.overlaps {
			s.overlapFaults(o[0]*sec, o[1]*sec)
		}
		c.spoil(s)
		if got := Run(s.Run); got.Summary() != c.want || len(got.Excuses) > 0 {
			t.Errorf("%s: findings %q and excuses %v, want %q", name, got.Summary(), got.Excuses, c.want)
		}
	}
}

func TestOverlapPermitsOneCountForEachHiddenOutcome(t *testing.T) {
	for surplus, want := range map[int]string{-2: "counts ×1", -1: "", 1: "", 2: "counts ×1"} {
		s := newStory().dispatch().disturb("n1", record.Cut).overlapFaults(105*sec, 130*sec) // the cut hides the outcome of m9
		s.Groups["g"].Completed += surplus
		if got := Run(s.Run).Summary(); got != want {
			t.Errorf("a surplus of %d has the findings %q, want %q", surplus, got, want)
		}
	}
}

func TestWhenFaultsOverlap(t *testing.T) {
	setClock := func(s story) { s.crashTwice(125 * sec).Faults[0].Effects = []record.Effect{record.ClockStep} }
	for name, c := range map[string]struct {
		write func(story)
		want  []record.Interval
	}{
		"one after the other":         {func(s story) { s.crashTwice(125 * sec) }, nil},
		"the first is in force":       {func(s story) { s.crashTwice(110 * sec) }, []record.Interval{{From: 110 * sec, To: 131 * sec}}},
		"the first lasts longer":      {func(s story) { s.crashTwice(110 * sec).Faults[1].To = 111 * sec }, []record.Interval{{From: 110 * sec, To: 121 * sec}}},
		"the test has waited":         {func(s story) { s.crashTwice(120*sec + ms).MayOverlap = false }, nil},
		"one fault hits two nodes":    {func(s story) { s.crashTwice(100*sec + ms) }, nil},
		"a clock was set long before": {setClock, []record.Interval{{From: 125 * sec, To: 131 * sec}}},
		"a copy is not current yet": {
			func(s story) { s.crashTwice(125*sec).lackCopy("n3", 119*sec).Outages[0].To = 140 * sec },
			[]record.Interval{{From: 125 * sec, To: 141 * sec}},
		},
		"four at once": {
			func(s story) { s.overlapFaults(10*sec, 20*sec).overlapFaults(15*sec, 30*sec) },
			[]record.Interval{{From: 10 * sec, To: 30 * sec}},
		},
		"two and two": {
			func(s story) { s.overlapFaults(10*sec, 20*sec).overlapFaults(25*sec, 30*sec) },
			[]record.Interval{{From: 10 * sec, To: 20 * sec}, {From: 25 * sec, To: 30 * sec}},
		},
	} {
		s := newStory()
		c.write(s)
		if got := listOverlaps(s.Run); !slices.Equal(got, c.want) {
			t.Errorf("%s: the overlaps are %v, want %v", name, got, c.want)
		}
	}
}
