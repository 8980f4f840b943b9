package bridge

import (
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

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
