package check

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// startAlone lets n1 lose its power at 100 s, and n2 at 105 s. n1 starts at 106 s, and n2 at 119 s.
func (s story) startAlone() story {
	s.cutPower(105 * sec).Faults[0].Interval = record.Interval{From: 100*sec + ms, To: 107 * sec}
	s.Starts = []record.Moment{{At: 106 * sec, Node: "n1"}, {At: 119 * sec, Node: "n2"}}
	return s
}

// keepPublish lets n2 deliver the resent m9, and n1 deliver it again from its last write.
func (s story) keepPublish() story {
	s.lose("m9").resend().startAlone().enqueue("m9", "n1", 108*sec).receive("m9", 108*sec)
	s.sub.Receipts[10].Node = "n1"
	return s
}

// keepEnd lets n1 count m9 in its last write, and n2 count it again.
func (s story) keepEnd() story {
	s.dispatch().startAlone().Groups["g"].Completed = 11
	s.sub.Durable = true
	s.Ends = []record.Entry{{At: 100 * sec, Node: "n1", Client: "sub", Payload: "m9"}, {At: 102 * sec, Node: "n2", Client: "sub", Payload: "m9"}}
	return s
}

// keepRetry lets both nodes store the request for a retry of m9, which is then done twice.
func (s story) keepRetry() story {
	s.keepEnd().sub.Receipts[9].HasFailed = true
	s.Returns, s.Ends = s.Ends, nil
	s.enqueue("m9", "n2", 103*sec).receive("m9", 103*sec)
	s.enqueue("m9", "n1", 121*sec).receive("m9", 121*sec)
	return s
}

// wipe lets the disk of n1 fail as it stores m9. The publisher sends m9 again when the metadata has been deleted.
func (s story) wipe() story {
	s.disturb("n1", record.Down, record.Removed, record.MetadataLost, record.Wiped).Faults[0].From = 110 * sec
	s.Outages = []record.Outage{{Interval: record.Interval{From: 100 * sec, To: 110 * sec}, Lack: record.NoDisk, Node: "n1"}}
	m := s.pub.Messages[9]
	m.Attempts, m.Acknowledged = append(m.Attempts, record.Attempt{At: 125 * sec, Node: "n1"}), 125*sec+ms
	s.enqueue("m9", "n2", 125*sec).receive("m9", 125*sec+ms)
	return s
}

func TestKnownDefectsAreNamedAndNotExcused(t *testing.T) {
	for name, c := range map[string]struct {
		write func(story)
		want  []string
	}{
		"a PUBLISH in a kept write": {func(s story) { s.keepPublish() }, []string{"kept-write twice"}},
		"an end in a kept write":    {func(s story) { s.keepEnd() }, []string{"kept-write counts"}},
		"a retry in a kept write":   {func(s story) { s.keepRetry() }, []string{"kept-write twice", "kept-write counts"}},
		"twice/power-cut would apply too": {
			func(s story) { s.keepPublish().Faults[1].From = 101*sec + 500*ms }, []string{"kept-write twice"},
		},
		"the repeat is the last value": {
			func(s story) {
				s.keepPublish().pub.Messages[8].Attempts[0].At = 102 * sec
				s.pub.Messages[8], s.pub.Messages[9] = s.pub.Messages[9], s.pub.Messages[8]
				s.pub.Messages[9].Acknowledged = 102 * sec
				s.lose("m8").receive("m8", 103*sec)
			},
			[]string{"kept-write twice", "kept-write last-value"},
		},
		"a PUBLISH after a wipe": {func(s story) { s.wipe() }, []string{"wiped-metadata twice"}},
	} {
		s := newStory()
		c.write(s)
		result := Run(s.Run)
		var got []string
		for _, o := range result.Defects {
			got = append(got, string(o.Defect)+" "+string(o.Kind))
		}
		if !cmp.Equal(got, c.want) || len(result.Findings)+len(result.Excuses) > 0 {
			t.Errorf("%s: defects %q, findings %q and excuses %v, want only %q", name, got, result.Summary(), result.Excuses, c.want)
		}
	}
}

