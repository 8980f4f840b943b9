package groupinfo

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/base/jsonfield"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Counters count the events of a group on one node. They are stored, and only their sums over the cluster add up:
// Accepted = Waiting + Retrying + InFlight + Completed + Dead + Dropped + Moved + Cancelled + Repeated.
type Counters struct {
	// Accepted includes replayed dead letters and the jobs that DropNew has dropped.
	Accepted  uint64
	Completed uint64
	// Dead does not decrease when a dead letter is deleted or replayed.
	Dead uint64
	// Dropped counts jobs that were dropped at a limit, expired or were purged.
	Dropped uint64
	// Refused counts the messages that were not accepted.
	Refused uint64
	// Moved counts the jobs that an operator has moved to another group, which counts them as accepted.
	Moved uint64
	// Repeated counts the jobs that were deleted because an earlier one had the same key.
	Repeated uint64
	// Cancelled counts the jobs that were cancelled before a worker had them. They are not a loss.
	Cancelled uint64
	// Unconfirmed counts the jobs that may not have been done, because their QoS 2 exchange was interrupted or they were sent
	// at QoS 0. Each is also in Completed or in Dead.
	Unconfirmed uint64
}

// Report is the state of a group on one node.
type Report struct {
	Key
	Counters
	// Own is Counters without those that this node reports for nodes that are down or removed. Rates are computed from it.
	Own Counters
	// Downgraded is the part of Own.Unconfirmed that this process has sent at QoS 0.
	Downgraded uint64
	// Attempts is nil until an attempt of a member on this node has ended.
	Attempts *Attempts
	// Waiting and WaitingBytes describe the jobs that wait for a member, or the messages of a history.
	Waiting, WaitingBytes int64
	// Retrying and RetryingBytes describe the jobs that wait for the time of their next attempt. They count against the limits too.
	Retrying, RetryingBytes int64
	// NextRetry is the earliest of these times, or zero.
	NextRetry time.Time
	// Held is the part of Waiting and Retrying that no member gets at present, because another node may have delivered these jobs
	// from the second copy, and has not said which.
	Held int64
	// IsLookAheadFull: with by_topic, so many jobs wait for busy topics that the node does not search the later ones.
	IsLookAheadFull bool
	// InFlight is the number of jobs that members hold. Exactly one node counts each of them.
	InFlight int64
	// DeadLetters is the number of stored dead letters.
	DeadLetters int64
	// DeadLetterBytes is their size.
	DeadLetterBytes int64
	// HasNoRoomForDead: the dead letters have reached a limit and the group may not delete them, so the members on this node get no jobs.
	HasNoRoomForDead bool
	// Oldest is the time at which the oldest waiting job was accepted, or zero.
	Oldest time.Time
	// MaxMessages and MaxBytes are the limits that apply to the partition now, also in an undeclared group. 0 is no limit.
	MaxMessages, MaxBytes int64
	// Gap is zero unless the group is a history that reaches back less far than it should.
	Gap Gap
	// Members are the members whose sessions are on this node, including offline ones.
	Members []MemberReport
}

// WindowLimit names a limit that is lower than the fixed window of a group. The values are a part of the API.
type WindowLimit string

// The values of WindowLimit.
const (
	LimitInflightMessages WindowLimit = "max_inflight_messages"
	LimitBytes            WindowLimit = "max_inflight_bytes"
	LimitReceiveMaxClient WindowLimit = "receive_max_client"
	LimitReceiveMaximum   WindowLimit = "receive_maximum"
	LimitPlugin           WindowLimit = "plugin"
	LimitConcurrency      WindowLimit = "concurrency"
)

// MemberReport is the state of a member, as its node knows it.
type MemberReport struct {
	ClientID string
	Online   bool
	// QoS is that of the subscription. With 0, a job leaves the group when it is sent.
	QoS byte
	// IsPublishing: a PUBLISH of the member waits for a full destination, so the member gets no further jobs.
	IsPublishing bool
	// Window is the number of jobs that the member may hold, and InFlight the number that it holds.
	Window, InFlight int
	// WindowLimit is empty unless the member gets fewer jobs than the fixed window of its group.
	WindowLimit WindowLimit
	// Completed counts the member's jobs. It may restart at 0 with a new connection.
	Completed uint64
	// LastAck is the time at which the member last completed a job, or zero.
	LastAck time.Time
	// OldestDispatch is the time at which the member received the oldest job that it holds, or zero.
	OldestDispatch time.Time
}

