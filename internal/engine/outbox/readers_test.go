package outbox

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func (*rig) HasReaders(message.NodeID) bool       { return true }
func (r *rig) IsReaderBehind(message.NodeID) bool { return r.isBehind }

func (*rig) FindRoutes(message.NodeID, *message.Message) []Route { return []Route{{Filter: "#"}} }

func (r *rig) ReportMissed(_ message.NodeID, missed *Missed, _ wake.Waker, done func(bool)) bool {
	r.events = append(r.events, fmt.Sprint("missed ", missed.Routes))
	go done(true)
	return true
}

func cleanTarget() Target { return Target{Kind: ToCleanSessions, Node: 1} }

func TestCleanSessionsGiveWayAndAreToldFirst(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.change(func() { r.isDown = true })
		for range 10 {
			if err := r.add(cleanTarget(), false); err != nil {
				t.Fatal(err)
			}
		}
		if err := r.add(sessionTarget(), false); err != nil {
			t.Errorf("a durable session has no room: %v", err)
		}
		if acks := r.takeEvents(); len(acks) != 11 || r.countLosses() != 9 {
			t.Errorf("%d losses, and the answers %q", r.countLosses(), acks)
		}
		r.restart()
		r.change(func() { r.isDown = false })
		events := r.takeEvents()
		report, offer := slices.Index(events, "missed map[{ #}:true]"), slices.Index(events, "offer 2 to 1 in doubt")
		if report < 0 || offer < report {
			t.Errorf("got %q", events)
		}
	})
}

func TestBacklogWaitsForItsReaderForALimitedTime(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.change(func() { r.isDown, r.cfg.MaxBytes = true, 0 })
		const count = 600 // several pages
		for range count {
			r.add(cleanTarget(), false)
		}
		r.takeEvents()
		r.change(func() { r.isDown, r.isBehind = false, true })
		if offers := r.takeEvents(); len(offers) == 0 || len(offers) > 10 || !r.IsPacing() {
			t.Errorf("a reader that is behind was offered %d messages at once", len(offers))
		}
		time.Sleep(catchUpTime)
		r.takeEvents()
		if len(r.answers) != count || r.IsPacing() {
			t.Errorf("the other readers have got only %d messages", len(r.answers))
		}
	})
}
