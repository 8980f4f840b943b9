package bridge

import (
	"bytes"
	"errors"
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

// repeatTime is how long a remote broker has to repeat its next unfinished packet after CONNACK.
const repeatTime = 3 * time.Second

// unreleased finds packet identifiers that this broker still holds for QoS 2 messages of a remote session that
// has ended. A new message with such an identifier would be taken for a repetition, and be lost.
//
// Session Present does not suffice: MQTT 3.1 lacks it, a CONNACK may be lost, and a broker may restart with an older
// copy of its data. But a session that goes on repeats PUBLISH or PUBREL for each identifier at once [MQTT-4.4.0-1].
type unreleased struct {
	local      *end
	unrepeated map[uint16]bool // the remote broker has not used them on this connection yet
	releasing  map[uint16]bool // released by the bridge; PUBCOMP is not for the remote broker
	until      time.Time       // when the unrepeated ones are released
}

func newUnreleased(local *end, ids []uint16, now time.Time) unreleased {
	u := unreleased{local: local, unrepeated: map[uint16]bool{}, releasing: map[uint16]bool{}, until: now.Add(repeatTime)}
	for _, id := range ids {
		u.unrepeated[id] = true
	}
	return u
}

// isEmpty reports whether no identifier is left, so that new messages may be asked for.
func (u *unreleased) isEmpty() bool { return len(u.unrepeated)+len(u.releasing) == 0 }

// onUsed records that the remote broker has sent a packet with the identifier.
func (u *unreleased) onUsed(id uint16, isRepetition bool, now time.Time) {
	if !u.unrepeated[id] {
		return
	}
	delete(u.unrepeated, id)
	if isRepetition {
		u.until = now.Add(repeatTime)
		return
	}
	u.releasing[id] = true
	u.local.acknowledge(packet.TypePubrel, id, packet.Success)
}

// releaseAll releases the identifiers that were not repeated.
func (u *unreleased) releaseAll(now time.Time) {
	for id := range u.unrepeated {
		u.onUsed(id, false, now)
	}
}

// takeAnswer reports whether p answers a PUBREL of the bridge itself.
func (u *unreleased) takeAnswer(p *packet.Ack) bool {
	if p.Kind != packet.TypePubcomp || !u.releasing[p.PacketID] {
		return false
	}
	delete(u.releasing, p.PacketID)
	return true
}

// slowestLink is the speed, in bytes per second, at which large messages must still cross without a timeout.
const slowestLink = 8 << 10

var (
	errUnanswered = errors.New("the remote broker sent no response within answer_timeout, although it still answers PINGREQ")
	errSilent     = errors.New("the connection timed out: nothing was received")
)

// requests are the packets that await an answer of the destination, in the order in which they were sent.
type requests struct {
	list         []request // may have answered ones
	last         uint64    // serial number of the last
	lastAnswered uint64    // highest serial number that was answered
	answeredAt   time.Time // when the oldest one was last answered
}

type request struct {
	t      *transfer
	serial uint64
	sentBy time.Time // when even a slow link has carried it
}

// add records a packet for t, with the number of bytes that are on their way up to its end.
func (q *requests) add(t *transfer, now time.Time, bytes int) {
	q.last++
	t.serial = q.last
	q.list = append(q.list, request{t, q.last, now.Add(transitTime(bytes))})
}

func transitTime(bytes int) time.Duration { return time.Duration(bytes) * time.Second / slowestLink }

// remove records the answer for t.
func (q *requests) remove(t *transfer, now time.Time) {
	q.lastAnswered, t.serial = max(q.lastAnswered, t.serial), 0
	for len(q.list) > 0 && q.list[0].serial != q.list[0].t.serial {
		q.list[0] = request{}
		q.list, q.answeredAt = q.list[1:], now
	}
}

// waitingSince returns the time from which the oldest request counts as unanswered, or zero. A destination that
// works through the requests in their order is slow, and does not time out.
func (q *requests) waitingSince() time.Time {
	if len(q.list) == 0 {
		return time.Time{}
	}
	if sentBy := q.list[0].sentBy; sentBy.After(q.answeredAt) {
		return sentBy
	}
	return q.answeredAt
}

// pings counts PINGREQs and their answers.
type pings struct {
	sent, answered int
	// forWait is the beginning of the wait for which PINGREQ number proof was sent.
	forWait time.Time
	proof   int
}

func (r *relay) ping() {
	r.pings.sent++
	r.remote.put(&packet.Pingreq{})
}

// checkAnswers returns an error if the remote broker has owed an answer for too long. Halfway it sends PINGREQ:
// the answer to that proves that the remote broker has read the packet and ignored it.
func (r *relay) checkAnswers(now time.Time) error {
	since, timeout := r.out.requests.waitingSince(), r.b.cfg.AnswerTimeout
	if s := r.subscribing; s != nil && (since.IsZero() || s.sentBy.Before(since)) {
		since = s.sentBy
	}
	if since.IsZero() || r.isAhead(now, since.Add(timeout/2)) {
		return nil
	}
	if !r.pings.forWait.Equal(since) {
		r.ping()
		r.pings.forWait, r.pings.proof = since, r.pings.sent
	}
	switch {
	case r.isAhead(now, since.Add(timeout)):
		return nil
	case r.pings.answered >= r.pings.proof:
		return errUnanswered
	case r.isAhead(now, r.remote.lastRead().Add(timeout)): // the answer may be behind incoming messages
		return nil
	}
	return errSilent
}
