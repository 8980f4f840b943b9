package bridge

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file decides what a flow does after a failure. A broker that refuses one message looks the
// same as one that refuses all for a while. So a message is only given up when the destination has
// accepted another one, the probe, between its failures. DESIGN.md has the steps.

const (
	// firstPause follows the first failure. Each further one doubles it, up to longestPause.
	firstPause   = 250 * time.Millisecond
	longestPause = 30 * time.Second
	// lastAttempts is the number of attempts that a message has after a probe was accepted.
	lastAttempts = 2
	// probeTime is how long after a failure a probe may be sent. A later one could overtake the failed
	// message only because the destination has recovered meanwhile.
	probeTime = time.Second
	// unstableTime is how long a destination counts as unstable after a failure that no message has caused.
	unstableTime = 10 * time.Second
	// lookahead is the number of messages among which a probe is sought.
	lookahead = 1000
	// lookaheadTime is how long these messages need to arrive from the session.
	lookaheadTime = 100 * time.Millisecond
	// smallMessage is a size that no broker refuses.
	smallMessage = 4 << 10
	// rateSlack is how far the sender may catch up after a late timer.
	rateSlack = 10 * time.Millisecond
)

// pacing controls how fast a flow sends, based on how its destination has responded. It outlives the connections.
type pacing struct {
	maxAttempts int           // 0: no message is ever given up
	interval    time.Duration // between two messages; 0 for no limit
	nextAt      time.Time     // earliest time of the next message at that rate

	// limit is the number of unanswered messages that is allowed: 1 after a failure, and one more with
	// each success. 0 means no limit.
	limit       int
	streak      int // pauses since the last success
	pausedUntil time.Time
	// unstableUntil: until then, good messages can fail too, so no failure counts towards giving a message up.
	unstableUntil time.Time

	isProbeDue   bool
	failedProbes int
	largest      int // size of the largest message that was accepted

	carried      []*transfer // unfinished at the end of the former connection
	isRenumbered bool        // the source has given them new packet identifiers
}

// intervalOf returns the time between messages at a rate per second. It adds a margin for rateSlack.
func intervalOf(rate int) time.Duration {
	if rate <= 0 {
		return 0
	}
	return (time.Second + 2*rateSlack) / time.Duration(rate)
}

// pauseAfter returns the pause that follows a number of failures in a row.
func pauseAfter(failures int) time.Duration {
	return backoff.After(failures, firstPause, longestPause)
}

// isFinal reports whether a refused message would be refused again.
func isFinal(r packet.Reason) bool {
	switch r {
	case packet.TopicNameInvalid, packet.PacketTooLarge, packet.NotAuthorized, packet.PayloadFormatInvalid,
		packet.RetainNotSupported, packet.QoSNotSupported:
		return true
	default:
		return false
	}
}

// isOverload reports whether a reason says that the destination has too much to do.
func isOverload(r packet.Reason) bool {
	return r == packet.QuotaExceeded || r == packet.MessageRateTooHigh || r == packet.ServerBusy || r == packet.ReceiveMaximumExceeded
}

// isStalled reports whether messages wait because the destination has repeatedly accepted none.
func (f *flow) isStalled() bool { return f.streak >= 2 && f.unfinished > 0 }

// chooseNext returns the transfer whose turn it is, or nil.
func (f *flow) chooseNext(now time.Time) *transfer {
	for f.next < len(f.all) && f.all[f.next].stage != stageWaiting {
		f.next++
	}
	var last *transfer // singled out and due, but it must not take the turn of others while the flow is failing
	for i, t := range f.all[f.next:] {
		switch {
		case t.stage != stageWaiting:
		case t.isGivenUp:
			return t
		case t.isSingledOut && f.r.isAhead(now, t.retryAt):
		case t.isSingledOut && f.streak > 0:
			last = cmp.Or(last, t)
		case f.r.isAhead(now, f.pausedUntil):
			return f.chooseProbe(t, f.all[f.next+i+1:], now)
		default:
			f.isProbeDue = false
			return t
		}
	}
	// Only messages that are singled out wait. If they fill the window, no other one could ever pass them.
	if f.isFilledBySingledOut() && f.awaitLookahead(now) {
		return nil
	}
	if last != nil {
		f.isProbeDue = false
	}
	return last
}

// isFilledBySingledOut reports whether the session's window has no room for a message that is not singled out.
func (f *flow) isFilledBySingledOut() bool {
	isOther := func(t *transfer) bool { return t.stage != stageFinished && !t.isSingledOut }
	return f.unfinished >= f.window && !slices.ContainsFunc(f.all, isOther)
}

// awaitLookahead asks the session for the messages behind the window, and reports whether they may still be on their way.
func (f *flow) awaitLookahead(now time.Time) bool {
	if f.widenedAt.IsZero() {
		f.widenedAt = now
		f.r.b.broker.SetWindow(f.r.b.session(), lookahead)
	}
	return f.r.isAhead(now, f.widenedAt.Add(lookaheadTime))
}

// chooseProbe returns a message that tests whether the destination refuses only suspect, or nil. It takes the
// first that has not failed, which keeps the order of the others. If such a probe has failed too, it prefers one
// that is much smaller or has another topic.
func (f *flow) chooseProbe(suspect *transfer, later []*transfer, now time.Time) *transfer {
	if f.isProbeDue && f.probeUntil.IsZero() {
		f.probeUntil = now.Add(probeTime)
	}
	if !f.isProbeDue || now.After(f.probeUntil) {
		return nil
	}
	var best *transfer
	for _, t := range later {
		if t.stage != stageWaiting || t.msg.QoS == 0 || t.isSingledOut {
			continue
		}
		isUnlike := t.names[0] != suspect.names[0] || 2*t.size() < suspect.size()
		if t.failures == 0 && (f.failedProbes == 0 || isUnlike) {
			return t
		}
		if best == nil || t.failures < best.failures {
			best = t
		}
	}
	if f.awaitLookahead(now) { // the window has no good probe
		return nil
	}
	return best
}

