package order

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/test/suite"
)

func TestJobsKeepTheirOrderWhenOthersAreRemoved(t *testing.T) {
	for seed := range uint64(50) {
		x, rng := new(Index[testSegment]), rand.New(rand.NewPCG(seed, 0))
		var refs []Ref[testSegment]
		for since := range ticket.Time(100) {
			ref := refOf(since, freshSegment)
			ref.Seq %= 30 // as if the jobs came from several segments
			if since < 40 {
				ref.Segment = returnedSegment
			}
			x.Add(testTopic, ref)
			refs = append(refs, ref)
			for len(refs) > 0 && rng.IntN(3) == 0 {
				i := rng.IntN(len(refs))
				x.Remove(testTopic, refs[i])
				x.Remove(testTopic, refs[i])
				refs = slices.Delete(refs, i, i+1)
			}
		}
		var want []ticket.Time
		for _, ref := range refs {
			want = append(want, ref.Since)
		}
		expectTurns(t, x, newGroup(), want...)
		if x.Len() != 0 || x.flows != nil {
			t.Errorf("seed %d: %d jobs and %d topics are left", seed, x.Len(), len(x.flows))
		}
	}
}

// A linear search would take a thousand times as long, so the limit can be generous.
func TestRemovingJobsBehindOthersCostsAsMuchAsAddingThem(t *testing.T) {
	const jobs = 100_000
	for _, s := range []testSegment{freshSegment, returnedSegment} {
		x := new(Index[testSegment])
		adding := suite.CPUTime(t, func() {
			for since := range ticket.Time(jobs) {
				x.Add(testTopic, refOf(since, s))
			}
		})
		removing := suite.CPUTime(t, func() {
			for since := range ticket.Time(jobs / 2) {
				x.Remove(testTopic, refOf(jobs/2+since, s))
			}
		})
		if x.Len() != jobs/2 || removing.Seconds() > 30*max(adding.Seconds(), 0.02) {
			t.Errorf("adding took %v, and removing took %v and left %d jobs", adding, removing, x.Len())
		}
	}
}
