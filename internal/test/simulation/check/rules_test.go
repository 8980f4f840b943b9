package check

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// example is a history that one rule excuses. After spoil, a detail differs, and the checker must report it as a finding of that kind.
type example struct {
	rule         string
	write, spoil func(story)
}

func listLossExamples() []example {
	return []example{
		{
			"lost/retry-request", // the connection lasts
			func(s story) { s.failJob().move() },
			func(s story) { s.sub.Connections[0].To = 102 * sec },
		},
		{
			"lost/retry-request", // n2 has given its copy up, so it could store the request
			func(s story) {
				s.failJob().disturb("n1", record.Down).disturb("n2", record.Down)
				s.Faults[0].Kind, s.Faults[0].From = "kill", 99*sec
				s.Faults[1].Kind, s.Faults[1].From = "kill", 103*sec
			},
			func(s story) { s.lackCopy("n2", 101*sec) },
		},
		{
			"lost/ended-session",
			func(s story) {
				s.lose("m9").disturb("n1", record.Cut).sub.Durable, s.sub.Connections[0].To = false, 110*sec
			},
			func(s story) { s.Faults = nil },
		},
		{
			"lost/destroyed", // the firewall blocks both directions, so n3 has kept its version
			func(s story) {
				s.lose("m9").lackCopy("n2", 0).disturb("n3", record.Cut, record.OneWay).disturb("n2", lostDisk...)
				s.Faults[0].From, s.Faults[1].From = 99*sec, 105*sec
				s.pub.Messages[9].Attempts[0].Node = "n3"
			},
			func(s story) { s.Faults[0].Effects = []record.Effect{record.Cut} },
		},
		{
			"lost/destroyed", // the message had reached a second disk before the copy fell behind
			func(s story) { s.lose("m9").lackCopy("n2", 95*sec).disturb("n2", lostDisk...) },
			func(s story) { s.Outages[0].From, s.Faults[0].From, s.sub.Connections[0].To = 105*sec, 110*sec, 99*sec },
		},
		{
			"lost/destroyed", // the holder's disk survives
			func(s story) { s.lose("m9").disturb("n2", lostDisk...).disturb("n1", lostDisk...) },
			func(s story) { s.Faults = s.Faults[:1] },
		},
		{
			"lost/destroyed", // the subscriber was ready long before
			func(s story) { s.lose("m9").lackCopy("n2", 0).disturb("n2", lostDisk...) },
			func(s story) { s.Faults[0].From = 110 * sec },
		},
		{
			"lost/destroyed", // the message turns up on another disk afterwards
			func(s story) { s.lose("m9").lackCopy("n2", 0).disturb("n2", lostDisk...) },
			func(s story) { s.enqueue("m9", "n1", 110*sec) },
		},
		{
			"lost/destroyed", // n2 could not confirm m9, so it depended on n3, whose copy was on n2; the disk of n3 survives
			func(s story) {
				s.lose("m9").disturb("n1", record.Cut).disturb("n2", lostDisk...).disturb("n3", lostDisk...)
				s.Faults[0].From, s.Faults[1].From, s.Faults[2].From = 99*sec, 110*sec, 110*sec
				s.pub.Messages[9].Attempts[0].Node = "n3"
			},
			func(s story) { s.Faults = s.Faults[:2] },
		},
		{
			"lost/destroyed", // n1 is down, so it still has the version that n2 could not confirm
			func(s story) {
				s.lose("m9").lackCopy("n2", 0).disturb("n1", record.Down).disturb("n2", lostDisk...)
				s.Faults[0].Kind, s.Faults[0].From, s.Faults[1].From = "new-addresses", 100*sec, 105*sec
			},
			func(s story) { s.Faults[0].Kind = "kill" },
		},
		{
			"lost/destroyed", // n1 has not begun to start, so it cannot have handed its version over
			func(s story) {
				s.lose("m9").lackCopy("n2", 0).disturb("n1", record.Down).disturb("n2", lostDisk...)
				s.Faults[0].Kind, s.Faults[0].From, s.Faults[1].From = "kill", 100*sec, 105*sec
				s.Starts = []record.Moment{{At: 104 * sec, Node: "n1"}}
			},
			func(s story) { s.Starts = nil },
		},
		{
			"lost/destroyed", // n2 has had no copy since a wipe, so it could not confirm m9 to n3
			func(s story) {
				s.lose("m9").disturb("n1", record.Down).disturb("n2", lostDisk...).disturb("n1", lostDisk...)
				s.Faults[0].Kind, s.Faults[0].From = "wipe-all", 95*sec
				s.Faults[1].From, s.Faults[2].From = 101*sec, 101*sec
				s.pub.Messages[9].Attempts[0].Node = "n3"
				s.CatchUps = []record.Moment{{At: 98 * sec, Node: "n2"}}
			},
			func(s story) { s.CatchUps = nil },
		},
		{
			"lost/destroyed", // the holder has only stopped, so its outdated copy still has the message
			func(s story) {
				s.lose("m9").disturb("n1").lackCopy("n2", 105*sec).disturb("n2", lostDisk...).sub.Connections[0].To = 99 * sec
				s.Faults[0].Kind, s.Faults[0].From, s.Faults[1].From = "leave", 105*sec, 110*sec
			},
			func(s story) { s.Faults[0].Kind = record.PlannedStop },
		},
		{
			"lost/bound-job",
			func(s story) { s.interruptWorker().disturb("n2", record.Down) },
			func(s story) { s.Faults = nil; s.disturb("n2") },
		},
		{
			"lost/limit",
			func(s story) { s.lose("m1").drop("m1", "sub", "queue_full") },
			func(s story) { s.Drops[0].Client = "other" },
		},
		{
			"lost/clean-session",
			func(s story) { s.missSubscription() },
			func(s story) { s.Settings["allow_publish_during_netsplit"] = "off" },
		},
		{
			"lost/clean-session",
			func(s story) {
				s.lose("m9").drop("m9", "sub", "session_ended").disturb("n1", record.Cut).sub.Durable = false
			},
			func(s story) { s.Faults = nil },
		},
		{
			"lost/undeclared-group",
			func(s story) {
				s.dispatch().lose("m9").disturb("n1", record.Down)
				s.Groups["g"].IsDeclared, s.pub.Messages[9].QoS = false, 1
			},
			func(s story) { s.Groups["g"].IsDeclared = true },
		},
		{
			"lost/reset",
			func(s story) { s.reset(110 * sec).sub.Receipts[9].Position = 0 },
			func(s story) { s.sub.Receipts[9].At = 111 * sec },
		},
	}
}