// Job is a message in a partition.
type Job struct {
	// JobID is the ID under which workers get the job.
	JobID message.JobID
	// ID is unique in the cluster, and consists of letters, digits and hyphens. It changes when the job moves to another node.
	ID       string
	Message  *message.Message
	Accepted time.Time
	// Attempts is the number of failed deliveries.
	Attempts int
	// Due is the time of the next attempt of a job that waits for a retry, and otherwise zero.
	Due time.Time
	// Member is the client id of the member that has failed the job last, or that had a dead letter last.
	Member string
	// FailedMember has that client id for a job that is with a member again. Member is then the present one.
	FailedMember string
	// Code is the reason code with which that member has rejected the job, or 0.
	Code byte
	// Error is the text that the member has reported, or the kind of an unconfirmed job.
	Error string
	// KeyField is that of the group's Declaration. Only ListJobs sets it.
	KeyField string
	// IsUnchecked says that the job waits for the verdict on its key.
	IsUnchecked bool
}

// FindKey returns "" for a job without a key.
func (j *Job) FindKey() string { return FindJobKey(j.Message, jsonfield.ParsePlaceholder(j.KeyField)) }

// DeadLetter is a job that the group has given up.
type DeadLetter struct {
	Job
	// Reason is one of Reasons.
	Reason string
	Died   time.Time
}

// The reasons of dead letters.
const (
	ReasonDeliveryLimit = "delivery_limit"
	ReasonRejected      = "rejected"
	ReasonSessionEnded  = "session_ended"
	ReasonUnconfirmed   = "unconfirmed"
	ReasonAckTimeout    = "ack_timeout"
	ReasonNotAuthorized = "not_authorized"
	ReasonTooLarge      = "too_large"
	ReasonOperator      = "operator"
	ReasonNoMember      = "no_member"
)

// Reasons returns all values of DeadLetter.Reason.
func Reasons() []string {
	return []string{
		ReasonDeliveryLimit, ReasonRejected, ReasonSessionEnded, ReasonUnconfirmed, ReasonAckTimeout, ReasonNotAuthorized, ReasonTooLarge,
		ReasonOperator, ReasonNoMember,
	}
}

// The outcomes of dead letters. An outcome says what the broker knows about the last delivery, and so whether a replay may repeat work.
const (
	// OutcomeFailed: no worker has got the job, or it has failed or was taken back.
	OutcomeFailed = "failed"
	// OutcomeCompleted: the worker has completed the QoS 2 exchange on a later connection. It has done the job, unless a new process
	// has continued its session.
	OutcomeCompleted = "completed"
	// OutcomeUnknown: the worker may have got the job, and has not answered.
	OutcomeUnknown = "unknown"
)

// Outcomes returns all results of FindOutcome.
func Outcomes() []string { return []string{OutcomeFailed, OutcomeCompleted, OutcomeUnknown} }

// The errors of dead letters with ReasonUnconfirmed. They are stored, and identify the kind of such a letter after a move or a
// restore, so they must not change. Release 0.7 stored only DowngradedText, and shows the others like any error.
const (
	DowngradedText  = "sent at QoS 0; subscribe with QoS 1 or 2"
	CompletedText   = "completed on a later connection"
	InterruptedText = "interrupted before PUBREC"
)

// UnstoppedText is the stored error of an attempt that a built-in member was still working on when it lost the job.
const UnstoppedText = "the worker did not stop the job after the ack timeout"

// FindOutcome returns the outcome of a dead letter from its reason and its error.
func FindOutcome(reason, errorText string) string {
	switch {
	case reason == ReasonUnconfirmed && errorText == CompletedText:
		return OutcomeCompleted
	case reason == ReasonUnconfirmed, reason == ReasonSessionEnded, reason == ReasonAckTimeout, errorText == UnstoppedText:
		return OutcomeUnknown
	}
	return OutcomeFailed
}
