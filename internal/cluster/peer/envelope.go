package peer

import (
	"cmp"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Envelope carries a header in the router's own format. It fails with its connection.
type Envelope struct {
	// Header is not empty. A received one is valid only until Receive returns.
	Header []byte
	// Message may be nil. The receiver then delays its acknowledgement.
	Message *message.Message
	// KeepsPlace has a failed frame sent on the next connection nevertheless, so that a later Publish cannot overtake it.
	KeepsPlace bool
	// Waker is as in Publish.
	Waker wake.Waker
}

// noMessage is on the wire for an Envelope without a message.
var noMessage message.Message

func (f *Envelope) toQueued() queuedFrame {
	m := cmp.Or(f.Message, &noMessage)
	return queuedFrame{msg: m, frameType: typeEnvelope, header: f.Header, keepsPlace: f.KeepsPlace, size: frameOverhead + len(f.Header) + m.Size()}
}

func (d *frameDecoder) decodeEnvelope(r *fields.Reader) (_ Frame, err error) {
	r.Number()
	n := r.Count()
	f := &Envelope{Header: r.Rest[:n]}
	r.Rest = r.Rest[n:]
	if f.Message, err = d.decodeMessage(r); err != nil {
		return nil, err
	}
	if f.Message.Topic == "" {
		f.Message = nil
	}
	return f, nil
}

// SendEnvelope is TrySend without an allocation.
func (p *Port) SendEnvelope(to message.NodeID, f Envelope, reply Reply) error {
	return p.tryQueued(to, f.toQueued(), f.Waker, reply)
}

// TrySend is Send for a caller that holds a lock which reply needs. If the frame cannot be queued, it returns the error and does not
// call reply.
func (p *Port) TrySend(to message.NodeID, f Frame, w wake.Waker, reply Reply) error {
	return p.tryQueued(to, f.toQueued(), w, reply)
}

func (p *Port) tryQueued(to message.NodeID, e queuedFrame, w wake.Waker, reply Reply) error {
	l := p.link(to)
	switch {
	case p.sendsNothing.Load():
		return ErrClosed
	case l == nil:
		return ErrUnknownNode
	}
	e.reply = reply
	l.mu.Lock()
	err := ErrLinkDown
	if l.isConnected || l.closed {
		err = l.enqueue(&e)
	}
	l.mu.Unlock()
	l.writer.wake(w)
	return err
}