func listDuplicateExamples() []example {
	return []example{
		{
			"twice/destroyed",
			func(s story) { s.lackCopy("n2", 85*sec).disturb("n2", lostDisk...).move().repeat("m8").Nodes = 3 },
			func(s story) { s.Outages[0].From = 95 * sec },
		},
		{
			"twice/destroyed", // the member has not taken the record of the returned job to the node that is lost
			func(s story) {
				s.dispatch().lackCopy("n3", 85*sec).disturb("n3", lostDisk...).enqueue("m9", "n2", 103*sec).receive("m9", 103*sec)
				other := &record.Subscriber{Client: newClient("other", "n1"), Group: "g", Receipts: s.sub.Receipts[9:10]}
				s.Nodes, s.sub.Durable, s.Subscribers = 3, true, append(s.Subscribers, other)
				s.sub.Receipts = slices.Concat(s.sub.Receipts[:9], s.sub.Receipts[10:])
				s.Returns = []record.Entry{{At: 100*sec + ms, Node: "n2", Client: "sub", Payload: "m9"}}
				s.Placements = []record.Placement{{At: 100*sec + ms, SeenBy: "n3", Client: "sub", Owner: "n3"}}
			},
			func(s story) { s.Placements = nil },
		},
		{
			"twice/released", // a crash is no split brain
			func(s story) { s.release().disturb("n1", record.Cut).move().repeat("m9") },
			func(s story) { s.Faults = nil; s.disturb("n2", record.Down) },
		},
		{
			"twice/released", // a subscriber that changes sides releases nothing
			func(s story) { s.release().disturb("n1", record.Cut).move().repeat("m9") },
			func(s story) { clear(s.Settings) },
		},
		{
			"twice/released", // nor does a publisher that resends
			func(s story) { s.release().resend().lackCopy("n1", 95*sec).disturb("n1", record.Down).Nodes = 3 },
			func(s story) { clear(s.Settings) },
		},
		{
			"twice/released", // no client has moved, and reassign_after has not passed
			func(s story) { s.redispatch().Settings["message_store.reassign_after"] = "2s" },
			func(s story) { clear(s.Settings) },
		},
		{
			"twice/released", // the move of a worker releases no job
			func(s story) { s.redispatch().move().Settings["message_store.reassign_after"] = "2s" },
			func(s story) { clear(s.Settings) },
		},
		{
			"twice/released", // only the majority of three serves
			func(s story) { s.release().disturb("n1", record.Cut).move().repeat("m9") },
			func(s story) { s.Nodes = 3 },
		},
		{
			"twice/released", // the cut and the lack of a copy had both ended before the first attempt
			func(s story) {
				s.release().resend().disturb("n1", record.Cut).lackCopy("n1", 90*sec).pub.Messages[9].Attempts[1].At = 100*sec + 100*ms
				s.Faults[0].From, s.Faults[0].To, s.Outages[0].To = 90*sec, 100*sec, 100*sec+500*ms
			},
			func(s story) { s.Faults[0].To, s.Outages[0].To = 95*sec, 96*sec },
		},
		{
			"twice/released", // the holder of the copy was within reach
			func(s story) { s.release().isolate().move().repeat("m9") },
			func(s story) { s.Holdings[1].Holder, s.Faults[0].From = "n1", 102*sec },
		},
		{
			"twice/released", // a node with a majority has to wait for one of the two disks
			func(s story) { s.release().isolate().move().repeat("m9") },
			func(s story) { s.Outages = nil },
		},
		{
			"twice/released", // the retry has fallen due on one side only
			func(s story) {
				s.redispatchAfterCut().Moves = []record.Move{
					{Moment: record.Moment{At: 101 * sec, Node: "n1"}, Group: "g", Payload: "m9"},
					{Moment: record.Moment{At: 105 * sec, Node: "n2"}, Group: "g", Payload: "m9"},
				}
			},
			func(s story) { s.Moves[1].Group = "other" },
		},
		{
			"twice/released", // the job has not left the queue on n1
			func(s story) {
				s.redispatchAfterCut().enqueue("m9", "n2", 105*sec).Returns = []record.Entry{{At: 101 * sec, Node: "n1", Client: "sub", Payload: "m9"}}
			},
			func(s story) { s.Returns = nil },
		},
		{
			"twice/released", // n1 knows where the publisher has been, and holds the copy of that node
			func(s story) {
				s.release().isolate().resend().Holdings[1].Holder = "n1"
				m := s.pub.Messages[9]
				m.Attempts[0].Node, m.Attempts[1].Node, s.Faults[0].Peers = "n2", "n1", []string{"n3"}
				s.Placements = []record.Placement{{At: 101 * sec, SeenBy: "n1", Client: "pub", Owner: "n1", Sources: []string{"n3"}}}
			},
			func(s story) { s.Placements[0].Sources = []string{"n2"} },
		},
		{
			"twice/released", // the copy knows the first attempt
			func(s story) { s.release().resend().lackCopy("n1", 95*sec).disturb("n1", record.Down).Nodes = 3 },
			func(s story) { s.Outages = nil },
		},
		{
			"twice/reset", // the exchange had ended long before
			func(s story) { s.reset(101*sec).receive("m9", 102*sec) },
			func(s story) { s.sub.Receipts[10].Payload = "m8" },
		},
	}
}

