package copies

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Kind is the kind of a Note. The numbers are part of the wire format; 7 and 8 are notes of the router.
type Kind byte

const (
	// Delete says that the client has received the message, or that nobody needs it any more. The receiver
	// deletes its copy.
	Delete Kind = 1
	// AskToSend asks for permission to send a QoS 2 message to the client. The answer is Allow or Deny.
	AskToSend Kind = 2
	// Allow permits the receiver to send the message.
	Allow Kind = 3
	// Deny says that another member has the message.
	Deny Kind = 4
	// Find asks whether a node still has a message. It answers NotFound, or nothing: then Delete
	// follows later.
	Find Kind = 5
	// NotFound answers Find.
	NotFound Kind = 6
)

// Note is a small message between two routers, mostly about one copy.
type Note struct {
	Kind Kind
	Key
	// Number is, in AskToSend, the incarnation of the node that sent the message.
	Number uint32
}

// OnNote handles a note from another node.
func (t *Table) OnNote(from message.NodeID, n Note) {
	t.mu.Lock()
	kept, remote := t.kept[n.Key], t.remote[remoteKey{from, n.Key}]
	if kept != nil && kept.node != from {
		kept = nil // the message was sent to another node since
	}
	if kept != nil && n.Kind == AskToSend {
		kept.mayBeSent = true
	}
	if remote != nil && n.Kind == Deny {
		remote.denied = true // for the next member here, if this one has ended since it asked
	}
	t.mu.Unlock()
	switch {
	case n.Kind == AskToSend:
		answer := Deny
		if kept != nil || n.Number < t.cfg.Incarnation { // a former process had the copy
			answer = Allow
		}
		t.cfg.SendNote(from, Note{Kind: answer, Key: n.Key})
	case n.Kind == Find && remote == nil:
		t.cfg.SendNote(from, Note{Kind: NotFound, Key: n.Key})
	case n.Kind == Delete:
		kept.Remove()
	case n.Kind == NotFound:
		kept.redispatch()
	case n.Kind == Allow && remote != nil:
		remote.answer(true)
	case n.Kind == Deny && remote != nil:
		remote.Forget()
		remote.answer(false)
	}
}

// AppendNotes appends the encoded notes to b.
func AppendNotes(b []byte, notes []Note) []byte {
	for _, n := range notes {
		b = binary.AppendUvarint(append(b, byte(n.Kind)), uint64(n.Number))
		b = n.ID.AppendBinary(b)
		for _, s := range []string{n.Group, n.Filter} {
			b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
		}
	}
	return b
}

// errMalformed: the notes from another node cannot be decoded.
var errMalformed = errors.New("another node sent a malformed status report about shared subscription messages")

// DecodeNotes is the inverse of AppendNotes.
func DecodeNotes(b []byte) (notes []Note, err error) {
	for len(b) > 0 {
		n := Note{Kind: Kind(b[0])}
		number, at := binary.Uvarint(b[1:])
		if at <= 0 || number > math.MaxUint32 {
			return nil, errMalformed
		}
		n.Number = uint32(number)
		if n.ID, b, err = message.DecodeID(b[1+at:]); err != nil {
			return nil, errMalformed
		}
		for _, s := range []*string{&n.Group, &n.Filter} {
			size, at := binary.Uvarint(b)
			if at <= 0 || size > uint64(len(b)-at) {
				return nil, errMalformed
			}
			*s, b = string(b[at:at+int(size)]), b[at+int(size):]
		}
		notes = append(notes, n)
	}
	return notes, nil
}
