package peer

import (
	"encoding/binary"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// optionQoS has the only bits of the options of typeDirect that are in use. typeAddressed has no options any more.
const optionQoS = 0x03

// queuedFrame is a frame that waits to be written or answered.
type queuedFrame struct {
	seq        uint64
	applied    uint64
	msg        *message.Message
	frameType  byte
	owned      bool        // see Publish.Owned
	keepsPlace bool        // see Envelope.KeepsPlace
	mayWait    bool        // the frame may be queued while the link is down
	recipients []Recipient // of typeAddressed
	header     []byte      // of an envelope, or the target of typeDirect
	reply      Reply       // nil once answered
	// size is an upper bound of the encoded size, which is also close to the memory that the frame holds.
	size int
}

// frameOverhead bounds the bytes of a frame that are neither message nor names.
const frameOverhead = 64

func (f *Publish) toQueued() queuedFrame {
	e := queuedFrame{applied: f.Applied, msg: f.Message, frameType: typePublish, owned: f.Owned, size: frameOverhead + f.Message.Size()}
	if f.Addressed {
		e.frameType, e.recipients = typeAddressed, f.Recipients
		for _, r := range f.Recipients {
			e.size += len(r.ClientID) + binary.MaxVarintLen16 + binary.MaxVarintLen64
		}
	}
	return e
}

func (f *Direct) toQueued() queuedFrame {
	b := fields.AppendStrings(make([]byte, 0, 128), f.Session.Mountpoint, f.Session.ClientID)
	b = append(b, f.QoS&optionQoS)
	b = binary.AppendUvarint(fields.AppendStrings(b, f.Group, f.Filter), uint64(len(f.SubscriptionIDs)))
	for _, id := range f.SubscriptionIDs {
		b = binary.AppendUvarint(b, uint64(id))
	}
	return queuedFrame{applied: f.Applied, msg: f.Message, frameType: typeDirect, header: b, size: frameOverhead + len(b) + f.Message.Size()}
}

// appendTo appends the frame as it is written to the connection to which c belongs.
func (e *queuedFrame) appendTo(b []byte, c *compressor) []byte {
	b, at := beginFrame(b, e.frameType)
	if e.frameType == typeCompressed {
		return finishFrame(c.appendSteps(fields.AppendNumbers(b, e.seq), e.header), at)
	}
	b = fields.AppendNumbers(b, e.seq, e.applied)
	switch e.frameType {
	case typeDirect:
		b = append(b, e.header...)
	case typeEnvelope:
		b = append(binary.AppendUvarint(b, uint64(len(e.header))), e.header...)
	case typeReference:
		b = append(binary.AppendUvarint(b, uint64(len(e.header))), e.header...)
		return finishFrame(appendReference(b, e.msg), at)
	case typeAddressed:
		b = fields.AppendNumbers(b, 0, uint64(len(e.recipients)))
		for _, r := range e.recipients {
			b = binary.AppendUvarint(fields.AppendStrings(b, r.ClientID), r.Stamp)
		}
	}
	return finishFrame(e.msg.AppendBinary(b), at)
}

// frameDecoder decodes the frames of one stream.
type frameDecoder struct {
	messages message.Decoder
	payloads *knownPayloads
	from     message.NodeID
	publish  Publish  // the memory of each Publish
	envelope Envelope // and of each Envelope
}

// decode decodes the fields behind the sequence. The frame is valid until the next call; its fields stay valid. For typeCompressed,
// b is the expanded header.
func (d *frameDecoder) decode(typ byte, b []byte) (_ Frame, err error) {
	if typ == typeCompressed {
		d.envelope = Envelope{Header: b}
		return &d.envelope, nil
	}
	r := fields.Reader{Rest: b}
	if typ == typeDirect {
		return d.decodeDirect(&r)
	}
	if typ == typeEnvelope || typ == typeReference {
		return d.decodeEnvelope(typ, &r)
	}
	f := &d.publish
	*f = Publish{Applied: r.Number()}
	if typ == typeAddressed {
		f.decodeRecipients(&r)
	}
	f.Message, err = d.decodeMessage(&r)
	return f, err
}

// decodeMessage decodes the last field of a frame.
func (d *frameDecoder) decodeMessage(r *fields.Reader) (*message.Message, error) {
	if err := checkFields(r); err != nil {
		return nil, err
	}
	if len(r.Rest) > frameBufferSize { // the messages of one decoder share memory, so a queued one would keep its large neighbours
		return new(message.Decoder).Decode(r.Rest)
	}
	return d.messages.Decode(r.Rest)
}

func (f *Publish) decodeRecipients(r *fields.Reader) {
	f.Addressed = true
	r.Number() // the options
	if n := r.Count(); n > 0 {
		f.Recipients = make([]Recipient, n)
	}
	for i := range f.Recipients {
		f.Recipients[i] = Recipient{ClientID: r.Text(), Stamp: r.Number()}
	}
}

// decodeDirect decodes a frame of typeDirect.
func (d *frameDecoder) decodeDirect(r *fields.Reader) (_ Frame, err error) {
	f := &Direct{Applied: r.Number(), Session: message.SessionID{Mountpoint: r.Text(), ClientID: r.Text()}}
	f.QoS = byte(r.Number()) & optionQoS
	f.Group, f.Filter = r.Text(), r.Text()
	if n := r.Count(); n > 0 {
		f.SubscriptionIDs = make([]uint32, n)
	}
	for i := range f.SubscriptionIDs {
		f.SubscriptionIDs[i] = uint32(r.Number())
	}
	if f.QoS > 2 {
		r.Fail()
	}
	f.Message, err = d.decodeMessage(r)
	return f, err
}
