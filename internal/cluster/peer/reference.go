package peer

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/bodycache"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A large payload crosses a connection once. Further envelopes with the same message leave it out, and the receiver finds it in
// its memory or in its store. So does an envelope whose message has reached the receiver as the holder of this node's replica. If
// the receiver no longer has it, it refuses the envelope, and the next one carries the payload.

// rememberedPayloads is the number of payloads of which a link knows at least that it has sent them.
const rememberedPayloads = 8192

// sentPayloads has the sequence of the frame that has carried each recent payload.
type sentPayloads struct {
	newer, older map[message.ID]uint64
}

func (s *sentPayloads) has(id message.ID) bool { return s.newer[id] != 0 || s.older[id] != 0 }

func (s *sentPayloads) add(id message.ID, seq uint64) {
	if s.newer == nil || len(s.newer) == rememberedPayloads {
		s.newer, s.older = map[message.ID]uint64{}, s.newer
	}
	s.newer[id] = seq
}

// forget follows the refusal of the frame with the sequence refused. It keeps a payload that was sent again after that frame.
func (s *sentPayloads) forget(id message.ID, refused uint64) {
	for _, sent := range [...]map[message.ID]uint64{s.newer, s.older} {
		if sent[id] < refused {
			delete(sent, id)
		}
	}
}

// hasReusablePayload reports whether other frames of a connection may refer to the payload of this one, and the reverse. A frame
// that keeps its place may be written to a later connection.
func (e *queuedFrame) hasReusablePayload() bool {
	return e.frameType == typeEnvelope && !e.keepsPlace && e.msg.IsLarge()
}

// omitSentPayload turns a frame into a reference if the member has been sent its payload. The caller has locked mu.
func (l *link) omitSentPayload(e *queuedFrame) {
	if !e.hasReusablePayload() {
		return
	}
	if _, isShared := l.p.cfg.Bodies.FindShared(e.msg.ID, l.node); isShared || l.sent.has(e.msg.ID) {
		e.frameType = typeReference
		e.size -= len(e.msg.Payload)
	}
}

// appendReference appends the size of the payload, and the message without it.
func appendReference(b []byte, m *message.Message) []byte {
	rest := *m
	rest.Payload = nil
	return rest.AppendBinary(binary.AppendUvarint(b, uint64(len(m.Payload))))
}

var errNoPayload = errors.New("this node does not have the payload to which the frame refers")

// knownPayloads finds the payloads that references leave out.
type knownPayloads struct {
	received   message.Table
	recent     *bodycache.Cache
	readStored func(message.ID) *message.Message // see Config.ReadMessage
}

// find returns the message for which appendReference has written the rest of r.
func (k *knownPayloads) find(r *fields.Reader) (*message.Message, error) {
	reference := r.Rest
	r.Number()
	if err := checkFields(r); err != nil {
		return nil, err
	}
	head, err := message.Decode(r.Rest)
	if err != nil {
		return nil, err
	}
	m := k.received.Find(head.ID)
	if m == nil {
		m = k.decodeRecent(head.ID)
	}
	if m == nil && k.readStored != nil {
		m = k.readStored(head.ID)
	}
	if m == nil || !bytes.Equal(appendReference(nil, m), reference) {
		return nil, errNoPayload
	}
	return m, nil
}

// maxRepeatedPayload is the size up to which a node may have a payload in memory twice.
const maxRepeatedPayload = 32 << 10

// decodeRecent returns a message from the cache, or nil. A job arrives once, so only a second envelope is worth an entry in received.
func (k *knownPayloads) decodeRecent(id message.ID) *message.Message {
	m, isFirst := k.recent.Decode(id)
	if m == nil || isFirst && len(m.Payload) <= maxRepeatedPayload {
		return m
	}
	return k.received.Add(m)
}

// decodeAndRemember decodes the message of an envelope that later ones may refer to.
func (k *knownPayloads) decodeAndRemember(r *fields.Reader, from message.NodeID) (*message.Message, error) {
	m, err := message.Decode(r.Rest) // not from a Decoder, whose memory may be reused
	if err == nil && m.IsLarge() {
		k.received.Remove(m.ID)
		k.received.Add(m)
		k.recent.Keep(r.Rest, from)
	}
	return m, err
}