func listOtherExamples() []example {
	overtakeInCut := func(s story) {
		s.overtake().disturb("n1", record.Cut).Faults[0].From = 89 * sec
		s.pub.Messages[9].Attempts[0].Node = "n2"
	}
	return []example{
		{
			"order/unreachable", // both messages were in one queue, in order
			overtakeInCut,
			func(s story) { s.Entries[8].At = 90*sec + ms },
		},
		{
			"order/unreachable", // both came from the same node
			overtakeInCut,
			func(s story) { s.pub.Messages[9].Attempts[0].Node = "n1" },
		},
		{
			"order/resent", // the older message was not resent
			func(s story) {
				s.overtake().disturb("n3", record.Down).Faults[0].From = 89 * sec
				s.pub.Messages[9].Attempts[0].Node = "n2"
				m := s.pub.Messages[8]
				m.Attempts = append(m.Attempts, record.Attempt{At: 90*sec + ms, Node: "n1"})
			},
			func(s story) { s.pub.Messages[8].Attempts = s.pub.Messages[8].Attempts[:1] },
		},
		{
			"order/unreachable", // the cut had ended too long before
			func(s story) {
				s.withhold().disturb("n1", record.Cut).Faults[0].Interval = record.Interval{From: 90 * sec, To: 95 * sec}
			},
			func(s story) { s.Faults[0].To = 90 * sec },
		},
		{
			"order/unreachable", // both were withheld on the subscriber's node
			func(s story) {
				s.withhold().disturb("n1", record.Cut).Faults[0].Interval = record.Interval{From: 90 * sec, To: 95 * sec}
				s.Merges = append(s.Merges, record.Merge{Entry: record.Entry{At: 100 * sec, Node: "n1", Client: "sub", Payload: "m9"}, IsWaiting: true})
			},
			func(s story) { s.Merges[1].Node = "n2" },
		},
		{
			"late/unreachable",
			func(s story) { s.delayJob().disturb("n1", record.Cut).Faults[0].Peers = []string{"n3"} },
			func(s story) { s.Faults[0].Nodes = []string{"n4"} },
		},
		{
			"late/resent", // no message of the topic was resent
			func(s story) {
				s.disturb("n3", record.Down).Faults[0].From = 89 * sec
				s.lose("m9").receive("m9", 121*sec)
				m := s.pub.Messages[8]
				m.Attempts = append(m.Attempts, record.Attempt{At: 90*sec + ms, Node: "n1"})
			},
			func(s story) { s.pub.Messages[8].Attempts = s.pub.Messages[8].Attempts[:1] },
		},
		{
			"late/bound-job",
			func(s story) {
				c := &s.delayJob().Subscribers[1].Connections[0]
				c.To, c.ClosedByClient, c.IsAbandoned = 100*sec, true, true
			},
			func(s story) { s.Subscribers[1].Connections[0].IsAbandoned = false },
		},
		{
			"unreleased/destroyed",
			func(s story) { s.lackCopy("n2", 95*sec).disturb("n2", lostDisk...).sub.Receipts[9].Unreleased = true },
			func(s story) { s.Outages = nil },
		},
		{
			"session/reset",
			func(s story) { s.reset(110 * sec) },
			func(s story) { s.Placements[0].Forgotten = 0 },
		},
		{
			"retained/destroyed",
			func(s story) { s.retainStale().disturb("n1", record.Down, record.MetadataLost) },
			func(s story) { s.Faults[0].From = 110 * sec },
		},
		{
			"counts/destroyed", // the lost disk has seen only ten jobs
			func(s story) { s.dispatch().lackCopy("n1", 0).disturb("n1", lostDisk...).Groups["g"].Accepted = 0 },
			func(s story) { s.Groups["g"].Completed = 11 },
		},
		{
			"counts/unknown-outcome", // only one job was open
			func(s story) { s.dispatch().disturb("n2", record.Down).Groups["g"].Completed = 11 },
			func(s story) { s.Groups["g"].Completed = 12 },
		},
		{
			"will/destroyed",
			func(s story) { s.addDevice(record.Vanishes).disturb("n1", record.Down, record.MetadataLost) },
			func(s story) { s.Faults[0].Effects = []record.Effect{record.Down} },
		},
		{
			"will/unknown-outcome",
			func(s story) { s.addDevice(record.Disconnects).disturb("n1", record.Down).receive("will", 110*sec) },
			func(s story) { s.Faults[0].From = 105 * sec },
		},
		{
			"will/split-brain",
			func(s story) {
				s.addDevice(record.Returns).disturb("n1", record.Cut).Settings["allow_register_during_netsplit"] = "on"
				s.Devices[0].Returned, s.Devices[0].Online, s.Retained = 105*sec, true, map[string]string{"status": "will"}
			},
			func(s story) { clear(s.Settings) },
		},
	}
}

