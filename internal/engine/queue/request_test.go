package queue

import (
	"math"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func TestStoredRequestAppliesOnce(t *testing.T) {
	finish := func(r *rig, o OpenRequest) { new(receiver).take(r, r.connect(o), math.MaxInt) }
	inDoubt := OpenRequest{SourcesUntil: 20, Stamp: 30}
	// Both nodes have the job after its PUBREC, but only the first one has the request.
	for name, tc := range map[string]struct {
		run  func(one, two *rig)
		want fate.Action
	}{
		"a merge adds it":  {func(one, two *rig) { two.mergeFrom(one); finish(two, OpenRequest{}) }, fate.Retry},
		"a merge keeps it": {func(one, two *rig) { one.mergeFrom(two); finish(one, OpenRequest{}) }, fate.Retry},
		"a reset ends it":  {func(one, _ *rig) { one.must(one.m.Get(sid).BeginReset()); finish(one, OpenRequest{}) }, fate.Complete},

		"the next owner has it":     {func(one, two *rig) { two.mergeFrom(one); one.m.Delete(sid) }, fate.Bury},
		"the store may be outdated": {func(one, two *rig) { two.mergeFrom(one); two.m.Delete(sid) }, fate.Bury},
		"a missing owner has acted on it": {func(one, two *rig) {
			two.mergeFrom(one)
			finish(one, OpenRequest{})
			finish(two, inDoubt)
			two.mergeFrom(one)
			finish(two, OpenRequest{})
		}, fate.Retry},
		"a missing owner has not": {func(one, two *rig) {
			two.mergeFrom(one)
			a := two.connect(inDoubt)
			pid := pullAfterDisk(a)[0].PacketID
			two.must(a.Pubcomp(pid))
			pullAfterDisk(a)
			two.m.SetMissing(sid, 0, alwaysTheirs)
			two.must(a.Pubcomp(pullAfterDisk(a)[0].PacketID))
			pullAfterDisk(a)
		}, fate.Retry},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoNodes(t, func(t *testing.T, one, two *rig) {
				d := offerOf(1)
				d.Group, d.Filter, d.Job.Since = "g", "t", 1
				a := one.connect(OpenRequest{})
				one.must(one.enqueue(d))
				pid := pullAfterDisk(a)[0].PacketID
				one.must(a.Pubrec(pid, packet.Success))
				detachDurable(a)
				two.reopen(OpenRequest{})
				two.mergeFrom(one)
				a = one.connect(OpenRequest{})
				one.must(a.RecordRequest(pid, RequestRetry, Failure{}))
				detachDurable(a)

				g := &fakeGroups{finished: map[fate.Action][]string{}}
				one.m.SetGroups(g)
				two.m.SetGroups(g)
				if tc.run(one, two); len(g.finished) != 1 || len(g.finished[tc.want]) != 1 {
					t.Errorf("the outcome is %v, want action %v", g.finished, tc.want)
				}
			})
		})
	}
}
