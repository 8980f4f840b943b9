package check

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

const (
	ms  = time.Millisecond
	sec = time.Second
)

// story is a correct history that a test spoils. A publisher on n1 sends m0 to m9, at 10 s, 20 s and so on, to a
// durable subscriber on n2.
type story struct {
	*record.Run
	pub *record.Publisher
	sub *record.Subscriber
}

func newClient(id, node string) record.Client {
	return record.Client{ID: id, Durable: true, Connections: []record.Connection{{Interval: record.Interval{To: record.Never}, Node: node}}}
}

func newStory() story {
	s := story{pub: &record.Publisher{Client: newClient("pub", "n1")}, sub: &record.Subscriber{Client: newClient("sub", "n2"), Topics: []string{"t"}, QoS: 2}}
	s.Run = &record.Run{
		Nodes: 2, End: time.Hour, Settings: map[string]string{"max_online_messages": "1"},
		Publishers: []*record.Publisher{s.pub}, Subscribers: []*record.Subscriber{s.sub},
	}
	for i := range 10 {
		at, payload := time.Duration(i+1)*10*sec, fmt.Sprint("m", i)
		s.pub.Messages = append(s.pub.Messages, &record.Message{
			Topic: "t", Payload: payload, QoS: 2, Attempts: []record.Attempt{{At: at, Node: "n1"}}, Acknowledged: at + 2*ms, Completed: at + 3*ms,
		})
		s.Entries = append(s.Entries, record.Entry{At: at + ms, Node: "n2", Client: "sub", Payload: payload})
		s.receive(payload, at+2*ms)
	}
	return s
}

func (s story) receive(payload string, at record.Time) {
	s.sub.Receipts = append(s.sub.Receipts, record.Receipt{Payload: payload, QoS: 2, At: at, Completed: at + ms, Node: "n2", Position: int(at / ms)})
}

func (s story) lose(payload string) story {
	s.sub.Receipts = slices.DeleteFunc(s.sub.Receipts, func(r record.Receipt) bool { return r.Payload == payload })
	return s
}

func (s story) drop(payload, client string) story {
	s.Drops = append(s.Drops, record.Drop{Node: "n2", Reason: "queue_full", Client: client, Payload: payload})
	return s
}

// disturb adds a fault while m9 is in flight. Without effects it is a planned stop.
func (s story) disturb(node string, effects ...record.Effect) story {
	f := record.Fault{Interval: record.Interval{From: 100*sec + ms, To: 120 * sec}, Nodes: []string{node}, Effects: effects}
	if f.Has(record.Cut) {
		f.Peers = []string{"n2"}
	} else if len(effects) == 0 {
		f.Kind = record.PlannedStop
	}
	s.Faults = append(s.Faults, f)
	return s
}

// resend lets the publisher repeat m9 on n2, which delivers it again.
func (s story) resend() story {
	s.pub.Connections[0].To = 100*sec + ms
	s.pub.Connections = append(s.pub.Connections, record.Connection{Interval: record.Interval{From: 101 * sec, To: record.Never}, Node: "n2"})
	m := s.pub.Messages[9]
	m.Attempts, m.Acknowledged = append(m.Attempts, record.Attempt{At: 101 * sec, Node: "n2", Connection: 1}), 101*sec+ms
	s.Entries = append(s.Entries, record.Entry{At: 101 * sec, Node: "n2", Client: "sub", Payload: "m9"})
	s.receive("m9", 101*sec+ms)
	return s
}

// interruptWorker makes the subscriber a clean worker whose connection ends before the PUBREL of m9.
func (s story) interruptWorker() story {
	s.Subscribers = append(s.Subscribers, &record.Subscriber{Client: newClient("other", "n1"), Group: "g"})
	s.sub.Group, s.sub.Durable, s.sub.Connections[0].To, s.sub.Receipts[9].Position = "g", false, 100*sec+3*ms, 0
	return s
}

// lend makes the subscriber a clean worker, to which n1 has lent m9, and sets the number of completed jobs.
func (s story) lend(completed int) story {
	s.sub.Group, s.sub.Durable = "g", false
	s.Loans = []record.Loan{{At: 100 * sec, Lender: "n1", Node: "n2", Client: "sub", Payload: "m9"}}
	s.Counts = record.Counts{IsDeclared: true, Accepted: 10, Completed: completed}
	return s
}

// repeatAfterRemoval removes n2, which has had no copy since some time, and lets n1 deliver m8 again.
func (s story) repeatAfterRemoval(uncopiedSince record.Time) {
	s.disturb("n2", record.Down, record.Removed)
	s.Placements = []record.Placement{{SeenBy: "n2", Client: "sub", Owner: "n2"}}
	s.Outages = []record.Outage{{Interval: record.Interval{From: uncopiedSince, To: 101 * sec}, Lack: record.NoCopy, Node: "n2"}}
	s.sub.Connections[0].To = 101 * sec
	s.sub.Connections = append(s.sub.Connections, record.Connection{Interval: record.Interval{From: 102 * sec, To: record.Never}, Node: "n1"})
	s.Entries = append(s.Entries, record.Entry{At: 103 * sec, Node: "n1", Client: "sub", Payload: "m8"})
	s.receive("m8", 103*sec)
	s.sub.Receipts[10].Node, s.sub.Receipts[10].Connection = "n1", 1
}

