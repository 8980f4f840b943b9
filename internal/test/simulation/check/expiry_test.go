package check

import (
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

func TestEarlyExpiryHasNoExcuse(t *testing.T) {
	for _, tc := range []struct {
		lifetime, age time.Duration
		isEarly       bool
	}{{time.Minute, 59 * sec, true}, {time.Minute, time.Minute, false}, {0, time.Hour, true}} {
		s := newStory()
		m := s.pub.Messages[0]
		m.Lifetime = tc.lifetime
		s.Faults = []record.Fault{{Interval: record.Interval{To: s.End}, Effects: []record.Effect{record.ClockStep, record.Down}, Nodes: []string{"n2"}}}
		s.Drops = []record.Drop{{At: m.First().At + tc.age, Node: "n2", Reason: "expired", Client: "sub", Payload: m.Payload}}
		found := slices.ContainsFunc(Run(s.Run).Findings, func(f record.Finding) bool { return f.Kind == record.KindEarly })
		if found != tc.isEarly {
			t.Errorf("%+v: reported as early = %v", tc, found)
		}
	}
}

func TestNodeWithoutAMajorityCanMissTheLastConnection(t *testing.T) {
	s := newStory()
	s.expireAfter(5 * sec)
	s.Settings["allow_register_during_netsplit"] = "on"
	s.Outages = []record.Outage{{Interval: record.Interval{To: 110 * sec}, Lack: record.NoQuorum, Node: "n1"}}
	if got := Run(s.Run); len(got.Findings) > 0 {
		t.Errorf("the findings are %q", got.Summary())
	}
	s.Outages[0].From = 50 * sec
	if got := Run(s.Run).Summary(); got != "session ×1" {
		t.Errorf("the node knew of the connection, but the findings are %q", got)
	}
}
