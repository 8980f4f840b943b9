package router

import (
	"context"
	"fmt"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestFramesAlike: consecutive frames share a cached match only while the result is the same for
// both.
func TestFramesAlike(t *testing.T) {
	w := newWorld(t, nil)
	frame := func(topic, publisher string) string {
		t.Helper()
		w.forget()
		f := &peer.Publish{Applied: w.meta.Applied(), Message: &message.Message{Topic: topic, Publisher: publisher}}
		w.Receive(context.Background(), peer.Identity{Node: other}, f, func(c peer.Code) {
			if c != peer.CodeAccepted {
				t.Error(c)
			}
		})
		names := ""
		for _, n := range w.names() {
			names += n
		}
		return names
	}
	subscribe := func(id, filter string) func() {
		return func() { w.subscribe(t, id, message.Subscription{Filter: filter, NoLocal: true}) }
	}
	for _, s := range []struct {
		change           func()
		topic, publisher string
		want             string
	}{
		{nil, "t", "p", ""},
		{subscribe("a", "t"), "t", "p", "a"},
		{nil, "t", "p", "a"},
		{subscribe("c", "t"), "t", "p", "ac"}, // a change without a metadata index
		{func() { w.RemoveClean(clientID("c")) }, "t", "p", "a"},
		{nil, "t", "a", ""},
		{nil, "t", "p", "a"},
		{nil, "u", "p", ""},
		{subscribe("b", "+"), "u", "p", "b"},
		{nil, "t", "p", "ab"},
		{func() {
			if _, err := w.Unsubscribe(t.Context(), session.Subject{ID: clientID("a")}, []string{"t"}); err != nil {
				t.Error(err)
			}
		}, "t", "p", "b"},
		{func() { w.RemoveClean(clientID("b")) }, "t", "p", ""},
	} {
		if s.change != nil {
			s.change()
		}
		if got := frame(s.topic, s.publisher); got != s.want {
			t.Errorf("%+v: delivered to %q", s, got)
		}
	}
}

// TestMemoryOfLargeMatches: of the results with very many sessions only the last one is kept.
func TestMemoryOfLargeMatches(t *testing.T) {
	var m recentMatches
	match := func(topic string, sessions int) *scratch {
		s := m.find(topic, 0)
		s.reset()
		for i := range sessions {
			s.addHit(clientID(fmt.Sprint(i)), subOptions{})
		}
		s.input = matchInput{topic: topic}
		m.limitMemory(s)
		return s
	}
	first := match("a", 2*largeMatch)
	other := "b"
	for m.find(other, 0) == first { // the seed of the hash is random
		other += "b"
	}
	if match("c", 3); len(first.hits) == 0 && m.find("c", 0) != first {
		t.Error("a small result replaces a large one")
	}
	second := match(other, 2*largeMatch)
	if cap(first.hits) > 0 || first.isResultOf(&message.Message{Topic: "a"}, forAll, 0) || len(second.hits) != 2*largeMatch {
		t.Errorf("%d sessions are kept of the first result, %d of the second", cap(first.hits), len(second.hits))
	}
	if m.find("c", 1); len(second.hits) > 0 {
		t.Error("a result refers to sessions after a change of the tables")
	}
}