// missSubscription lets a clean subscriber miss m9, because n1 was cut off from the leader n3 when it subscribed.
func (s story) missSubscription(allowPublish string) {
	cut := record.Interval{From: 98 * sec, To: 101 * sec}
	s.lose("m9").Settings["allow_publish_during_netsplit"] = allowPublish
	s.sub.Durable, s.sub.Connections[0].Subscribed, s.Entries = false, 99*sec, s.Entries[:9]
	s.Faults = []record.Fault{{Interval: cut, Nodes: []string{"n1"}, Peers: []string{"n3"}, Effects: []record.Effect{record.Cut}}}
	s.Outages = []record.Outage{{Interval: cut, Lack: record.NoLease, Node: "n1"}}
}

func TestVerdicts(t *testing.T) {
	for name, c := range map[string]struct {
		spoil   func(story)
		want    string
		excused Allowance
	}{
		"correct":                             {func(story) {}, "", noAllowance},
		"dropped at a limit":                  {func(s story) { s.lose("m1").drop("m1", "sub") }, "", allowLimit},
		"dropped for another client":          {func(s story) { s.lose("m1").drop("m1", "other") }, "lost ×1", noAllowance},
		"a drop is counted twice":             {func(s story) { s.lose("m1").lose("m2").drop("m1", "sub").drop("m1", "sub") }, "lost ×1", allowLimit},
		"lost with a disk":                    {func(s story) { s.lose("m9").disturb("n2", record.Down, record.DiskLost) }, "", allowDestroyed},
		"lost long before a disk":             {func(s story) { s.lose("m1").disturb("n2", record.Down, record.DiskLost) }, "lost ×1", noAllowance},
		"lost in a crash":                     {func(s story) { s.lose("m9").disturb("n2", record.Down) }, "lost ×1", noAllowance},
		"a crash interrupts a clean worker":   {func(s story) { s.interruptWorker().disturb("n2", record.Down) }, "", allowBoundJob},
		"a stop interrupts a clean worker":    {func(s story) { s.interruptWorker().disturb("n2") }, "lost ×1", noAllowance},
		"resent across a cut":                 {func(s story) { s.resend().disturb("n1", record.Cut) }, "", allowFork},
		"resent after a crash":                {func(s story) { s.resend().disturb("n1", record.Down) }, "twice ×1", noAllowance},
		"resent after a planned stop":         {func(s story) { s.resend().disturb("n1") }, "twice ×1", noAllowance},
		"resent after another node's crash":   {func(s story) { s.resend().disturb("n3", record.Down) }, "twice ×1", noAllowance},
		"another message repeats in a cut":    {func(s story) { s.resend().disturb("n1", record.Cut).receive("m8", 102*sec) }, "twice ×1", allowFork},
		"swapped on one path in a cut":        {func(s story) { s.disturb("n1", record.Cut).sub.Receipts[8].Position = 1e6 }, "order ×1", noAllowance},
		"delivered alone before a removal":    {func(s story) { s.repeatAfterRemoval(85 * sec) }, "", allowDestroyed},
		"copied before a removal":             {func(s story) { s.repeatAfterRemoval(95 * sec) }, "twice ×1", noAllowance},
		"may publish without the leader":      {func(s story) { s.missSubscription("on") }, "", allowMemory},
		"may not publish without the leader":  {func(s story) { s.missSubscription("off") }, "lost ×1", noAllowance},
		"resent with a short timeout":         {func(s story) { s.resend().Settings["remote_enqueue_timeout"] = "0" }, "twice ×1", noAllowance},
		"the counts add up":                   {func(s story) { s.lend(10) }, "", noAllowance},
		"a job is not counted":                {func(s story) { s.lend(9).disturb("n2") }, "counts ×1", noAllowance},
		"a job in a crash is counted twice":   {func(s story) { s.lend(11).disturb("n2", record.Down) }, "", allowMemory},
		"another job is counted twice too":    {func(s story) { s.lend(12).disturb("n2", record.Down) }, "counts ×1", noAllowance},
		"a job is lost without a dead letter": {func(s story) { s.lend(10).lose("m9").disturb("n2", record.Down) }, "lost ×1", noAllowance},
		"late":                                {func(s story) { s.lose("m9").receive("m9", 121*sec) }, "late ×1", noAllowance},
		"late behind a cut":                   {func(s story) { s.lose("m9").disturb("n1", record.Cut).receive("m9", 121*sec) }, "", noAllowance},
		"late while another node is down":     {func(s story) { s.lose("m9").disturb("n3", record.Down).receive("m9", 121*sec) }, "late ×1", noAllowance},
		"no PUBREL, and another disk is lost": {func(s story) { s.disturb("n1", record.Down, record.DiskLost).sub.Receipts[9].Unreleased = true }, "unreleased ×1", noAllowance},
		"a reset that no node decided":        {func(s story) { s.disturb("n1", record.Cut).sub.Connections[0].Reset = true }, "session ×1", noAllowance},
	} {
		s := newStory()
		c.spoil(s)
		excused := map[Allowance]int{}
		if c.excused != noAllowance {
			excused[c.excused] = 1
		}
		if got := Run(s.Run); got.Summary() != c.want || !cmp.Equal(got.Excused, excused) {
			t.Errorf("%s: findings %q and excuses %v, want %q and %v", name, got.Summary(), got.Excused, c.want, excused)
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
	got := fmt.Sprint(measure(newStory().disturb("n1").drop("m1", "sub"))) // this excuses the loss of one message in ten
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