func TestEachRuleExcusesOnlyItsCause(t *testing.T) {
	examples := slices.Concat(listLossExamples(), listDuplicateExamples(), listOtherExamples(), listPowerCutExamples())
	for i, e := range examples {
		s := newStory()
		e.write(s)
		got := Run(s.Run)
		if len(got.Findings) > 0 || !slices.ContainsFunc(got.Excuses, func(names []string) bool { return slices.Equal(names, []string{e.rule}) }) {
			t.Errorf("example %d: findings %q and excuses %v, want only %s", i, got.Summary(), got.Excuses, e.rule)
		}
		e.spoil(s)
		kind, _, _ := strings.Cut(e.rule, "/")
		if got := Run(s.Run); len(got.Findings) != 1 || !strings.HasPrefix(string(got.Findings[0].Kind), kind) {
			t.Errorf("example %d of %s, spoiled: findings %q and excuses %v, want one finding", i, e.rule, got.Summary(), got.Excuses)
		}
	}
	for _, r := range listRules() {
		if !slices.ContainsFunc(examples, func(e example) bool { return e.rule == r.Name }) {
			t.Errorf("%s has no example", r.Name)
		}
	}
}

// findInPage returns the first submatch of each match in a page of the documentation.
func findInPage(t *testing.T, name, pattern string) (found []string) {
	t.Helper()
	text, err := os.ReadFile("../../../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		found = append(found, m[1])
	}
	return found
}

func TestManualListsTheRules(t *testing.T) {
	var rows, limits []string
	for _, r := range listRules() {
		label := string(r.Label)
		if r.Label == Chosen {
			label += ": " + strings.ToLower(r.Limit)
			limits = append(limits, r.Limit)
		}
		rows = append(rows, r.Name+" | "+label)
	}
	if diff := cmp.Diff(rows, findInPage(t, "internals/allowances.md", `(?m)^\| ([\w-]+/[\w-]+ \| [^|]+) \|`)); diff != "" {
		t.Errorf("the table in allowances.md differs from the code (-code +page):\n%s", diff)
	}
	slices.Sort(limits)
	listed := findInPage(t, "reliability.md", `(?m)^\| \*\*(.+?)\*\* \|`)
	slices.Sort(listed)
	if diff := cmp.Diff(slices.Compact(limits), listed); diff != "" {
		t.Errorf("the limits in reliability.md differ from the chosen rules (-code +page):\n%s", diff)
	}
}
