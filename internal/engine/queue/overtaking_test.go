package queue

import (
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
)

func TestOvertakingJobReturnsWhenItsDoubtEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, g := newRig(t, true), &fakeGroups{finished: map[fate.Action][]string{}}
		defer r.stop()
		r.m.SetGroups(g)
		a := r.connect(OpenRequest{SourcesUntil: 20, Stamp: 20, WillFetch: true})
		for i := 1; i <= 2; i++ {
			d := offerOf(i)
			d.QoS, d.Group, d.Filter, d.Stamp = 2, "g", "t", 10
			d.Job.Since, d.Job.DispatchID, d.MustReturn = 1, d.Ticket.ID, i == 2
			r.must(r.enqueue(d))
		}
		r.m.SetMissing(sid, 20, alwaysTheirs)
		r.same(nil, g.finished[fate.Return])
		r.m.SetMissing(sid, 0, alwaysTheirs)
		r.same([]string{"2"}, g.finished[fate.Return])
		r.expect(a, "1")
	})
}
