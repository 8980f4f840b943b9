package msgstore

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// largeMessage returns a message whose payload does not repeat.
func largeMessage(seq uint64, size int) *message.Message {
	m := msg(seq, 0)
	m.Payload = make([]byte, size)
	rand.NewChaCha8([32]byte{byte(seq), byte(seq >> 8)}).Read(m.Payload)
	return m
}

func expectRecords(t *testing.T, s *Store, want int) {
	t.Helper()
	pauseStore(t, s).Close() // promotes the young messages
	if mustAudit(t, s); countKind(t, s, keyMessage) != want {
		t.Errorf("the store has %d bodies and parts, want %d", countKind(t, s, keyMessage), want)
	}
}

func TestLargePayloadIsStoredInParts(t *testing.T) {
	for size, parts := range map[int]int{partBytes: 0, partBytes + 1: 2, 3 * partBytes: 3} {
		c, m := testConfig(vfs.NewMem()), largeMessage(7, size)
		m.Properties, m.RetainedLonger = &message.Properties{ContentType: "image/png"}, 5
		s := open(t, c)
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("a"), 1, m, Entry{}) })
		closeStore(t, s)

		s = open(t, c)
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("b"), 1, m, Entry{}) })
		mustCommit(t, s, func(b *Batch) { b.Dequeue(sid("a"), 1) })
		expectRecords(t, s, 1+parts)
		if got := readFirst(t, s, "b"); !bytes.Equal(got.AppendBinary(nil), m.AppendBinary(nil)) || s.FindLoaded(m.ID) != got {
			t.Errorf("size %d: the message has changed, or readers do not share it", size)
		}
		if q, err := s.Queue(sid("b")); err != nil || q.Bytes < int64(size) || q.Bytes > int64(size)+100 {
			t.Errorf("size %d: the queue has %d bytes; error %v", size, q.Bytes, err)
		}
		for _, limit := range []int{0, 10, partBytes + 1, 2 * size} {
			var got Inspected
			err := s.InspectQueue(sid("b"), 0, Inspection{MaxPayload: limit}, func(i Inspected) bool { got = i; return true })
			if err != nil || got.PayloadSize != size || !bytes.Equal(got.Message.Payload, m.Payload[:min(limit, size)]) {
				t.Errorf("size %d: the preview of %d bytes is wrong; error %v", size, limit, err)
			}
		}
		mustCommit(t, s, func(b *Batch) { b.Dequeue(sid("b"), 1) })
		expectRecords(t, s, 0)
		closeStore(t, s)
	}
}

// storeWhole gives the queue "a" a large message in one record, as the releases before 0.8 did.
func storeWhole(t *testing.T, s *Store, seq uint64, m *message.Message) {
	t.Helper()
	commitUnbuffered(t, s, func(b *Batch) { b.Enqueue(sid("a"), seq, m, Entry{}) })
	err := s.in.db.Set(appendMessageKey(nil, m.ID), m.AppendBinary(nil), nil)
	for part := range len(m.Payload) / partBytes {
		err = errors.Join(err, s.in.db.Delete(appendPartKey(nil, m.ID, part), nil))
	}
	if err != nil {
		t.Fatal(err)
	}
	expectRecords(t, s, 1)
}

func TestWholePayloadIsReadAndDeleted(t *testing.T) {
	s, m := openMem(t), largeMessage(1, 2*partBytes)
	storeWhole(t, s, 1, m)
	if got := readFirst(t, s, "a"); !bytes.Equal(got.Payload, m.Payload) {
		t.Error("the payload has changed")
	}
	mustCommit(t, s, func(b *Batch) { b.Dequeue(sid("a"), 1) })
	expectRecords(t, s, 0)
}

func TestMoveRewritesOnlyChangedParts(t *testing.T) {
	s, seq := openWithKeys(t), uint64(1)
	storeWhole(t, s, seq, largeMessage(1, 3*partBytes))
	for _, step := range []struct {
		what                   string
		size, records, written int
	}{
		{"a whole message is split", 3 * partBytes, 4, 3 * partBytes},
		{"gets only another expiry", 3 * partBytes, 4, 0},
		{"becomes shorter", 2 * partBytes, 3, 0},
		{"is whole again", partBytes, 1, partBytes},
	} {
		seq++
		m, before := largeMessage(1, step.size), s.n.written.Value()
		m.Expires = int64(seq)
		mustCommit(t, s, func(b *Batch) {
			b.Dequeue(sid("a"), seq-1)
			b.Enqueue(sid("a"), seq, m, Entry{})
		})
		if written := int(s.n.written.Value() - before); written > step.written+partBytes/2 {
			t.Errorf("%s: the move wrote %d bytes", step.what, written)
		}
		expectRecords(t, s, step.records)
		if got := readFirst(t, s, "a"); got.Expires != m.Expires || !bytes.Equal(got.Payload, m.Payload) {
			t.Errorf("%s: the store returns another message", step.what)
		}
	}
}

func TestNeighborsOfASplitMessageAreRead(t *testing.T) {
	s, found := openWithKeys(t), map[message.ID]*message.Message{}
	var list []message.Reference
	mustCommit(t, s, func(b *Batch) {
		for seq := uint64(1); seq <= 2*minNeighbors; seq++ {
			m := msg(seq, 1000)
			if seq == minNeighbors {
				m = largeMessage(seq, 2*partBytes)
			}
			b.Enqueue(sid("a"), seq, m, Entry{})
			list = append(list, message.Reference{ID: m.ID, Size: m.Size()})
		}
	})
	s.ReadNeighbors(list, found)
	for id, m := range found {
		if m.ID != id || len(m.Payload) != 1000 {
			t.Errorf("message %v was read as %v with %d bytes", id, m.ID, len(m.Payload))
		}
	}
	if len(found) < minNeighbors-1 {
		t.Errorf("the scan found only %d messages", len(found))
	}
}

func TestMessageWithADamagedPartIsReportedAsLost(t *testing.T) {
	fs := vfs.NewMem()
	atomicfile.MkdirAll(fs, "store", 0o700)
	s := open(t, testConfig(fs))
	damaged, intact := largeMessage(1, 3*partBytes), largeMessage(2, 3*partBytes)
	const marker = 99
	copy(damaged.Payload[partBytes:], randomMessage(marker).Payload)
	commitUnbuffered(t, s, func(b *Batch) {
		b.Enqueue(sid("a"), 1, damaged, Entry{})
		b.Enqueue(sid("a"), 2, intact, Entry{})
	})
	if err := s.in.db.FlushAndWait(t.Context()); err != nil {
		t.Fatal(err)
	}
	closeStore(t, s)
	flipPayload(t, fs, ".sst", marker)
	isReported := false
	s, err := openRepaired(fs, &isReported)
	if err != nil {
		t.Fatal(err)
	}
	defer closeStore(t, s)
	equal(t, seqs(t, s, sid("a")), 2)
	expectRecords(t, s, 4)
	if !isReported || !bytes.Equal(readFirst(t, s, "a").Payload, intact.Payload) {
		t.Errorf("the loss is reported: %t; otherwise the intact message has changed", isReported)
	}
}
