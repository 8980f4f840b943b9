package router

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// gone is a node that is not a member.
const gone = message.NodeID(9)

// reroute returns the part of a frame for the node gone that stays in the spool.
func (w *world) reroute(t *testing.T, f peer.Frame, isForeign bool) (rest peer.Frame) {
	t.Helper()
	calls := 0
	w.Reroute(gone, f, isForeign, func(got peer.Frame) { rest = got; calls++ })
	if calls != 1 {
		t.Fatalf("done was called %d times", calls)
	}
	return rest
}

func TestRerouteDeliversToTheRecipientsOnly(t *testing.T) {
	w := newAddressingWorld(t)
	former := []state.Source{{Node: gone, Until: 5}}
	w.putDurable("here", state.Session{Owner: self, Sources: former})
	w.putDurable("there", state.Session{Owner: other, Sources: former})
	w.putDurable("had moved", state.Session{Owner: self, Sources: former})
	w.meta.sessions[clientID("ended")] = nil
	if rest := w.reroute(t, addressedTo(1, "ended", "here", "there"), false); rest != nil {
		t.Errorf("%+v stays in the spool", rest)
	}
	if names := w.queues.names(); !slices.Equal(names, []string{"here"}) || !w.queues.got["here"][0].MayRepeat {
		t.Errorf("delivered %v", w.queues.got)
	}
	if len(w.links.sent) != 1 || w.links.sent[0].Session != clientID("there") || w.links.sent[0].RefuseIfOffline {
		t.Errorf("sent %+v", w.links.sent)
	}
	if n := w.countLosses(); n != 1 {
		t.Errorf("%d losses are counted for the session that has ended", n)
	}
}

// A frame of an older version goes to the sessions that the node owned at its index.
func TestRerouteByIndex(t *testing.T) {
	w := newWorld(t, nil)
	w.putDurable("moved before", state.Session{Owner: self, Since: 10, Sources: []state.Source{{Node: gone, Until: 10}}})
	w.putDurable("moved after", state.Session{Owner: self, Since: 20, Sources: []state.Source{{Node: gone, Until: 20}}})
	w.reroute(t, &peer.Publish{Applied: 15, Message: &message.Message{Topic: "t", QoS: 2}}, false)
	if names := w.queues.names(); !slices.Equal(names, []string{"moved after"}) {
		t.Errorf("delivered to %v", names)
	}
}

// The spool keeps a frame for exactly those sessions that do not have its message.
func TestRerouteKeepsTheRest(t *testing.T) {
	w := newAddressingWorld(t)
	w.putDurable("here", state.Session{Owner: self})
	w.putDurable("unreachable", state.Session{Owner: other})
	w.meta.sessions[clientID("not joined")] = nil
	w.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) { return 0, peer.ErrBufferFull }
	rest, _ := w.reroute(t, addressedTo(1, "here", "not joined", "unreachable"), true).(*peer.Publish)
	if d := cmp.Diff(addressedTo(1, "not joined", "unreachable").Recipients, rest.Recipients); d != "" || w.countLosses() != 0 {
		t.Errorf("%d losses; %s", w.countLosses(), d)
	}
	forGroup := &peer.Direct{Session: clientID("not joined"), Group: "g", Filter: "t", Spooled: true, Message: rest.Message}
	if got := w.reroute(t, forGroup, true); got != peer.Frame(forGroup) {
		t.Errorf("a message for a group that may still arrive became %+v", got)
	}
}

// Spooled messages for an unreachable node are deleted if only sessions that have ended want them. A session that
// moves away from that node meanwhile still gets its messages.
func TestDiscard(t *testing.T) {
	w := newAddressingWorld(t)
	w.meta.sessions[clientID("gone")] = nil
	w.putDurable("moved", state.Session{Owner: self, Since: 6, Sources: []state.Source{{Node: other, Until: 6}}})
	w.putDurable("restarted", state.Session{Owner: self, Since: 6, CleanStartStamp: 1})
	byIndex := func(topic string, index uint64) peer.Frame {
		return &peer.Publish{Applied: index, Message: &message.Message{Topic: topic, QoS: 1}}
	}
	direct := func(id, group string) peer.Frame {
		return &peer.Direct{Message: &message.Message{Topic: "t", QoS: 1}, Session: clientID(id), Group: group}
	}
	w.links.spooled = []peer.Frame{
		byIndex("t", 5), byIndex("ended", 5), byIndex("ended", 6), direct("moved", ""), direct("gone", ""), direct("gone", "g"),
		addressedTo(5, "gone", "moved"), addressedTo(5, "gone", "restarted"),
	}
	n := w.DiscardSpooled(other, 5)
	if want := []int{1, 4, 7}; n != len(want) || !slices.Equal(w.links.recalled, want) || w.countLosses() != 4 {
		t.Errorf("%d frames went, %v, want %v; %d losses", n, w.links.recalled, want, w.countLosses())
	}
}
