package check

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// bury gives the group unconfirmed=dead, and ends the connection of its durable worker while that has m9, which becomes a dead letter.
func (s story) bury() story {
	s.dispatch().move().Groups["g"] = &record.Group{IsDeclared: true, BuriesUnconfirmed: true, Accepted: 10, Completed: 9, Dead: 1}
	s.sub.Durable, s.sub.Connections[0].To, s.sub.Connections[0].ClosedByClient = true, 100*sec+3*ms, true
	s.Ends = []record.Entry{{At: 102 * sec, Node: "n1", Client: "sub", Payload: "m9"}}
	s.DeadLetters = []record.DeadLetter{{Group: "g", Client: "sub", Payload: "m9", Reason: "unconfirmed"}}
	return s
}

func TestJobIsDoneOnceOrIsADeadLetter(t *testing.T) {
	fail := func(s story) story {
		s.sub.Receipts[9].HasFailed = true
		return s
	}
	for name, c := range map[string]struct {
		write func(story)
		want  string
	}{
		"it was done":                      {func(story) {}, ""},
		"it was done twice":                {func(s story) { s.receive("m9", 103*sec) }, "twice ×1"},
		"it never arrived":                 {func(s story) { s.lose("m9") }, ""},
		"the request for a retry was lost": {func(s story) { fail(s) }, ""},
		"it failed and has no dead letter": {func(s story) { fail(s).DeadLetters = nil }, "lost ×1"},
		"another job is a dead letter":     {func(s story) { fail(s).DeadLetters[0].Payload = "m8" }, "lost ×1"},
		"another group has the letter":     {func(s story) { fail(s).DeadLetters[0].Group = "other" }, "lost ×1"},
		"the letter has another reason":    {func(s story) { fail(s).DeadLetters[0].Reason = "rejected" }, "lost ×1"},
		"the job has QoS 1":                {func(s story) { s.lose("m9").pub.Messages[9].QoS = 1 }, "lost ×1"},
		"nothing interrupted the worker":   {func(s story) { fail(s).sub.Connections[0].To = record.Never }, "lost ×1"},
		"the worker left only later":       {func(s story) { fail(s).sub.Connections[0].To = 110 * sec }, "lost ×1"},
		"a planned stop interrupted it":    {func(s story) { fail(s).disturb("n2").sub.Connections[0].ClosedByClient = false }, "lost ×1"},
		"a crash interrupted it":           {func(s story) { fail(s).disturb("n2", record.Down).sub.Connections[0].ClosedByClient = false }, ""},
		"the worker had left long before":  {func(s story) { s.lose("m9").sub.Connections[0].To = 95 * sec }, "lost ×1"},
		"its identifier stays reserved":    {func(s story) { s.sub.Receipts[9].Unreleased = true }, ""},
		"another identifier stays in use":  {func(s story) { s.sub.Receipts[8].Unreleased = true }, "unreleased ×1"},
	} {
		s := newStory().bury()
		c.write(s)
		if got := Run(s.Run); got.Summary() != c.want || len(got.Excuses) > 0 {
			t.Errorf("%s: findings %q and excuses %v, want %q and no excuse", name, got.Summary(), got.Excuses, c.want)
		}
	}
}
