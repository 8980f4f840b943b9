package check

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// cutPower lets n1 die at 85 s, and n2 a little later. n1 is back after a moment, and n2 at 120 s.
func (s story) cutPower(secondDeath record.Time) story {
	s.IsStrict, s.Nodes = true, 3
	down := []record.Effect{record.Down}
	s.Faults = []record.Fault{
		{Interval: record.Interval{From: 85 * sec, To: secondDeath + 100*ms}, Kind: record.PowerCut, Nodes: []string{"n1"}, Effects: down},
		{Interval: record.Interval{From: secondDeath, To: 120 * sec}, Kind: record.PowerCut, Nodes: []string{"n2"}, Effects: down},
	}
	return s
}

// strand lets m9 overtake m8, which n2 has accepted alone.
func (s story) strand() story {
	s.overtake().cutPower(90*sec + 500*ms).pub.Messages[8].Attempts[0].Node = "n2"
	return s
}

// repeatAtQoS1 repeats a message at the end, which MQTT allows.
func (s story) repeatAtQoS1(payload string) story {
	s.sub.QoS = 1
	return s.move().repeat(payload)
}

// shareByTopic lets a second member of a group get m8, after the first has got m9.
func (s story) shareByTopic(policy string) {
	s.overtake().dispatch().Groups["g"].Policy = policy
	s.Subscribers = append(s.Subscribers, &record.Subscriber{Client: newClient("other", "n2"), Group: "g", Receipts: s.sub.Receipts[9:]})
	s.sub.Receipts = s.sub.Receipts[:9]
}

func listPowerCutExamples() []example {
	return []example{
		{
			"order/power-cut", // n1 had the message
			func(s story) { s.strand().receive("m9", 94*sec); s.sub.QoS = 1 },
			func(s story) { s.pub.Messages[8].Attempts[0].Node = "n1" },
		},
		{
			"order/held", // the message has not waited for n2
			func(s story) {
				s.withhold().cutPower(90*sec + 500*ms).sub.Receipts[8].Node = "n1"
				s.Starts = []record.Moment{{At: 101 * sec, Node: "n2"}}
				s.Entries[8].Node, s.Merges[0].Node = "n1", "n1"
				s.pub.Messages[9].Acknowledged = record.Never // so that it need not be the last value
			},
			func(s story) { s.Starts[0].At = 110 * sec },
		},
		{
			"last-value/power-cut", // the exchange had ended
			func(s story) { s.cutPower(90*sec + 2*ms).repeatAtQoS1("m8") },
			func(s story) { s.cutPower(95 * sec) },
		},
		{
			"last-value/power-cut", // a node of a pair waits for its partner
			func(s story) { s.cutPower(90*sec + 2*ms).repeatAtQoS1("m8") },
			func(s story) { s.Nodes = 2 },
		},
	}
}

func TestStrictRunsDemandMore(t *testing.T) {
	for name, c := range map[string]struct {
		write func(story)
		want  string
	}{
		"correct":                        {func(story) {}, ""},
		"a chosen rule":                  {func(s story) { s.release().resend().disturb("n1", record.Cut) }, "twice ×1"},
		"the last value repeats":         {func(s story) { s.repeatAtQoS1("m9") }, ""},
		"an old value repeats":           {func(s story) { s.repeatAtQoS1("m8") }, "last-value ×1"},
		"the newer value had no answer":  {func(s story) { s.repeatAtQoS1("m8").pub.Messages[9].Acknowledged = record.Never }, ""},
		"another member ends the topic":  {func(s story) { s.shareByTopic("by_topic") }, "last-value ×1"},
		"the group has no order":         {func(s story) { s.shareByTopic("random") }, ""},
		"publishers wait":                {func(s story) { s.pub.Messages[9].Acknowledged = 110 * sec }, "stalled ×1"},
		"they wait until they stop":      {func(s story) { s.pub.Messages[9].Acknowledged, s.LoadEnd = 120*sec, 110*sec }, "stalled ×1"},
		"they have stopped":              {func(s story) { s.pub.Messages[9].Acknowledged, s.LoadEnd = 110*sec, 95*sec }, ""},
		"they wait for a slow voter":     {func(s story) { s.pub.Messages[9].Acknowledged, s.SlowCommit = 110*sec, sec }, ""},
		"they wait during the power cut": {func(s story) { s.cutPower(95 * sec).pub.Messages[9].Acknowledged = 125 * sec }, ""},
	} {
		s := newStory()
		c.write(s)
		for isStrict, want := range map[bool]string{false: "", true: c.want} {
			s.IsStrict = isStrict
			if got := Run(s.Run).Summary(); got != want {
				t.Errorf("%s, strict=%t: findings %q, want %q", name, isStrict, got, want)
			}
		}
	}
}
