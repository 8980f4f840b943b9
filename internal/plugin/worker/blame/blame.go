// Package blame tells a bad message from a bad target, for sinks and "mqadmin group work". If other messages succeed, the message
// is at fault, and uses up its attempts. If all messages fail, the target is at fault, and none does.
//
// The package has no locks, no clock and no I/O. worker.Pacer carries its decisions out. See ../DESIGN.md.
package blame

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
)

const (
	// firstPause and longestPause limit the time for which a message is postponed.
	firstPause   = 125 * time.Millisecond
	longestPause = 10 * time.Minute
)

// Judge applies the rule to the attempts of one worker.
type Judge struct {
	parallel int
	progress progress
	streak   streak
	// faultMark is the last attempt that began before the present fault was known.
	faultMark        uint64
	messages, topics records
	// badUntil is the time up to which bad topics have used their share.
	badUntil time.Time
	// unanswered has the watched attempts of each topic, the oldest first. slowTopics has the cost of the last late success.
	unanswered map[string][]Attempt
	slowTopics records
}

// NewJudge returns the judge for a worker that makes up to parallel attempts at once.
func NewJudge(parallel int) *Judge {
	return &Judge{parallel: parallel, messages: newRecords(), topics: newRecords(), unanswered: map[string][]Attempt{}, slowTopics: newRecords()}
}

// Attempt identifies one request, transaction or run of a program.
type Attempt struct {
	number uint64
	began  time.Time
}

// Begin is called before each attempt.
func (j *Judge) Begin(now time.Time) Attempt {
	j.progress.attempts++
	return Attempt{j.progress.attempts, now}
}

// Fault returns the state of the target.
func (j *Judge) Fault() Fault { return j.streak.findFault() }

// MarkUnreachable records a failure in which no message took part.
func (j *Judge) MarkUnreachable() {
	j.streak.isUnreachable, j.streak.unavailable = true, few
	j.faultMark = j.progress.attempts
}

// ClearFault discards the evidence against the target.
func (j *Judge) ClearFault() { j.streak = streak{} }

// Decide records the outcomes of an attempt, and returns a decision for each message. It first takes in the whole attempt, so that the
// position of a message within a batch does not matter.
func (j *Judge) Decide(a Attempt, now time.Time, messages []Message, outcomes []Outcome) []Decision {
	j.endWatch(a, messages[0].Topic, outcomes[0].Verdict, now)
	hasSuccess := false
	for i, m := range messages {
		if outcomes[i].Verdict == Stored {
			hasSuccess = true
			j.recordSuccess(a, m)
		}
	}
	if j.Fault() == NoFault {
		j.faultMark = j.progress.attempts
	}
	cost := now.Sub(a.began) / time.Duration(len(messages))
	for i, m := range messages {
		if outcomes[i].Verdict != Stored && !outcomes[i].IsTooLarge {
			j.recordFailure(a, m, outcomes[i], cost)
		}
	}
	decisions := make([]Decision, len(messages))
	for i, m := range messages {
		decisions[i] = j.decideMessage(m, outcomes[i], hasSuccess)
	}
	return decisions
}

// isCurrent is false for an attempt that began before the present fault, because its late answer says nothing about the present.
func (j *Judge) isCurrent(a Attempt) bool { return j.Fault() == NoFault || a.number > j.faultMark }

func (j *Judge) recordSuccess(a Attempt, m Message) {
	if r := j.messages.find(m.ID); r.failures > 0 && r.verdict == Unavailable {
		j.progress.recoveries++
	}
	j.messages.remove(m.ID)
	j.topics.remove(m.Topic)
	j.progress.lastSuccess = max(j.progress.lastSuccess, a.number)
	if j.isCurrent(a) {
		j.ClearFault()
	}
}

func (j *Judge) recordFailure(a Attempt, m Message, o Outcome, cost time.Duration) {
	if o.IsUnsent && o.Verdict == Unavailable {
		j.MarkUnreachable()
		return
	}
	if j.isCurrent(a) {
		j.streak.addAnswer(o.Verdict)
	}
	if o.IsUnsent {
		return
	}
	r := j.messages.find(m.ID)
	points := r.addFailure(j.progress)
	r.points, r.verdict = r.points+points, o.Verdict
	j.messages.put(m.ID, r)
	if r.failures == 1 && !m.IsRetry { // the repeats of one message say nothing about its topic
		j.recordTopic(a, m.Topic, o.Verdict, cost)
	}
	if !j.isBadTopic(m.Topic) {
		j.streak.tried.add(m)
	}
	if wasOvertaken := j.progress.lastSuccess >= a.number; !wasOvertaken && !j.isSuspect(m) {
		j.streak.addEvidence(m, o)
	}
}

func (j *Judge) recordTopic(a Attempt, topic string, v Verdict, cost time.Duration) {
	r := j.topics.find(topic)
	if r.failures == 0 {
		r.since = a.began
	}
	switch r.addFailure(j.progress) {
	case 0:
	case strike:
		r.points += strike
	default: // a topic has too many messages to be blamed on weak evidence
		r.points = 0
	}
	r.verdict, r.cost = v, cost
	j.topics.put(topic, r)
}

func (j *Judge) isBadTopic(topic string) bool { return j.topics.find(topic).points >= few*strike }

