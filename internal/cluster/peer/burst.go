package peer

import (
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Envelopes that arrive together, and the acknowledgements of such envelopes, are passed on together. The code above the link
// then needs one transaction for each burst. No frame ever waits for another one to arrive.

// ReceivedEnvelope is an Envelope from another node. Done is as in Receiver.Receive.
type ReceivedEnvelope struct {
	Header  []byte
	Message *message.Message
	Done    func(Code)
}

// BurstReply is a Reply that can take the acknowledgements of several frames at once.
type BurstReply interface {
	Reply
	// AcceptBurst replaces Answer with CodeAccepted for the first n replies. The list begins with this one, and n is at least 1.
	AcceptBurst(replies []Reply, w wake.Waker) (n int)
}

// The limits of a burst of envelopes. The size matters because a short frame may refer to a large payload.
const (
	maxBurst      = 64
	maxBurstBytes = frameBufferSize
)

// burst has the decoded envelopes that the Receiver has not got yet. Their headers are in the buffer of the frameReader or of the
// decompressor, so the burst has to end before the next read from the connection.
type burst struct {
	envelopes []ReceivedEnvelope
	bytes     int // of the payloads
}

func (in *inboundLink) addToBurst(f *Envelope, done func(Code)) {
	b := &in.burst
	b.envelopes = append(b.envelopes, ReceivedEnvelope{Header: f.Header, Message: f.Message, Done: done})
	if f.Message != nil {
		b.bytes += len(f.Message.Payload)
	}
	if len(b.envelopes) == maxBurst || b.bytes >= maxBurstBytes {
		in.deliverBurst()
	}
}

func (in *inboundLink) deliverBurst() {
	b := &in.burst
	if len(b.envelopes) == 0 {
		return
	}
	in.p.receiver.ReceiveEnvelopes(in.conn.peer, b.envelopes, in.round.Waker())
	clear(b.envelopes)
	b.envelopes, b.bytes = b.envelopes[:0], 0
}

// acceptAll answers the frames that one acknowledgement covers.
func acceptAll(replies []Reply, w wake.Waker) {
	for len(replies) > 0 {
		n := 1
		if first, ok := replies[0].(BurstReply); ok {
			n = first.AcceptBurst(replies, w)
		} else {
			replies[0].Answer(CodeAccepted, nil, w)
		}
		replies = replies[n:]
	}
}