func TestSimilarHistoriesAreNoKnownDefects(t *testing.T) {
	for name, c := range map[string]struct {
		write func(story)
		want  string
	}{
		"the pair has a witness":          {func(s story) { s.keepPublish().Nodes = 3 }, "twice ×1"},
		"the write was not the last":      {func(s story) { s.keepPublish().pub.Messages[9].Attempts[0].At = 98 * sec }, "twice ×1"},
		"the partner has not failed":      {func(s story) { s.keepPublish().Faults = s.Faults[:1] }, "twice ×1"},
		"the partner has started first":   {func(s story) { s.keepPublish().Starts[1].At = 105*sec + 500*ms }, "twice ×1"},
		"the repeat precedes the start":   {func(s story) { s.keepPublish().Starts[0].At = 109 * sec }, "twice ×1"},
		"the partner has not accepted it": {func(s story) { s.keepPublish().pub.Messages[9].Attempts[1].Node = "n1" }, "twice ×1"},
		"the job has ended once":          {func(s story) { s.keepEnd().Ends = s.Ends[:1] }, "counts ×1"},
		"the node had started before":     {func(s story) { s.keepEnd().Ends[1].At = 121 * sec }, "counts ×1"},
		"a count is missing":              {func(s story) { s.keepEnd().Groups["g"].Completed = 9 }, "counts ×1"},
		"no node had failed":              {func(s story) { s.wipe().Outages = nil }, "twice ×1"},
		"the node had recovered":          {func(s story) { s.wipe().Outages[0].To = 103 * sec }, "twice ×1"},
		"the node failed later":           {func(s story) { s.wipe().Outages[0].From = 105 * sec }, "twice ×1"},
		"the node was only removed":       {func(s story) { s.wipe().Faults[0].Effects = []record.Effect{record.Down, record.Removed} }, "twice ×1"},
		"the publisher has not resent it": {func(s story) { m := s.wipe().pub.Messages[9]; m.Attempts = m.Attempts[:1] }, "twice ×1"},
	} {
		s := newStory()
		c.write(s)
		if got := Run(s.Run); got.Summary() != c.want || len(got.Defects) > 0 {
			t.Errorf("%s: findings %q, defects %v and excuses %v, want only %q", name, got.Summary(), got.Defects, got.Excuses, c.want)
		}
	}
}

func TestKnownDefectExplainsOneCountForEachJob(t *testing.T) {
	s := newStory().keepEnd()
	s.Groups["g"].Completed = 12
	if got := Run(s.Run); got.Summary() != "counts ×1" || len(got.Defects) != 1 {
		t.Errorf("findings %q and defects %v, want one of each", got.Summary(), got.Defects)
	}
}

// m8 has ended in a kept write, and m9 was done twice while n2 was missing.
func TestKnownDefectLeavesTheCountOfARepeatedJob(t *testing.T) {
	for completed, defects := range map[int]int{11: 0, 12: 1} {
		s := newStory().keepEnd()
		s.Ends[0].Payload, s.Ends[1].Payload, s.Groups["g"].Completed = "m8", "m8", completed
		s.sub.Receipts[9].Completed = 105 * sec
		s.enqueue("m9", "n1", 108*sec).receive("m9", 108*sec)
		if got := Run(s.Run); len(got.Findings) > 0 || len(got.Defects) != defects || len(got.Excuses) != 2 {
			t.Errorf("%d completed: findings %q, defects %v and excuses %v", completed, got.Summary(), got.Defects, got.Excuses)
		}
	}
}

func TestKnownDefectsArePrintedAndCounted(t *testing.T) {
	s := newStory().keepRetry()
	result := Run(s.Run)
	if text := Explain(s.Run, result); !strings.Contains(text, "known defect kept-write ×2 (twice: group g got m9 again") {
		t.Errorf("the explanation does not name the defect:\n%s", text)
	}
	var tally Tally
	tally.Add(s.Run, result)
	for _, want := range []string{`^1 runs, 0 failed`, `\nkept-write +2 +1\n`, `\nwiped-metadata +0 +0\n`, `twice/power-cut +chosen +0 `} {
		if got := tally.String(); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("no line matches %q:\n%s", want, got)
		}
	}
}

func TestManualListsTheKnownDefects(t *testing.T) {
	var listed []Defect
	for _, name := range findInPage(t, "internals/allowances.md", `(?m)^\| (\w+-\w+) \|`) {
		listed = append(listed, Defect(name))
	}
	if diff := cmp.Diff(knownDefects, listed); diff != "" {
		t.Errorf("the known defects in allowances.md differ from the code (-code +page):\n%s", diff)
	}
}
