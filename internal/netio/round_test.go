package netio

import "testing"

func TestRoundIsFull(t *testing.T) {
	for _, c := range []struct {
		name            string
		queueLimit, due int
		want            int // packets of the round
	}{
		{"queues without a limit", -1, 1, MaxRound},
		{"long queues", 2 * processors * MaxRound, fewDue, MaxRound},
		{"all processors would fill more than half of a queue", 2*processors*MaxRound - 1, 1, MaxRound - MinRound},
		{"short queues", 10, 1, MinRound},
		{"no queues", 0, 1, MinRound},
		{"many connections", -1, fewDue + 1, MinRound},
	} {
		r, packets := Round{due: make([]*Writer, c.due)}, 1
		for packets <= MaxRound && !r.IsFull(packets, c.queueLimit) {
			packets++
		}
		if packets != c.want {
			t.Errorf("%s: full after %d packets, want %d", c.name, packets, c.want)
		}
	}
}
