package blame

import "time"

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
