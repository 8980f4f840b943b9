package dispatch

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

func TestDrainLimitsOnlyJobsFromABacklog(t *testing.T) {
	const places = 64
	w := worker{work: 200, refill: ms, backlogBytes: drainBytes/places - entryBytes}
	if w.run(5000); w.mostJobs > places {
		t.Errorf("it has had %d jobs from a backlog, want at most %d", w.mostJobs, places)
	}
	w.backlogBytes = 0
	if w.run(20_000); w.mostJobs < 4*places {
		t.Errorf("after the backlog, it has had only %d jobs", w.mostJobs)
	}
}

func TestMembersShareADrain(t *testing.T) {
	var d Drain
	accounts := make([]Account, 4)
	for i, step := range []struct{ members, want int }{{4, 25}, {1, 25}, {1, 100}, {2, 50}} {
		now, got := ticket.Time(i+1)*activeTime, 0
		for k := range step.members {
			a := &accounts[k]
			a.window.jobTime = ms
			a.Open(ticket.ID{Run: 1, Time: now}, Job{Since: now, Bytes: drainBytes/100 - entryBytes, IsFromBacklog: true})
			d.AssignPlaces(a, now)
			got = d.AssignPlaces(a, now)
		}
		if got != step.want {
			t.Errorf("period %d: each of %d members has %d places, want %d", i, step.members, got, step.want)
		}
	}
}
