package check

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

func TestVerdicts(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(story)
		want  string
	}{
		"correct": {func(story) {}, ""},
		"a drop is counted twice": {
			func(s story) { s.lose("m1").lose("m2").drop("m1", "sub", "queue_full").drop("m1", "sub", "queue_full") }, "lost ×1",
		},
		"lost in a crash":                      {func(s story) { s.lose("m9").disturb("n2", record.Down) }, "lost ×1"},
		"lost in a crash without a copy":       {func(s story) { s.lose("m9").lackCopy("n2", 0).disturb("n2", record.Down) }, "lost ×1"},
		"lost with a node that keeps its disk": {func(s story) { s.lose("m9").lackCopy("n2", 0).disturb("n2", record.Down, record.Removed) }, "lost ×1"},
		"resent across a cut":                  {func(s story) { s.resend().disturb("n1", record.Cut) }, "twice ×1"},
		"resent after a release":               {func(s story) { s.release().resend().disturb("n1", record.Cut) }, ""},
		"repeated after a power cut of three":  {func(s story) { s.cutPower(100*sec + 2*ms).move().repeat("m9") }, "twice ×1"},
		"resent after a crash":                 {func(s story) { s.resend().disturb("n1", record.Down) }, "twice ×1"},
		"resent after a planned stop":          {func(s story) { s.resend().disturb("n1") }, "twice ×1"},
		"resent after another node's crash":    {func(s story) { s.resend().disturb("n3", record.Down) }, "twice ×1"},
		"resent with a short timeout":          {func(s story) { s.resend().Settings["remote_enqueue_timeout"] = "0" }, "twice ×1"},
		"another message repeats in a cut":     {func(s story) { s.release().resend().disturb("n1", record.Cut).receive("m8", 102*sec) }, "twice ×1"},
		"repeated after a power cut of both":   {func(s story) { s.disturb("n1", record.Down).disturb("n2", record.Down).move().repeat("m9") }, "twice ×1"},
		"the counts add up":                    {func(s story) { s.dispatch() }, ""},
		"a job is not counted":                 {func(s story) { s.dispatch().disturb("n2").Groups["g"].Completed = 9 }, "counts ×1"},
		"a job is lost without a dead letter":  {func(s story) { s.dispatch().lose("m9").disturb("n2", record.Down) }, "lost ×1"},
		"a failed job is retried":              {func(s story) { s.failJob().receive("m9", 101*sec) }, ""},
		"a failed job is not retried":          {func(s story) { s.failJob() }, "lost ×1"},
		"a failed job is retried twice":        {func(s story) { s.failJob().repeat("m9").move().receive("m9", 101*sec) }, "twice ×1"},
		"the request for a retry may be lost":  {func(s story) { s.failJob().move() }, ""},
		"a delayed message is early":           {func(s story) { s.pub.Messages[9].Delay = sec }, "early ×1"},
		"a session expires":                    {func(s story) { s.expireAfter(sec) }, ""},
		"a session expires early":              {func(s story) { s.expireAfter(2 * sec) }, "session ×1"},
		"late":                                 {func(s story) { s.lose("m9").receive("m9", 121*sec) }, "late ×1"},
		"late behind a cut":                    {func(s story) { s.lose("m9").disturb("n1", record.Cut).receive("m9", 121*sec) }, ""},
		"late while another node is down":      {func(s story) { s.lose("m9").disturb("n3", record.Down).receive("m9", 121*sec) }, "late ×1"},
		"stuck after every kind of fault": {
			func(s story) { s.disturb("n1", lostDisk...).Findings = []record.Finding{{Kind: record.KindLeftover}} }, "leftover ×1",
		},
	} {
		s := newStory()
		c.spoil(s)
		if got := Run(s.Run); got.Summary() != c.want {
			t.Errorf("%s: findings %q and excuses %v, want %q", name, got.Summary(), got.Excuses, c.want)
		}
	}
}

// m9 is acknowledged at 100 s and arrives at 121 s.
func TestJobWaitsForOlderJobsOfItsTopic(t *testing.T) {
	retryAt := func(seconds ...time.Duration) func(story) {
		return func(s story) {
			for i, at := range seconds {
				s.sub.Receipts[8+i].HasFailed = true
				s.receive("m8", at*sec)
			}
		}
	}
	for name, c := range map[string]struct {
		policy string
		write  func(story)
		isLate bool
	}{
		"an older job is retried":     {"by_topic", retryAt(106, 112, 118), false},
		"the retry has ended earlier": {"by_topic", retryAt(106), true},
		"the retry itself is late":    {"by_topic", retryAt(118), true},
		"another policy":              {"random", retryAt(106, 112, 118), true},
		"a node that may have an older job is cut off": {"by_topic", func(s story) {
			s.disturb("n3", record.Cut)
			s.Publishers = append(s.Publishers, &record.Publisher{Client: newClient("other", "n3")})
		}, false},
		"an idle node is cut off": {"by_topic", func(s story) { s.disturb("n3", record.Cut) }, true},
	} {
		s := newStory().dispatch().lose("m9")
		s.Groups["g"].Policy = c.policy
		c.write(s)
		s.receive("m9", 121*sec)
		if found := Run(s.Run).Findings; (len(found) > 0) != c.isLate {
			t.Errorf("%s: the findings are %v", name, found)
		}
	}
}

func TestTallyCountsTheUseOfEachRule(t *testing.T) {
	var tally Tally
	tally.Add(newStory().Run, Result{Excuses: [][]string{{"lost/limit"}, {"lost/limit"}, {"lost/limit", "lost/destroyed"}}})
	tally.Add(newStory().Run, Result{Excuses: [][]string{{"lost/limit"}}})
	for _, want := range []string{`lost/limit +chosen +4 +3 +2\n`, `lost/destroyed +impossible +1 +0 +0\n`, `twice/reset +chosen +0 +0 +0\n`} {
		if got := tally.String(); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("no line matches %q:\n%s", want, got)
		}
	}
}

func TestSensitivityHasLimits(t *testing.T) {
	measure := func(s story) error {
		var tally Tally
		for s.Seed = range uint64(minRuns) {
			tally.Add(s.Run, Run(s.Run))
		}
		return tally.CheckSensitivity()
	}
	if err := measure(newStory().disturb("n1")); err != nil {
		t.Error(err)
	}
	got := fmt.Sprint(measure(newStory().disturb("n1").drop("m1", "sub", "queue_full"))) // this excuses the loss of one message in ten
	for _, want := range []string{"of invented losses; the limit is 5 %", "invented losses in plans with only planned stops"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}

func TestSavedHistoryExplainsTheFailure(t *testing.T) {
	s := newStory().resend().disturb("n1")
	s.Events = []record.Event{{At: 90 * sec, Who: "sub", Text: "got m8"}, {At: 101 * sec, Who: "pub", Text: "PUBLISH m9 again"}}
	path, err := s.Save(t.TempDir(), "story")
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := record.Load(path)
	if diff := cmp.Diff(s.Run, loaded); err != nil || diff != "" {
		t.Fatal(err, diff)
	}
	if text := Explain(loaded, Run(loaded)); !strings.Contains(text, "PUBLISH m9 again") || strings.Contains(text, "got m8") {
		t.Errorf("the explanation does not select the events of m9:\n%s", text)
	}
}
