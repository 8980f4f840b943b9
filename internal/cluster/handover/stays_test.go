package handover

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// newIncompleteWorld queues two messages on a. The third node is down, so after a move a remains a source, and the owner keeps
// its progress.
func newIncompleteWorld(t *testing.T) (w *world, a, b *node) {
	w = newWorld(t)
	a, b = w.nodes[1], w.nodes[2]
	a.connect()
	a.deliver("1", "2")
	w.setDown(w.nodes[3], true)
	return w, a, b
}

// A node that has served without a majority can own a session again before it knows where the session has been meanwhile.
// Its progress from the earlier pull must not confirm the messages of that stay.
func TestOutdatedOwnerConfirmsNothing(t *testing.T) {
	w, a, b := newIncompleteWorld(t)
	b.connect()
	b.await(incomplete)
	outdated, _ := w.Session(sid)
	a.connect()
	a.deliver("3")
	w.register(b)
	if _, err := b.receiver.pullQueue(t.Context(), outdated, outdated.Sources[0], func(bool) {}); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("the source has not refused the request: %v", err)
	}
	if info, _ := a.queues.Info(sid); info.Pending+info.Inflight != 3 {
		t.Errorf("%d of 3 messages are left", info.Pending+info.Inflight)
	}
}

// A source has served the session without a majority, and its registration has lost. The messages that it has fetched
// meanwhile have lower sequence numbers than those that the owner has confirmed.
func TestSourceHasServedAlone(t *testing.T) {
	w, a, b := newIncompleteWorld(t)
	_, att, c := b.connect()
	b.await(incomplete)
	c.receive(t, att, 2)

	alone := openRequest()
	alone.Epoch, alone.Importing, alone.Returning = message.Epoch{Cluster: 1, Index: state.OverlayIndex(1)}, true, true
	if _, err := a.queues.Open(alone); err != nil {
		t.Fatal(err)
	}
	m := &message.Message{ID: message.ID{Origin: 8, Sequence: 1}, Topic: "t", Payload: []byte("3"), QoS: 1}
	part := queue.Part{Entries: []queue.Stored{{Seq: 1, Message: m, Entry: msgstore.Entry{QoS: 1}}}, Next: 2}
	if err := a.queues.Import(t.Context(), sid, part, queue.ImportPart{Source: 3, Next: 2}); err != nil {
		t.Fatal(err)
	}
	w.change(func(s *state.Session) {
		s.Sources = append([]state.Source{{Node: a.id, Epoch: alone.Epoch}}, s.Sources...)
	})
	w.setDown(w.nodes[3], false)
	b.receiver.Retry()
	if diff := cmp.Diff([]string{"3"}, c.receive(t, att, 1)); diff != "" {
		t.Error(diff)
	}
	b.await(complete)
}

func TestOnlyTheOwnerHasAPreviousStay(t *testing.T) {
	for _, c := range []struct {
		name          string
		owner, source message.NodeID
		want          uint64
	}{
		{"returned", 1, 1, 10},
		{"first stay", 1, 2, 0},
		{"passed", 2, 1, 0},
	} {
		s := &state.Session{Owner: c.owner, Since: 10, Sources: []state.Source{{Node: c.source}}}
		if got := returnedAt(s, 1); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}
