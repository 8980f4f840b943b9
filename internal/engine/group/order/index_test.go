package order

import (
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

const testTopic = 7

type testSegment byte

const (
	noSegment testSegment = iota
	freshSegment
	returnedSegment
	retrySegment
)

func (s testSegment) Kind() Kind { return Kind(s - 1) }

// newPool has one member, which is online and has room.
func newPool(m dispatch.Member) *dispatch.Pool {
	p := new(dispatch.Pool)
	m.IsOnline = true
	p.RecordCredit(p.Apply(dispatch.Change{Member: m}), 1, dispatch.Credit{Room: 1})
	return p
}

func newGroup() *Group {
	return &Group{Pool: newPool(dispatch.Member{}), Horizon: NoLimit, GrantHorizon: NoLimit}
}

func refOf(since ticket.Time, s testSegment) Ref[testSegment] {
	return Ref[testSegment]{Since: since, Segment: s, Seq: uint64(since)}
}

// expectTurns removes the jobs that may be dispatched, and compares their times.
func expectTurns(t *testing.T, x *Index[testSegment], g *Group, want ...ticket.Time) {
	t.Helper()
	var got []ticket.Time
	for x.Review(g, 100); x.HasTurns(); x.Review(g, 100) {
		if turn, ok := x.TakeTurn(g); ok {
			got = append(got, turn.Ref.Since)
			x.Remove(turn.Topic, turn.Ref)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the jobs %v, want %v", got, want)
	}
}

func TestOldestJobGoesFirstAndLeavesNothing(t *testing.T) {
	x, g := new(Index[testSegment]), newGroup()
	x.Add(1, refOf(13, freshSegment))
	x.Add(1, refOf(12, returnedSegment))
	x.Add(1, refOf(11, returnedSegment))
	x.Add(2, refOf(21, freshSegment))
	x.Add(2, refOf(22, freshSegment))
	x.Add(3, refOf(32, freshSegment))
	x.Add(3, refOf(31, retrySegment))
	x.Remove(3, refOf(99, freshSegment))
	x.Remove(9, refOf(99, freshSegment))
	expectTurns(t, x, g, 11, 12, 13, 21, 22)
	x.Remove(3, refOf(31, retrySegment))
	expectTurns(t, x, g, 32)
	if x.Len() != 0 || x.flows != nil {
		t.Errorf("%d jobs and %d topics are left", x.Len(), len(x.flows))
	}
}

func TestTopicThatWasEmptiedInItsLineContinuesWithCredit(t *testing.T) {
	x, g := new(Index[testSegment]), newGroup()
	w := g.Pool.Find("")
	g.Pool.RecordCredit(w, 1, dispatch.Credit{})
	x.Add(testTopic, refOf(1, freshSegment))
	expectTurns(t, x, g)
	x.Remove(testTopic, refOf(1, freshSegment))
	expectTurns(t, x, g)
	x.Add(testTopic, refOf(2, freshSegment))
	expectTurns(t, x, g)
	if x.Wake(w); x.HasTurns() || x.Choose(g, testTopic+1, 3) != nil {
		t.Error("a member without room gets a turn")
	}
	g.Pool.RecordCredit(w, 1, dispatch.Credit{Room: 1})
	x.Wake(w)
	expectTurns(t, x, g, 2)
}

func TestJobsAndRequestsWaitForTheHorizon(t *testing.T) {
	x, g := new(Index[testSegment]), newGroup()
	g.Horizon, g.GrantHorizon = 4, 4
	x.Add(1, refOf(5, freshSegment))
	x.Receive(Note{Peer: 2, Topic: 2, Request: 1, Since: 6, Limit: 9})
	expectTurns(t, x, g)
	g.Horizon = 8
	expectTurns(t, x, g, 5)
	if got := slices.Collect(x.TakeNotes); got != nil {
		t.Errorf("got %+v too early", got)
	}
	g.GrantHorizon = 7
	expectTurns(t, x, g)
	if got, want := slices.Collect(x.TakeNotes), []Note{{Peer: 2, IsAnswer: true, Topic: 2, Request: 1, Limit: 7}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestNoJobFollowsOneForAFormerRegistration(t *testing.T) {
	x, g := new(Index[testSegment]), newGroup()
	first := g.Pool.Find("")
	underway := Dispatched{ID: ticket.ID{Time: 1}, Since: 1, To: ReceiverOf(first), Stage: Underway, Worker: first}
	x.Record(testTopic, underway)
	x.Add(testTopic, refOf(2, freshSegment))
	expectTurns(t, x, g, 2)

	g.Pool.RecordCredit(g.Pool.Apply(dispatch.Change{Member: dispatch.Member{Stamp: 1, IsOnline: true}}), 1, dispatch.Credit{Room: 1})
	x.Reassign()
	x.Add(testTopic, refOf(3, freshSegment))
	expectTurns(t, x, g)
	x.RecordLeft(testTopic, underway.ID)
	expectTurns(t, x, g, 3)
}

func TestLockstepWaitsForTheOldestJob(t *testing.T) {
	x, g := new(Index[testSegment]), newGroup()
	other := g.Pool.Apply(dispatch.Change{Member: dispatch.Member{ClientID: "other", IsOnline: true}})
	topics := map[bool]uint64{}
	for topic := range uint64(20) {
		topics[g.Pool.FindByTopic(topic, nil) == other] = topic
	}
	g.Pool.RecordCredit(other, 1, dispatch.Credit{})
	x.Add(topics[false], refOf(1, freshSegment))
	x.Add(topics[true], refOf(2, freshSegment))
	x.Add(topics[false], refOf(3, freshSegment))
	g.IsLockstep = true
	expectTurns(t, x, g, 1)
	g.IsLockstep = false
	expectTurns(t, x, g, 3)
	x.Add(topics[false], refOf(4, freshSegment))
	g.IsLockstep = true
	g.Pool.RecordCredit(other, 2, dispatch.Credit{Room: 1})
	expectTurns(t, x, g, 2, 4)
}
