package queue

import (
	"fmt"
	"testing"
)

func TestMarkSparesLaterMessages(t *testing.T) {
	for _, disk := range []bool{true, false} {
		r := newRig(t, disk)
		a, c := r.attach(Options{MaxInflight: 1, MaxOnline: 10, MaxOffline: 10})
		r.send(3)
		mark, err := r.m.TakeMark(sid)
		r.must(err)
		r.send(2)
		if waiting, inFlight, err := r.m.CountLater(sid, mark); waiting != 2 || inFlight != 0 || err != nil {
			t.Errorf("disk %v: %d later messages wait, and %d are in flight: %v", disk, waiting, inFlight, err)
		}
		if n, err := r.m.PurgeMarked(t.Context(), sid, &mark); n != 3 || err != nil {
			t.Errorf("disk %v: purged %d, %v", disk, n, err)
		}
		if got := r.drain(a, c, 2); fmt.Sprint(got) != "[4 5]" {
			t.Errorf("disk %v: the client gets %v", disk, got)
		}
		r.stop()
	}
}
