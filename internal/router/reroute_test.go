package router

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/message"
	"github.com/mqadmin/mqadmin/internal/meta/state"
	"github.com/mqadmin/mqadmin/internal/peer"
)

func TestReroute(t *testing.T) {
	w := newWorld(t, nil)
	sub := func(filters ...string) (out []message.Subscription) {
		for _, f := range filters {
			out = append(out, message.Subscription{Filter: f, QoS: 1})
		}
		return out
	}
	elsewhere := message.SessionID{Mountpoint: "mp", ClientID: "elsewhere"}
	w.meta.subs = map[message.SessionID][]message.Subscription{
		clientID("here"): sub("a/+", "a/#"), clientID("there"): sub("a/b"), clientID("no match"): sub("x", "$share/g/a/b"), elsewhere: sub("#"),
	}
	moved := []*state.Session{
		{ID: clientID("here"), Owner: self}, {ID: clientID("there"), Owner: other}, {ID: clientID("no match"), Owner: self}, {ID: elsewhere, Owner: self},
	}
	var got error
	calls := 0
	reroute, frame := w.RerouteTo(moved), peer.Frame{Kind: peer.FramePublish, Message: &message.Message{Topic: "a/b", QoS: 2}}
	reroute(frame, func(err error) { got = err; calls++ })
	if got != nil || calls != 1 {
		t.Fatalf("%v, %d calls", got, calls)
	}
	if names := w.queues.names(); !slices.Equal(names, []string{"here"}) || len(w.queues.got["here"]) != 1 || !w.queues.got["here"][0].MayRepeat {
		t.Errorf("delivered %v", w.queues.got)
	}
	if len(w.links.sent) != 1 || w.links.sent[0].Session != clientID("there") || w.links.sent[0].RefuseIfOffline {
		t.Errorf("sent %+v", w.links.sent)
	}
	w.links.answer = func(message.NodeID, peer.Frame) (peer.Code, error) { return 0, peer.ErrLinkDown }
	reroute(frame, func(err error) { got = err })
	if !errors.Is(got, peer.ErrLinkDown) {
		t.Errorf("a node that cannot be reached: %v", got)
	}
}

// The cost of a spooled message does not grow with the sessions that do not receive it.
func TestRerouteCost(t *testing.T) {
	w := newWorld(t, nil)
	cost := func(sessions int) float64 {
		var moved []*state.Session
		for i := range sessions {
			id := fmt.Sprint(i)
			w.meta.subs[clientID(id)] = []message.Subscription{{Filter: "a/" + id + "/+", QoS: 1}}
			moved = append(moved, &state.Session{ID: clientID(id), Owner: self})
		}
		reroute, f := w.RerouteTo(moved), peer.Frame{Kind: peer.FramePublish, Message: &message.Message{Topic: "a/7/b", QoS: 1}}
		const rounds, frames = 10, 200
		fastest := time.Hour // other processes may interrupt a round
		for range rounds {
			began := time.Now()
			for range frames {
				reroute(f, func(error) {})
			}
			fastest = min(fastest, time.Since(began))
		}
		if n := len(w.queues.got["7"]); n != rounds*frames {
			t.Fatalf("session 7 received %d messages of %d", n, rounds*frames)
		}
		delete(w.queues.got, "7")
		return fastest.Seconds()
	}
	if few, many := cost(10), cost(10_000); many > 50*few {
		t.Errorf("%.1f ms with 10 sessions, %.1f ms with 10,000", 1000*few, 1000*many)
	}
}

// TestDiscard: spooled messages for an unreachable node are deleted if only sessions that have
// ended want them. A session that moves away from that node meanwhile still gets its messages.
func TestDiscard(t *testing.T) {
	w := newWorld(t, nil)
	w.meta.sessions[clientID("gone")] = nil
	publish := func(topic string, index uint64) peer.Frame {
		return peer.Frame{Kind: peer.FramePublish, Applied: index, Message: &message.Message{Topic: topic, QoS: 1}}
	}
	direct := func(id, group string) peer.Frame {
		return peer.Frame{Kind: peer.FrameDirect, Message: &message.Message{Topic: "t", QoS: 1}, Session: clientID(id), Group: group}
	}
	w.links.spooled = []peer.Frame{
		publish("stays/1", 5), publish("ended", 5), publish("ended", 6), publish("moved", 5), direct("there", ""), direct("gone", ""), direct("gone", "g"),
	}
	elsewhere := message.SessionID{Mountpoint: "elsewhere", ClientID: "c"}
	w.meta.subs = map[message.SessionID][]message.Subscription{
		clientID("stays"): {{Filter: "stays/+"}, {Filter: "$share/g/ended"}}, clientID("moved"): {{Filter: "moved"}}, elsewhere: {{Filter: "#"}},
	}
	n := w.DiscardSpooled(other, 5, []*state.Session{{ID: clientID("stays"), Owner: other}, {ID: clientID("moved"), Owner: self}, {ID: elsewhere, Owner: other}})
	if want := []int{1, 5}; n != len(want) || !slices.Equal(w.links.recalled, want) {
		t.Errorf("%d frames went, %v, want %v", n, w.links.recalled, want)
	}
}
