package bridge

import (
	"bytes"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// stage is the progress of a transfer at its destination.
type stage byte

const (
	stageWaiting   stage = iota // PUBLISH is still to be sent, or was refused
	stagePublished              // the destination owes PUBACK or PUBREC
	stageReceived               // the source has been sent PUBREC and owes PUBREL
	stageReleased               // the destination owes PUBCOMP
	stageFinished
)

// transfer is a message that is crossing the bridge. Its source keeps the message until the transfer
// is acknowledged, so a transfer may be forgotten at any time.
type transfer struct {
	// msg is the PUBLISH for the destination. It has the packet identifier of the source. Dup is set if
	// the destination may have it already.
	msg packet.Publish
	// names are the topics under which the message has yet to cross. Its copies are sent one after
	// the other with the same identifier, so that no identifier exists that the source does not know.
	names []string

	sourceTopic string
	sourceQoS   byte      // 0 if the source awaits no acknowledgement
	wasRetained bool      // the source has set the retain flag
	isOwn       bool      // a retained message that the bridge sends itself, with an identifier of its choice
	expires     time.Time // zero for never
	// isRefused: the destination has not taken some copy, so the source is told to keep the message.
	isRefused bool

	stage  stage
	serial uint64 // of the packet that awaits an answer, see flow.requests; 0 without one
	attempts
}

// attempts is the history of the present copy of a transfer.
type attempts struct {
	wasSent   bool
	wasPassed bool   // a later packet was answered while this one was not
	failures  int    // attempts that failed while no other message could have been the cause
	excused   int    // failures that only lengthen the pause, because the destination was unstable
	cause     string // of the last failure
	// isSingledOut: the destination accepts other messages but not this one. Later messages pass it,
	// and it is sent again at retryAt.
	isSingledOut bool
	retryAt      time.Time
	isGivenUp    bool // it is refused at its next turn
	isSuperseded bool // a later retained message of its topic has crossed
}

// size is the number of bytes that count against the limits of a flow.
func (t *transfer) size() int { return len(t.sourceTopic) + len(t.msg.Payload) }

// endsAlone reports whether the bridge finishes the QoS 2 exchange of the present copy without the source.
func (t *transfer) endsAlone() bool { return len(t.names) > 1 || t.isRefused }

// mayAwaitPubrel reports whether the destination may hold the packet identifier until a PUBREL.
func (t *transfer) mayAwaitPubrel() bool { return t.msg.QoS == 2 && t.msg.Dup }

// isExpired reports whether the message must not be sent any more. As in a queue, a message does not
// expire once it may have arrived [MQTT-4.3.3-7].
func (t *transfer) isExpired(now time.Time) bool {
	return !t.expires.IsZero() && !now.Before(t.expires) && !t.msg.Dup
}

// hasHistory reports whether the transfer knows something that the source will not repeat on the next
// connection.
func (t *transfer) hasHistory() bool {
	return t.isOwn || t.sourceQoS > 0 && (t.wasSent || !t.expires.IsZero() || t.isSuperseded)
}

// isRepeatedBy reports whether a transfer of a new connection has the same message. With renumbered, the
// source has assigned new packet identifiers.
func (t *transfer) isRepeatedBy(n *transfer, renumbered bool) bool {
	isSameID := renumbered || n.msg.Dup && t.msg.PacketID == n.msg.PacketID
	return isSameID && t.sourceTopic == n.sourceTopic && bytes.Equal(t.msg.Payload, n.msg.Payload)
}
