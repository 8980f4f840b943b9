package check

import (
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

func TestTreatmentOfClients(t *testing.T) {
	const end = 100*sec + 2*ms // of the subscriber's connection to n2, before it has completed m9
	readyUntil := func(to record.Time) func(story) {
		return func(s story) {
			s.sub.Connections[0].To = end
			s.ReadyTimes = []record.ReadyTime{{Interval: record.Interval{To: to}, Node: "n2"}}
		}
	}
	event := func(kind string) func(story) {
		return func(s story) {
			s.Faults = []record.Fault{{Interval: record.Interval{From: 100 * sec, To: 110 * sec}, Kind: kind, Nodes: []string{"n2"}}}
		}
	}
	delay := func(indexes ...int) func(story) {
		return func(s story) {
			s.HasLaggards = true
			for _, i := range indexes {
				s.pub.Messages[i].Acknowledged += 4 * sec
			}
		}
	}
	deniedRetry := func(after record.Time) func(story) {
		return func(s story) {
			r := &s.sub.Receipts[9]
			r.HasFailed = true
			s.Drops = append(s.Drops, record.Drop{At: r.Completed + after, Reason: "publish_denied", Client: "sub"})
		}
	}
	buried := func(s story) {
		s.Drops = append(s.Drops, record.Drop{At: s.sub.Receipts[9].Completed, Reason: "dead_letter", Client: "sub", Payload: "m9"})
	}
	var (
		denial   = func(s story) { s.pub.Denials = []record.Denial{{Packet: "PUBACK 0x87"}} }
		counted  = func(s story) { s.drop("other", "pub", "publish_denied") }
		byClient = func(s story) { s.sub.Connections[0].ClosedByClient = true }
		worker   = func(s story) { s.dispatch() }
		refused  = func(s story) { s.drop("other", "pub", "publish_refused") }
		finished = func(s story) { s.sub.Receipts[9].Completed = end }
	)
	for name, c := range map[string]struct {
		changes []func(story)
		want    record.Kind
	}{
		"a denial in a packet":                {[]func(story){denial}, record.KindDenied},
		"a denial that is only counted":       {[]func(story){counted}, record.KindDenied},
		"a denied retry of a job in flight":   {[]func(story){deniedRetry(ms)}, record.KindDenied},
		"a denied retry of a dead letter":     {[]func(story){buried, deniedRetry(ms)}, ""},
		"a denial long after such a retry":    {[]func(story){buried, deniedRetry(5 * sec)}, record.KindDenied},
		"a refusal with room on the disks":    {[]func(story){refused}, record.KindDenied},
		"a short wait in each minute":         {[]func(story){delay(0, 7)}, ""},
		"two waits in one minute":             {[]func(story){delay(0, 3)}, record.KindStalled},
		"a ready node disconnects":            {[]func(story){readyUntil(200 * sec)}, record.KindDisconnected},
		"a ready node disconnects at reload":  {[]func(story){readyUntil(200 * sec), event(record.Reload)}, record.KindDisconnected},
		"the node is about to be unready":     {[]func(story){readyUntil(end + 100*ms)}, ""},
		"the client leaves":                   {[]func(story){readyUntil(200 * sec), byClient}, ""},
		"a rebalance moves a subscriber":      {[]func(story){readyUntil(200 * sec), event(record.Rebalance)}, ""},
		"a drain interrupts a worker":         {[]func(story){readyUntil(100 * sec), event(record.Drain), worker}, record.KindInterrupted},
		"a stop interrupts a worker":          {[]func(story){readyUntil(100 * sec), event(record.PlannedStop), worker}, record.KindInterrupted},
		"a drain lets the worker finish":      {[]func(story){readyUntil(100 * sec), event(record.Drain), worker, finished}, ""},
		"a crash may interrupt a worker, too": {[]func(story){readyUntil(100 * sec), event("kill"), worker}, ""},
	} {
		s := newStory()
		s.IsStrict = true
		for _, change := range c.changes {
			change(s)
		}
		k := newChecker(s.Run)
		k.checkTreatment()
		var got []record.Kind
		for _, f := range k.result.Findings {
			got = append(got, f.Kind)
		}
		if want := slices.DeleteFunc([]record.Kind{c.want}, func(k record.Kind) bool { return k == "" }); !slices.Equal(got, want) {
			t.Errorf("%s: found %q, want %q", name, got, want)
		}
	}
}

func TestOnlyABacklogOfCleanMembersMayGiveWay(t *testing.T) {
	for name, c := range map[string]struct {
		change func(story)
		isLost bool
	}{
		"a backlog on a small disk": {func(story) {}, false},
		"a disk with room":          {func(s story) { s.HasSmallDisks = false }, true},
		"a declared group":          {func(s story) { s.Groups["g"].IsDeclared = true }, true},
		"a durable member":          {func(s story) { s.sub.Durable = true }, true},
		"no other job is waiting":   {func(s story) { s.Drops[0].At = 99 * sec }, true},
		"a dead letter":             {func(s story) { s.Drops[0].Reason = "dead_letter_dropped" }, true},
	} {
		s := newStory().dispatch().lose("m8").drop("m8", "", "queue_full")
		s.IsStrict, s.HasSmallDisks, s.Groups["g"].IsDeclared = true, true, false
		s.Drops[0].At, s.Drops[0].Node = 100*sec, "n1"
		c.change(s)
		k := newChecker(s.Run)
		k.checkDrops()
		if isLost := len(k.result.Findings) > 0; isLost != c.isLost {
			t.Errorf("%s: found %v", name, k.result.Findings)
		}
	}
}
