package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// longestRetention is a little more than reassign_after, for which a group expects lost members, plus the ten minutes for which its
// counters outlive it.
const longestRetention = 22 * time.Minute

// checksResidue is true for one seed in ten, because the wait triples the time of a run. These seeds are even and odd in turn, so that
// they include all shapes of clusters.
func (p *plan) checksResidue() bool {
	return (p.seed+p.seed/10)%10 == 2 && (p.hardware != nil || p.jobs != nil)
}

// checkResidue lets all clients leave, and waits until the nodes keep about as much as they did at the start.
func (w *workload) checkResidue(start simulation.Footprint) {
	w.deleteEverything()
	var err error
	for end := time.Now().Add(longestRetention); time.Now().Before(end) && !w.hasFailed(); {
		time.Sleep(time.Minute + 2*time.Second)
		var now simulation.Footprint
		if now, err = w.c.MeasureFootprint(); err == nil {
			err = compareFootprint(now, w.findResidueLimits(start, now[simulation.TakenSegments]))
		}
		if err == nil {
			return
		}
	}
	if err != nil {
		for _, n := range w.nodes() {
			err = fmt.Errorf("%w\n%s", err, n.DescribeStore())
		}
		w.fail(record.KindResidue, "%v", err)
	}
}

// findResidueLimits adds the records with which a node recognizes a repeated job. It has one note for its clean members, and one for
// each durable member. A note has some spans for each process. The notes of taken segments stay until the next start of their node.
func (w *workload) findResidueLimits(start simulation.Footprint, taken int) simulation.Footprint {
	notes := 1
	for _, s := range w.subs {
		if s.Durable && s.group != "" {
			notes++
		}
	}
	limits, nodes := maps.Clone(start), len(w.nodes())
	limits[simulation.StoredNotes] += notes + taken
	limits[simulation.TakenSegments] = 20 * (nodes - 1)
	limits[simulation.NoteBytes] += notes*(50+100*int(w.c.Effort().Starts)) + 100*taken
	limits[simulation.StoredRecords] += 4 + taken
	limits[simulation.StoredBytes] += 500 + 100*taken
	limits[simulation.MetadataBytes] += 300 * nodes
	limits[simulation.Goroutines] = (start[simulation.Goroutines] + 10*nodes) * nodes * nodes / (w.plan.countMembers() * w.plan.countMembers())
	return limits
}

func compareFootprint(now, limits simulation.Footprint) (err error) {
	for _, q := range slices.Sorted(maps.Keys(now)) {
		if now[q] > limits[q] {
			err = errors.Join(err, fmt.Errorf("%d %s are left; the limit is %d", now[q], q, limits[q]))
		}
	}
	return err
}

// deleteEverything ends all sessions, and deletes the retained messages and the declared groups.
func (w *workload) deleteEverything() {
	w.stopBuiltIns()
	var wg sync.WaitGroup
	leave := func(a *actor, topic string) {
		wg.Go(func() { w.repeat(a.ID+" leaves", func() error { return a.leave(topic) }) })
	}
	for _, s := range w.subs {
		leave(&s.actor, "")
	}
	for _, p := range w.pubs {
		leave(&p.actor, "r/"+p.ID)
	}
	for _, d := range w.devices {
		leave(&d.actor, d.topic())
	}
	wg.Wait()
	w.deleteAddedUsers()
	w.repeat("deleting the groups", func() (err error) {
		store := w.c.Nodes[0].Parts().Meta
		for _, d := range store.View().Declarations() {
			err = errors.Join(err, store.DropGroup(context.Background(), d.Key))
		}
		return err
	})
}

// leave ends the session with a clean one, which deletes the retained message of a topic unless that is empty.
func (a *actor) leave(topic string) error {
	a.Disconnect()
	cl := a.w.newClient(a.ID, 4, false)
	if _, err := cl.Connect(a.node); err != nil {
		return err
	}
	defer cl.Disconnect()
	if topic != "" && !kept(cl, cl.Publish(topic, "", 1, true)) {
		return simulation.ErrNoReply
	}
	return nil
}
