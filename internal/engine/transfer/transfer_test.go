package transfer

import (
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

var testEnv = Env{Limits: Limits{Messages: 256, Nodes: 8}, Now: 1000}

func testKey(sequence int) Key {
	return KeyOf(message.ID{Origin: 7, Sequence: uint64(sequence)}, "", "")
}

// TestStoredFormats pins the values that released versions have written to disk.
func TestStoredFormats(t *testing.T) {
	id := message.ID{Origin: 7, Incarnation: 2, Sequence: 5}
	if got, want := KeyOf(id, "g", "t"), (Key{Origin: 7, Incarnation: 2, Mark: 0x50afe87}); got != want {
		t.Errorf("key %+v, want %+v", got, want)
	}
	pull := Pull{Source: 7, Epoch: message.Epoch{Cluster: 1, Generation: 2, Index: 3}, Since: 4, Next: 258}
	progress := pull.EncodeProgress()
	if string(progress) != "0000000000000001.2.3/4/\x00\x00\x00\x00\x00\x00\x01\x02" || pull.DecodeProgress(progress) != 258 {
		t.Errorf("progress %q is read as %d", progress, pull.DecodeProgress(progress))
	}
	if pull.Since++; pull.DecodeProgress(progress) != 0 {
		t.Error("the progress of an earlier ownership is used")
	}

	const record = `{"Format":1,"Doubts":[{"Source":7,"Epoch":{"Cluster":1,"Generation":2,"Index":3},"Seqs":[4,5]}]}`
	var s State
	lists, err := s.RestoreUnconfirmed([]byte(record))
	if err != nil || !slices.Equal(slices.Concat(lists...), []uint64{4, 5}) || string(s.EncodeUnconfirmed()) != record {
		t.Errorf("read %v, %v; wrote %s", lists, err, s.EncodeUnconfirmed())
	}
	for _, bad := range []string{"{", "[]", `{"Format":2}`, `{"Format":1,"Doubts":[null]}`} {
		if _, err := s.RestoreUnconfirmed([]byte(bad)); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

// TestLongRing checks that a long ring is searched through its index, and that the index follows changes.
func TestLongRing(t *testing.T) {
	const n = 60_000
	var s State
	for i := range n {
		s.keys.put(testKey(2*i+2), untilImported, testEnv)
	}
	s.Revoke(testKey(8))
	s.keys.put(testKey(7), untilImported, testEnv)
	s.EndSources(testEnv)
	s.Receive(testKey(9), testEnv) // replaces another key
	if s.keys.rings[0].slots == nil {
		t.Fatal("the ring has no index")
	}
	left := 0
	for i := range n {
		if s.HasReceived(testKey(2*i + 2)) {
			left++
		}
	}
	if has := func(i int) bool { return s.HasReceived(testKey(i)) }; has(8) || has(11) || !has(7) || !has(9) || left != n-2 {
		t.Errorf("8: %v, 11: %v, 7: %v, 9: %v, and %d others", has(8), has(11), has(7), has(9), left)
	}
}

// TestImportedIsBounded checks the limit of the memory for duplicates between sources.
func TestImportedIsBounded(t *testing.T) {
	var s State
	p := Part{Pull: Pull{Source: 2, SeveralSources: true}}
	for i := range uint64(maxImported + 3) {
		p.Messages = append(p.Messages, msgstore.Stored{Message: &message.Message{ID: message.ID{Origin: 7, Sequence: i + 1}}, Entry: msgstore.Entry{QoS: 2}})
	}
	if r, _ := s.Import(p, testEnv); r.Untracked != 3 || len(r.Enqueue) != len(p.Messages) || len(s.imported) != maxImported {
		t.Errorf("%d are enqueued, %d tracked, %d untracked", len(r.Enqueue), len(s.imported), r.Untracked)
	}
	p.Source, p.Messages = 3, p.Messages[:1] // its key has been overwritten
	if r, _ := s.Import(p, testEnv); len(r.Enqueue) != 0 {
		t.Error("a duplicate from another source is enqueued")
	}
}

// TestDeliveryDoesNotAllocate checks the transitions that run for each QoS 2 message from another node.
func TestDeliveryDoesNotAllocate(t *testing.T) {
	var s State
	sequence := 0
	deliver := func() {
		if sequence++; s.Check(testKey(sequence), testEnv.Limits) == New {
			s.Receive(testKey(sequence), testEnv)
		}
	}
	for range testEnv.Messages {
		deliver()
	}
	if n := testing.AllocsPerRun(1000, deliver); n != 0 {
		t.Errorf("%v allocations per message", n)
	}
}

// Several restarts of a cluster create many incarnations while a publisher is still resending its message.
func TestRecentKeysOutliveTheLimitOfNodes(t *testing.T) {
	for name, c := range map[string]struct {
		restarts uint32
		seconds  int64
		isKept   bool
	}{
		"recent":         {restarts: 31, seconds: 29, isKept: true},
		"old":            {restarts: 8, seconds: 31},
		"too many rings": {restarts: 32},
	} {
		var keys Keys
		env := testEnv
		env.ProtectFor = 30
		keys.Add(testKey(1), env)
		env.Now += c.seconds
		for i := range c.restarts {
			keys.Add(KeyOf(message.ID{Origin: 7, Incarnation: i + 1, Sequence: 1}, "", ""), env)
		}
		if got := keys.Has(testKey(1)); got != c.isKept {
			t.Errorf("%s: the key is kept: %v, want %v", name, got, c.isKept)
		}
	}
}
