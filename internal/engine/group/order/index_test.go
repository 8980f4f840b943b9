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

func refOf(since ticket.Time, s testSegment) Ref[testSegment] {
	return Ref[testSegment]{Job: Job{Since: since}, Segment: s, Seq: uint64(since)}
}

// expectTurns removes the jobs that may be dispatched, and compares their times.
func expectTurns(t *testing.T, x *Index[testSegment], g Group, want ...ticket.Time) {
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

func TestTopicsTakeTurnsAndLeaveNothing(t *testing.T) {
	x, g := new(Index[testSegment]), Group{Pool: newPool(dispatch.Member{})}
	x.Add(1, refOf(13, freshSegment))
	x.Add(1, refOf(12, returnedSegment))
	x.Add(1, refOf(11, returnedSegment))
	x.Add(2, refOf(21, freshSegment))
	x.Add(2, refOf(22, freshSegment))
	x.Add(3, refOf(32, freshSegment))
	x.Add(3, refOf(31, retrySegment))
	x.Remove(3, refOf(99, freshSegment))
	x.Remove(9, refOf(99, freshSegment))
	expectTurns(t, x, g, 11, 21, 12, 22, 13)
	x.Remove(3, refOf(31, retrySegment))
	expectTurns(t, x, g, 32)
	if x.Len() != 0 || x.flows != nil {
		t.Errorf("%d jobs and %d topics are left", x.Len(), len(x.flows))
	}
}

func TestTopicThatWasEmptiedInItsLineContinuesWithCredit(t *testing.T) {
	x, g := new(Index[testSegment]), Group{Pool: newPool(dispatch.Member{})}
	w := g.Pool.Find("")
	g.Pool.RecordCredit(w, 1, dispatch.Credit{})
	x.Add(testTopic, refOf(1, freshSegment))
	expectTurns(t, x, g)
	x.Remove(testTopic, refOf(1, freshSegment))
	expectTurns(t, x, g)
	x.Add(testTopic, refOf(2, freshSegment))
	expectTurns(t, x, g)
	if x.Wake(w); x.HasTurns() || x.Choose(g, testTopic+1, Job{Since: 3}) != nil {
		t.Error("a member without room gets a turn")
	}
	g.Pool.RecordCredit(w, 1, dispatch.Credit{Room: 1})
	x.Wake(w)
	expectTurns(t, x, g, 2)
}

func TestOnlyOldClaimsOfSomeTopicsAreChecked(t *testing.T) {
	x, w := new(Index[testSegment]), newPool(dispatch.Member{Node: 2}).Find("")
	for topic := range uint64(5) {
		x.RecordDispatch(topic, Job{Since: 1}, Dispatch{Worker: w})
	}
	for _, c := range []struct{ limit, want int }{{9, 0}, {9, 5}, {3, 3}} {
		x.CheckClaims(c.limit, func(Dispatch) Progress { return Sent })
		if got := len(slices.Collect(x.TakeNotes)); got != c.want {
			t.Errorf("%d questions with the limit %d, want %d", got, c.limit, c.want)
		}
	}
}

// A node with release 0.5.0 asks only about its latest dispatch, and needs the time of the oldest job to shorten its claim.
func TestAnswerNamesTheOldestJobOfTheAskingNode(t *testing.T) {
	x := new(Index[testSegment])
	x.RecordArrival(testTopic, Job{Since: 5}, Dispatch{ID: ticket.ID{Time: 1}, From: 3})
	x.RecordArrival(testTopic, Job{Since: 10}, Dispatch{ID: ticket.ID{Time: 2}, From: 2})
	x.RecordArrival(testTopic, Job{Since: 20}, Dispatch{ID: ticket.ID{Time: 3}, From: 2})
	for id, want := range map[ticket.Time]ticket.Time{3: 10, 4: timeFinished} {
		n := Note{Peer: 2, IsQuestion: true, Topic: testTopic, DispatchID: ticket.ID{Time: id}, Time: 20}
		x.Receive(n)
		n.IsQuestion, n.Time = false, want
		if got := slices.Collect(x.TakeNotes); !slices.Equal(got, []Note{n}) {
			t.Errorf("got %+v, want %+v", got, n)
		}
	}
}
