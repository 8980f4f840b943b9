package message

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"runtime"
	"testing"
)

// countingStore is a PayloadStore for one payload.
type countingStore struct {
	payload []byte
	isFull  bool
	err     error
	reads   int
}

func (s *countingStore) Put(payload []byte) (StoredPayload, bool) {
	s.payload = bytes.Clone(payload)
	return s, !s.isFull
}

func (s *countingStore) Read() ([]byte, error) {
	s.reads++
	return bytes.Clone(s.payload), s.err
}

func TestPackedKeepsEveryField(t *testing.T) {
	stores := map[string]PayloadStore{"none": nil, "working": &countingStore{}, "full": &countingStore{isFull: true}}
	for name, store := range stores {
		for _, size := range []int{1, 600, MinStoredPayload - 1, MinStoredPayload} {
			m := &Message{
				ID: ID{Origin: 7, Incarnation: 8, Sequence: 9}, Mountpoint: "m\x00p", Topic: "a/b", Payload: bytes.Repeat([]byte("x"), size), QoS: 2, Retain: true,
				Publisher: "c", Expires: 100, Properties: &Properties{ContentType: "text", User: []UserProperty{{"k", "v"}}},
			}
			p := Pack(m, store)
			if got, err := p.Unpack(); err != nil || !reflect.DeepEqual(got, m) {
				t.Errorf("store %s, %d bytes: the message has changed: %v", name, size, err)
			}
			if got, err := p.AppendBinary([]byte("before")); err != nil || !bytes.Equal(got, m.AppendBinary([]byte("before"))) {
				t.Errorf("store %s, %d bytes: the record has changed: %v", name, size, err)
			}
			key := PackKey(m.Mountpoint, m.Topic)
			if p.Mountpoint() != m.Mountpoint || p.Topic() != m.Topic || p.Size() != m.Size() || p.Key() != key.Key() || p.Expired(99) || !p.Expired(100) {
				t.Errorf("store %s, %d bytes: a method differs from the message's field", name, size)
			}
			if header, n := p.Header(); n != size || header.Payload != nil || header.Publisher != m.Publisher {
				t.Errorf("store %s, %d bytes: header %+v of %d bytes", name, size, header, n)
			}
		}
	}
}

func TestLargePayloadIsInMemoryOnlyWhileItIsUsed(t *testing.T) {
	store := &countingStore{}
	p := Pack(&Message{Topic: "t", Payload: make([]byte, MinStoredPayload)}, store)
	first, _ := p.Unpack()
	runtime.GC()
	if second, _ := p.Unpack(); first != second || store.reads != 1 {
		t.Errorf("two users of one message caused %d reads", store.reads)
	}
	runtime.GC()
	store.err = io.ErrUnexpectedEOF
	if _, err := p.Unpack(); !errors.Is(err, store.err) {
		t.Errorf("got %v, want the error of a second read", err)
	}
}
