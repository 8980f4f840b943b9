package check

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// In each history, m9 arrives after 12 s. After spoil, nothing explains that.
func TestEvidenceExplainsALateMessage(t *testing.T) {
	for name, e := range map[string]example{
		"the queue waits for a node that is cut off": {
			write: func(s story) {
				s.disturb("n3", record.Cut).Waits = []record.Wait{{Interval: s.Faults[0].Interval, Node: "n2", Client: "sub", Awaited: "n3"}}
			},
			spoil: func(s story) { s.Waits[0].Awaited = "n1" },
		},
		"the node holds the job while its holder fails": {
			write: func(s story) {
				s.dispatch().disturb("n3", record.Down).Faults[0].To = 102 * sec
				s.Holdings[0].Holder = "n3"
				s.Outages = []record.Outage{{Interval: record.Interval{From: 100 * sec, To: 105 * sec}, Lack: record.NoReport, Node: "n1"}}
			},
			spoil: func(s story) { s.Faults = nil },
		},
		"the clock loses time during a delay": {
			write: func(s story) {
				s.pub.Messages[9].Delay = sec
				s.Setbacks = []record.Setback{{Moment: record.Moment{At: 101 * sec, Node: "n1"}, By: 5 * sec}}
			},
			spoil: func(s story) { s.Setbacks[0].At = 99 * sec },
		},
	} {
		s := newStory()
		s.lose("m9").receive("m9", 112*sec)
		e.write(s)
		if got := Run(s.Run); len(got.Findings)+len(got.Excuses) > 0 {
			t.Errorf("%s: findings %q and excuses %v", name, got.Summary(), got.Excuses)
		}
		e.spoil(s)
		if got := Run(s.Run).Summary(); got != "late ×1" {
			t.Errorf("%s, spoiled: the findings are %q", name, got)
		}
	}
}