// isSuspect reports whether the failure of a message is no evidence against the target.
func (j *Judge) isSuspect(m Message) bool {
	return j.messages.find(m.ID).points >= strike || j.isBadTopic(m.Topic)
}

// decideMessage never keeps a rejected message if its attempt has stored others, which may be later ones of its topic.
func (j *Judge) decideMessage(m Message, o Outcome, hasSuccess bool) Decision {
	switch o.Verdict {
	case Stored:
		return Decision{Action: Complete}
	case Rejected:
		if o.IsUnsent || hasSuccess || j.isSuspect(m) || !j.streak.rejectsAll() {
			j.messages.remove(m.ID)
			return Decision{Action: Bury}
		}
	case Failed:
		if j.Fault() == NoFault {
			return Decision{Action: Charge, GoesLast: m.IsRetry && !j.isSuspect(m)}
		}
	case Unavailable:
		if !o.IsTooLarge {
			return j.decideUnavailable(m, o)
		}
	}
	return Decision{Action: Keep}
}

// decideUnavailable charges a message only with evidence. The first strike makes it a suspect, and each further one costs an attempt.
func (j *Judge) decideUnavailable(m Message, o Outcome) Decision {
	switch r := j.messages.find(m.ID); {
	case r.points >= 2*strike:
		r.points = strike
		j.messages.put(m.ID, r)
		return Decision{Action: Charge, Pause: o.Wait}
	case j.Fault() == NoFault && j.isBadTopic(m.Topic):
		return Decision{Action: Charge, Pause: o.Wait}
	case j.Fault() == NoFault || o.Wait > 0:
		return Decision{Action: Postpone, Pause: max(o.Wait, backoff.After(r.failures, firstPause, longestPause))}
	}
	return Decision{Action: Keep}
}

// IsNarrow reports whether the target has failed for only a few topics, and may therefore work for others.
func (j *Judge) IsNarrow() bool { return j.Fault() == Failing && !j.streak.tried.hasManyTopics() }

// IsPromising reports whether a message is outside of a narrow fault, so that it need not wait.
func (j *Judge) IsPromising(m Message) bool {
	return j.IsNarrow() && j.streak.tried.lacksTopic(m.Topic) && !j.isBadTopic(m.Topic)
}

// MeasureDoubt returns a number that is lower for a message that is more likely to succeed.
func (j *Judge) MeasureDoubt(m Message) int {
	return j.messages.find(m.ID).failures + j.topics.find(m.Topic).points
}

// NeedsIsolation reports whether a message may be the one that keeps failing its whole batch.
func (j *Judge) NeedsIsolation(m Message) bool {
	r := j.messages.find(m.ID)
	return r.verdict == Unavailable && r.points > 0
}

// Verdict is the target's answer to one attempt at a message.
type Verdict uint8

// The values of Verdict.
const (
	// Unavailable means that the answer suggests a fault of the target, such as a timeout or a wrong password. It is the zero value,
	// so that a forgotten outcome loses nothing.
	Unavailable Verdict = iota
	// Stored means that the target has committed the message.
	Stored
	// Failed means that this attempt has failed for an unclear reason, and that a later one may succeed.
	Failed
	// Rejected means that the target has refused the content of the message.
	Rejected
)

// Outcome is the result of one attempt at a message.
type Outcome struct {
	Verdict Verdict
	// Err is the cause, unless the message is stored. Operators see it, so it must contain no secret.
	Err error
	// Wait is the pause that an unavailable target has asked for, or 0.
	Wait time.Duration
	// IsUnsent says that the target has not seen the message, which makes the verdict certain: either the target is unreachable,
	// or the message cannot be encoded. A target also sets it for an outage that no message can have caused.
	IsUnsent bool
	// IsTooLarge says that an unavailable target has refused the size of a whole batch. That is no evidence against it, or against a message.
	IsTooLarge bool
}

// IsFinal reports whether the target has taken or refused the message for good.
func (o Outcome) IsFinal() bool { return o.Verdict == Stored || o.Verdict == Rejected }

// Message has the parts of a job that the rule uses.
type Message struct {
	ID, Topic  string
	ReceivedAt time.Time
	// IsRetry says that an earlier attempt has counted against the delivery limit.
	IsRetry bool
}

// Action says what a worker does with a message after an attempt.
type Action uint8

// The values of Action.
const (
	// Keep holds the message until the target works again. The attempt does not count.
	Keep Action = iota
	// Postpone returns the message to its group for a time. The attempt does not count.
	Postpone
	// Charge counts the attempt against the delivery limit.
	Charge
	// Bury makes a dead letter.
	Bury
	// Complete ends the job.
	Complete
)

// Decision is the result of the rule for one message.
type Decision struct {
	Action Action
	// Pause is the shortest time until the next attempt, after Postpone or Charge.
	Pause time.Duration
	// GoesLast says that the waiting messages should precede the next attempt, because they will show whether the target works.
	GoesLast bool
}

// Fault is the state of the target.
type Fault uint8

// The values of Fault.
const (
	// NoFault means that the target works, as far as the judge knows.
	NoFault Fault = iota
	// Failing means that all recent messages have failed. Other messages might still succeed.
	Failing
	// Unreachable means that the target fails before it sees a message.
	Unreachable
)
