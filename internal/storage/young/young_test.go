package young

import (
	"bytes"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// writer applies each write to a state, and keeps it for replays.
type writer struct {
	t      testing.TB
	state  *State
	writes []Write
	next   uint64
}

func newWriter(t testing.TB) *writer { return &writer{t: t, state: NewState(), next: 1} }

// write builds a write for the queues 1 and 2.
func (w *writer) write(build func(b *Builder, first, second Ref)) Write {
	b := NewBuilder(w.state)
	build(b, b.AddQueue(1, message.SessionID{ClientID: "first"}), b.AddQueue(2, message.SessionID{ClientID: "second"}))
	written, _ := b.Finish(Write{Number: w.next, Position: 7}, nil, nil)
	if _, err := w.state.Apply(&written); err != nil {
		w.t.Fatal(err)
	}
	w.writes, w.next = append(w.writes, written), written.End()
	return written
}

func (w *writer) replayFrom(first int) *State {
	s := NewState()
	for _, written := range w.writes[first:] {
		if _, err := s.Apply(&written); err != nil {
			w.t.Fatal(err)
		}
	}
	return s
}

func newMessage(sequence uint64) *message.Message {
	return &message.Message{ID: message.ID{Origin: 1, Sequence: sequence}, Topic: "t", Payload: make([]byte, 1000)}
}

var entry = []byte("entry")

func TestBodyIsWrittenOnce(t *testing.T) {
	w, m := newWriter(t), newMessage(1)
	both := w.write(func(b *Builder, first, second Ref) {
		b.Share(Place{Queue: first, Seq: 1}, entry, m)
		b.Share(Place{Queue: second, Seq: 1}, entry, newMessage(1))
	})
	moved := w.write(func(b *Builder, first, second Ref) {
		b.Dequeue(first, 1)
		b.Dequeue(second, 1)
		b.Share(Place{Queue: second, Seq: 2}, entry, m)
	})
	if len(both.Encoded) > 1200 || len(moved.Encoded) > 200 {
		t.Errorf("the writes have %d and %d bytes", len(both.Encoded), len(moved.Encoded))
	}
	if oldest := w.state.Oldest(w.next); oldest != both.Number || !bytes.Equal(w.state.FindBody(m.ID), m.AppendBinary(nil)) {
		t.Errorf("the moved message depends on write %d, or has lost its body", oldest)
	}
	w.write(func(b *Builder, _, second Ref) { b.Dequeue(second, 2) })
	if w.state.FindBody(m.ID) != nil {
		t.Error("the body has outlived its last item")
	}
}

func TestMoveMayChangeAMessage(t *testing.T) {
	w, m, changed := newWriter(t), newMessage(1), newMessage(1)
	changed.Expires = 5
	w.write(func(b *Builder, first, _ Ref) { b.Share(Place{Queue: first, Seq: 1}, entry, m) })
	w.write(func(b *Builder, first, second Ref) {
		b.Dequeue(first, 1)
		b.Share(Place{Queue: second, Seq: 1}, entry, changed)
	})
	if !bytes.Equal(w.state.FindBody(m.ID), changed.AppendBinary(nil)) {
		t.Error("the state has kept the former message")
	}
}

func TestReplayThatBeginsTooLateIsNoticed(t *testing.T) {
	w, m := newWriter(t), newMessage(1)
	w.write(func(b *Builder, first, _ Ref) { b.Share(Place{Queue: first, Seq: 1}, entry, m) })
	w.write(func(b *Builder, _, second Ref) { b.Share(Place{Queue: second, Seq: 1}, entry, m) })
	if id, isMissing := w.replayFrom(1).FindMissingBody(); !isMissing || id != m.ID {
		t.Errorf("FindMissingBody returns %v, %v", id, isMissing)
	}
	w.write(func(b *Builder, _, second Ref) { b.Forget(second, 2, 0) })
	if _, isMissing := w.replayFrom(1).FindMissingBody(); isMissing {
		t.Error("the body of a promoted item is reported")
	}
}

// The sequences in Pebble are below the young ones, so an old item takes newer ones with lower sequences along.
func TestBoundary(t *testing.T) {
	w := newWriter(t)
	embed := func(seq uint64) uint64 {
		return w.write(func(b *Builder, first, _ Ref) { b.Embed(Place{Queue: first, Seq: seq}, entry, []byte("message")) }).Number
	}
	numbers := []uint64{embed(10), embed(30), embed(20), embed(40)}
	w.write(func(b *Builder, first, _ Ref) { b.Dequeue(first, 40) })
	var got []uint64
	for _, number := range append(numbers, w.next) {
		got = append(got, w.state.Find(1).FindBoundary(number))
	}
	if want := []uint64{0, 11, 31, 31, 41}; !slices.Equal(got, want) {
		t.Errorf("the boundaries are %v, want %v", got, want)
	}
}

func TestGapsDoNotAccumulateBehindAnItemThatStays(t *testing.T) {
	w := newWriter(t)
	for seq := range uint64(1000) {
		w.write(func(b *Builder, first, _ Ref) {
			if b.Embed(Place{Queue: first, Seq: seq}, entry, []byte("message")); seq > 0 {
				b.Dequeue(first, seq)
			}
		})
	}
	if q := w.state.Find(1); q.Len() != 1 || q.First() != 0 || len(q.items) > 1+minGaps {
		t.Errorf("the queue has %d items from %d on, in %d places", q.Len(), q.First(), len(q.items))
	}
}

// FuzzApply checks that no write makes the state contradict itself.
func FuzzApply(f *testing.F) {
	f.Add(newWriter(f).write(func(b *Builder, first, second Ref) {
		b.Share(Place{Queue: first, Seq: 2}, entry, &message.Message{ID: message.ID{Sequence: 1}})
		b.Embed(Place{Queue: first, Seq: 1}, entry, []byte("message"))
		b.SetEntry(first, 1, entry)
		b.Put(second, RecordKey{1, 2}, entry)
		b.Remove(second, RecordKey{1, 3})
		b.Dequeue(first, 2)
		b.Forget(first, 1, 1)
		b.Drop(second)
	}).Encoded)
	f.Fuzz(func(t *testing.T, data []byte) {
		w, _, err := CutWrite(data)
		if err != nil {
			return
		}
		s := NewState()
		s.Apply(&w)
		for q := range s.Queues() {
			var seqs []uint64
			for it := range q.Items() {
				seqs = append(seqs, it.Seq)
			}
			if len(seqs) != q.Len() || !slices.IsSorted(seqs) {
				t.Errorf("queue %d counts %d items, and has %v", q.Number, q.Len(), seqs)
			}
		}
	})
}
