package peer

import (
	"cmp"
	"context"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Frame is one message from one node to another: an *Envelope, *Publish or *Direct. codec.go has their encodings.
type Frame interface {
	// toQueued returns the frame in the form in which a link keeps it.
	toQueued() queuedFrame
}

// Publish carries a published message to a node that has subscribers of it.
type Publish struct {
	// Applied is the metadata index at which the sender matched the message.
	Applied uint64
	// Message is a note from one router to another if it has no topic, which no client can produce.
	Message *message.Message
	// Addressed reports that only the durable sessions in Recipients get the message. It is set except for notes.
	Addressed bool
	// Recipients are in the mountpoint of the message, and ordered by client id. Nobody changes the slice.
	Recipients []Recipient
	// Owned: when Forward has returned, nothing but the link refers to Message, so its memory can be used again
	// after the member has acknowledged it. It is not transferred.
	Owned bool
	// Waker belongs to the goroutine that sends or receives the frame. It is not transferred, and is valid only
	// until Forward or Receive returns.
	Waker wake.Waker
}

// Recipient is a durable session that has to get the message of a Publish.
type Recipient struct {
	ClientID string
	// Stamp is the time of the session's last registration that the sender knew. A clean start after it has
	// begun another session, which does not get the message.
	Stamp uint64
}

// Direct carries a QoS 0 message to the member of a shared group that the sender has chosen. It fails with its connection.
type Direct struct {
	// Applied is the metadata index at which the sender chose the node.
	Applied uint64
	Message *message.Message
	Session message.SessionID
	// QoS is the QoS granted to the session.
	QoS byte
	// Group and Filter name the shared subscription.
	Group, Filter   string
	SubscriptionIDs []uint32
	// Waker belongs to the goroutine that receives the frame; see Publish.
	Waker wake.Waker
}

// Reply receives the answer to one frame.
type Reply interface {
	// Answer is called exactly once, outside all locks, and must not block. w belongs to the calling
	// goroutine.
	Answer(code Code, err error, w wake.Waker)
}

// FailedReply is a Reply whose Fail is called instead of Answer for a message that was not sent.
type FailedReply interface {
	Reply
	Fail(m *message.Message, err error)
}

// ReplyFunc is a Reply. If it is nil, the answer is ignored.
type ReplyFunc func(Code, error)

// Answer implements Reply.
func (fn ReplyFunc) Answer(code Code, err error, _ wake.Waker) {
	if fn != nil {
		fn(code, err)
	}
}

// Code is the receiver's answer to one frame.
type Code byte

// The answers. Numbers are on the wire, and 1 is no longer used.
const (
	// CodeAccepted: the receiver has the message, for durable sessions on disk.
	CodeAccepted Code = 0
	// CodeNoSession: the receiver does not own the session.
	CodeNoSession Code = 2
	// CodeFull: the session's queue is full.
	CodeFull Code = 3
	// CodeError: the receiver could not store the message.
	CodeError Code = 4
	// CodeNoPayload: the link has left out a payload that the receiver no longer has. The next attempt includes it.
	CodeNoPayload Code = 5
)

var codeNames = [...]string{
	CodeAccepted: "accepted", CodeNoSession: "no session", CodeFull: "full", CodeError: "error",
	CodeNoPayload: "no payload",
}

// String returns the code's name for logs.
func (c Code) String() string {
	if int(c) < len(codeNames) && codeNames[c] != "" {
		return codeNames[c]
	}
	return "unknown"
}

// Receiver receives the frames of other nodes. Implemented by the router.
type Receiver interface {
	// Receive is called in the order of the sender, from one goroutine per sender. It may block,
	// which pauses reading from that sender. done must be called once, unless the process is about
	// to end; it may be called later, in any order and from any goroutine, and does not block. The
	// port drops repeated frames by their sequence while this process lives; after a restart, the
	// store of the destination has to recognise repeated messages of QoS ≥ 1 by their tickets.
	//
	// f is valid until Receive returns; its fields stay valid. ctx ends when the port closes.
	Receive(ctx context.Context, from Identity, f Frame, done func(Code))
	// ReceiveEnvelopes replaces Receive for envelopes, and gets those together that have arrived together. The list, its headers
	// and w are valid until it returns.
	ReceiveEnvelopes(from Identity, list []ReceivedEnvelope, w wake.Waker)
}

// Envelope carries a header in the router's own format. It fails with its connection.
type Envelope struct {
	// Header is not empty.
	Header []byte
	// Message may be nil. The receiver then delays its acknowledgement.
	Message *message.Message
	// KeepsPlace has a failed frame sent on the next connection nevertheless, so that a later Publish cannot overtake it.
	KeepsPlace bool
	// MayCompress says that the receiver can read typeCompressed. It has no effect on an envelope with a message.
	MayCompress bool
	// Waker is as in Publish.
	Waker wake.Waker
}

// noMessage is on the wire for an Envelope without a message.
var noMessage message.Message

func (f *Envelope) toQueued() queuedFrame {
	if f.MayCompress && f.Message == nil {
		size := frameOverhead + boundCompressed(len(f.Header))
		return queuedFrame{msg: &noMessage, frameType: typeCompressed, header: f.Header, keepsPlace: f.KeepsPlace, size: size}
	}
	m := cmp.Or(f.Message, &noMessage)
	return queuedFrame{msg: m, frameType: typeEnvelope, header: f.Header, keepsPlace: f.KeepsPlace, size: frameOverhead + len(f.Header) + m.Size()}
}

func (e *queuedFrame) isEnvelope() bool {
	return e.frameType == typeEnvelope || e.frameType == typeReference || e.frameType == typeCompressed
}

// decodeEnvelope decodes a frame of typeEnvelope or typeReference.
func (d *frameDecoder) decodeEnvelope(typ byte, r *fields.Reader) (_ Frame, err error) {
	r.Number()
	n := r.Count()
	f := &d.envelope
	*f = Envelope{Header: r.Rest[:n]}
	r.Rest = r.Rest[n:]
	switch {
	case typ == typeReference:
		f.Message, err = d.payloads.find(r)
	case r.Err == nil && len(r.Rest) >= message.LargeSize:
		f.Message, err = d.payloads.decodeAndRemember(r, d.from)
	default:
		f.Message, err = d.decodeMessage(r)
	}
	if err != nil {
		return nil, err
	}
	if f.Message.Topic == "" {
		f.Message = nil
	}
	return f, nil
}
