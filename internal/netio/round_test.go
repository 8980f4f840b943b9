package netio

import "testing"

func TestRoundIsFull(t *testing.T) {
	long := 2 * processors * MaxRound
	for _, c := range []struct {
		name   string
		limits []int // of the queues that the round reaches
		want   int   // packets of the round
	}{
		{"no receiver", nil, MaxRound},
		{"a queue without a limit", []int{-1}, MaxRound},
		{"long queues", []int{long, long, long, long}, MaxRound},
		{"all processors would fill more than half of a queue", []int{long - 1}, MaxRound - MinRound},
		{"a short queue among long ones", []int{long, 10, long}, MinRound},
		{"many connections", []int{-1, -1, -1, -1, -1}, MinRound},
	} {
		var r Round
		for _, limit := range c.limits {
			w := &Writer{}
			w.FitRoundsToQueue(limit)
			r.Wake(w)
		}
		packets := 1
		for packets <= MaxRound && !r.IsFull(packets) {
			packets++
		}
		if packets != c.want {
			t.Errorf("%s: full after %d packets, want %d", c.name, packets, c.want)
		}
	}
}