// allowUnanswered returns how many messages may be unanswered once t is sent. A message that has failed is sent
// alone, so that a closed connection can be attributed to it.
func (f *flow) allowUnanswered(t *transfer) int {
	switch {
	case t.failures > 0 || f.isProbeDue:
		return 1
	case f.limit > 0:
		return f.limit
	}
	return f.window
}

// noteSent records that t was sent.
func (f *flow) noteSent(t *transfer, now time.Time) {
	if f.interval > 0 {
		if earliest := now.Add(-rateSlack); f.nextAt.Before(earliest) {
			f.nextAt = earliest
		}
		f.nextAt = f.nextAt.Add(f.interval)
	}
	if f.isProbeDue {
		f.probe, f.isProbeDue = t, false
	}
	if t.failures > 0 || f.probe == t {
		f.alone = t
	}
}

// onAccepted records that the destination has accepted t.
func (f *flow) onAccepted(t *transfer, now time.Time) {
	f.largest, f.alone = max(f.largest, t.size()), nil
	if t.failures > 0 {
		f.unstableUntil = now.Add(unstableTime)
	}
	if f.probe == t {
		f.singleOutSuspect(now)
	} else if now.Before(f.pausedUntil) { // t was sent before the failure
		return
	}
	if f.limit > 0 {
		f.limit = (f.limit + 1) % (f.window + 1)
	}
	f.streak, f.failedProbes, f.pausedUntil, f.probe = 0, 0, time.Time{}, nil
	if !f.widenedAt.IsZero() {
		f.widenedAt = time.Time{}
		f.r.b.broker.SetWindow(f.r.b.session(), f.window)
	}
}

// singleOutSuspect lets later messages pass the one that the accepted probe has overtaken.
func (f *flow) singleOutSuspect(now time.Time) {
	for _, t := range f.all {
		if t.stage == stageWaiting && !t.isSingledOut {
			if t.failures >= f.maxAttempts-lastAttempts {
				f.singleOut(t, now)
			}
			return
		}
	}
}

func (f *flow) singleOut(t *transfer, now time.Time) {
	t.isSingledOut, t.failures = true, f.maxAttempts-lastAttempts
	t.retryAt = now.Add(pauseAfter(t.failures))
}

// onRefused handles a PUBACK or PUBREC with an error. t waits again.
func (f *flow) onRefused(t *transfer, p *packet.Ack, now time.Time) {
	cause := strings.TrimSpace(p.Reason.String() + " " + p.ReasonString)
	if isFinal(p.Reason) {
		f.alone, f.probe = nil, nil
		f.drop(t, reasonRefused, cause)
		return
	}
	f.onFailed(t, cause, isOverload(p.Reason), now)
}

// onBroken handles the end of the connection to the destination. isSuspicious: a message may have caused it.
// The result is true if a message that was sent alone has failed again.
func (f *flow) onBroken(cause string, isSuspicious bool, now time.Time) (isRetry bool) {
	if f.unanswered == 0 || !isSuspicious {
		f.unstableUntil = now.Add(unstableTime)
	}
	if f.unanswered == 0 {
		return false
	}
	f.limit, isRetry = 1, f.alone != nil
	if f.unanswered > 1 || !isSuspicious {
		return false
	}
	for _, t := range f.all {
		if t.stage != stagePublished {
			continue
		}
		// No probe may be at hand. But MQTT 3 has no other way to refuse a message for its size, and messages that
		// have passed an ignored one are as good as a probe.
		t.wasPassed = t.wasPassed || f.requests.lastAnswered > t.serial
		isLarge := t.size() > max(f.largest, smallMessage) && (f.largest > 0 || f.unfinished == 1)
		if (isLarge || t.wasPassed && f.unfinished == 1) && !t.isSingledOut && t != f.probe && t.failures+1 >= f.maxAttempts-lastAttempts {
			t.cause, f.streak, f.pausedUntil = cause, 0, time.Time{}
			f.singleOut(t, now)
			break
		}
		f.onFailed(t, cause, false, now)
	}
	return isRetry
}

// onFailed schedules the next attempt after t has failed. An overloaded destination gets twice as many attempts.
func (f *flow) onFailed(t *transfer, cause string, isOverloaded bool, now time.Time) {
	wasProbe := f.probe == t
	f.limit, f.alone, f.probe = 1, nil, nil
	t.cause = cause
	f.r.onAttemptFailed(f, t)
	if !t.isSingledOut || f.streak == 0 { // while all messages fail, a failure says nothing about this one
		t.failures++
		if t.isSingledOut && now.Before(f.unstableUntil) {
			t.excused++
		}
	}
	switch {
	case t.isSingledOut:
		if t.retryAt = now.Add(pauseAfter(t.failures)); f.streak > 0 {
			t.retryAt = now.Add(longestPause)
		}
		counted := t.failures - t.excused
		t.isGivenUp = counted >= 2*f.maxAttempts || counted >= f.maxAttempts && !isOverloaded
	case wasProbe:
		f.failedProbes++
	case !now.Before(f.pausedUntil): // the other messages of a refused burst do not extend the pause
		f.streak++
		f.pausedUntil = now.Add(pauseAfter(f.streak))
		f.isProbeDue, f.probeUntil = f.maxAttempts > 0 && t.failures >= f.maxAttempts-lastAttempts, time.Time{}
	}
}
