package peer

import (
	"cmp"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
