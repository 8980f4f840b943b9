package blame

import (
	"strings"
	"testing"
	"time"
)

// Each step is an attempt: a topic, the number of a message, the answer, and the expected action. "!" means that the target is then at fault.
func TestDecide(t *testing.T) {
	answers := map[string]Outcome{
		"200": {Verdict: Stored}, "404": {}, "422": {Verdict: Rejected}, "429": {Wait: time.Minute}, "500": {Verdict: Failed}, "down": {IsUnsent: true},
	}
	actions := map[Action]string{Keep: "keep", Postpone: "postpone", Charge: "charge", Bury: "bury", Complete: "done"}
	for name, steps := range map[string]string{
		"an outage":                   "a1 down keep!, a1 404 keep!, a1 200 done",
		"rubbish ends an outage":      "a1 down keep!, a1 422 bury",
		"a pause applies at once":     "a1 429 postpone!, b1 200 done",
		"one message shows an outage": "a1 404 postpone, a1 404 postpone, a1 404 keep!",
		"a bad message":               "a1 404 postpone, a2 200 done, a1 404 postpone, a3 200 done, a1 404 charge, a1 404 postpone, a1 404 postpone",
		"an unreliable target":        "a1 404 postpone, a2 404 postpone, a2 200 done, a1 404 postpone, a3 200 done, a1 404 postpone",
		"a bad topic, until it works": "a1 404 postpone, b1 200 done, a2 404 postpone, b2 200 done, a3 404 postpone, b3 200 done, " +
			"a4 404 charge, a5 200 done, a6 404 postpone",
		"the repeats of one failure": strings.Repeat("a1 500 charge, ", 20) + "a2 200 done",
		"many failures": "a1 500 charge, a2 500 charge, a3 500 charge, a4 500 charge, a5 500 charge, a6 500 charge, " +
			"a7 500 charge, a8 500 keep!, a1 500 keep!",
		"rejections of a single topic": strings.Repeat("a1 422 bury, ", 20) + "a2 200 done",
		"rejections of many topics": "a1 422 bury, b1 422 bury, c1 422 bury, d1 422 bury, e1 422 bury, f1 422 bury, " +
			"g1 422 bury, h1 422 keep!, a2 200 done, h1 422 bury",
	} {
		j, now, charged := NewJudge(1), time.Unix(0, 0), map[string]bool{}
		for i, step := range strings.Split(steps, ", ") {
			now = now.Add(time.Second)
			words := strings.Fields(step)
			m := Message{ID: words[0], Topic: words[0][:1], ReceivedAt: now, IsRetry: charged[words[0]]}
			d := j.Decide(j.Begin(now), now, []Message{m}, []Outcome{answers[words[1]]})[0]
			charged[m.ID] = m.IsRetry || d.Action == Charge
			got := actions[d.Action]
			if j.Fault() != NoFault {
				got += "!"
			}
			if got != words[2] {
				t.Errorf("%s, step %d (%s): got %s", name, i+1, step, got)
			}
		}
	}
}
