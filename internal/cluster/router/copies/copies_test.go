package copies

import (
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Nothing is left of a copy once the client has the message. (The other cases need two routers, and are
// tested with them.)
func TestNothingIsLeft(t *testing.T) {
	var one, two *Table
	one = New(Config{IsCutOff: func(message.NodeID) bool { return false }, SendNote: func(_ message.NodeID, n Note) { two.OnNote(1, n) }})
	two = New(Config{IsCutOff: func(message.NodeID) bool { return false }, SendNote: func(_ message.NodeID, n Note) { one.OnNote(2, n) }})
	f := peer.Direct{Clean: true, QoS: 2, Group: "g", Filter: "t", Message: &message.Message{ID: message.ID{Sequence: 1}, QoS: 2, Payload: []byte("1")}}
	if _, err := one.Keep(2, &f); err != nil {
		t.Fatal(err)
	}
	remote, allowed := two.Track(peer.Identity{Node: 1}, &f), false
	remote.Ask(func(ok bool) { allowed = ok })
	remote.Delete()
	if !allowed || one.Count() != 0 || one.bytes[2] != 0 || len(two.remote) != 0 {
		t.Errorf("allowed %v, %d copies of %d bytes, %d known to the other node", allowed, one.Count(), one.bytes[2], len(two.remote))
	}
}

func TestNotesRoundTrip(t *testing.T) {
	want := []Note{
		{AskToSend, Key{message.ID{Origin: 1, Incarnation: 2, Sequence: 3}, "g", "a/#"}, 7},
		{Delete, Key{message.ID{Sequence: 1 << 60}, "", ""}, 0},
	}
	b := AppendNotes(nil, want)
	got, err := DecodeNotes(b)
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%v %v", got, err)
	}
	for i := range b {
		if list, err := DecodeNotes(b[:i]); err == nil && len(list) > 1 {
			t.Errorf("%d of %d bytes were taken for all", i, len(b))
		}
	}
}
