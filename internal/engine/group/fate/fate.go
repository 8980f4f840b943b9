// Package fate decides what happens to a job that leaves its member. It has no locks, no clock and no I/O. The queues report the facts,
// and package group carries the decision out. A test compares Decide with the table in ../DESIGN.md.
package fate

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// Event is the reason why a job leaves its member.
type Event byte

// The events.
const (
	// None: the job stays.
	None Event = iota
	// Acknowledged: the client has acknowledged the job, or has been sent one that was published at QoS 0.
	Acknowledged
	// Downgraded: a job of QoS 1 or 2 was sent at QoS 0, so the client will not acknowledge it.
	Downgraded
	// Rejected: the client has answered with an error code.
	Rejected
	// Unavailable: the member is offline or stalled, or its session or node has ended.
	Unavailable
	// Forbidden: the member may not read the topic.
	Forbidden
	// TooLarge: the client does not accept a packet of this size.
	TooLarge
	// Interrupted: the connection has ended before PUBREC, in a group with unconfirmed=dead.
	Interrupted
	// Exhausted: the connection has failed during the job's last attempt.
	Exhausted
	// TimedOut: the client has exceeded the ack timeout with a bound job, and has not returned.
	TimedOut
	// GivenUp: an operator has removed the job.
	GivenUp
	// Abandoned: the last member of a group that is not declared has left while the job was waiting.
	Abandoned
	// Deleted: the job has expired, or an operator has deleted it or its group.
	Deleted
	// Cancelled: a user has cancelled the job before it was sent.
	Cancelled
	// Fetched: another node has fetched the job from a replica, and accounts for it.
	Fetched
	endOfEvents
)

func (e Event) isAboutMember() bool {
	return !slices.Contains([]Event{GivenUp, Abandoned, Deleted, Cancelled, Fetched}, e)
}

// Stage says whether another member may get a job.
type Stage byte

// The stages.
const (
	// Free: the job was not sent, or may be repeated.
	Free Stage = iota
	// Bound: the member may have received the job with QoS 2, so no other one may get it [MQTT-4.8.2-5].
	Bound
	// Received: the member has sent PUBREC, but no PUBCOMP on the same connection. Some clients begin their work only at PUBREL,
	// and a new process of such a client completes the exchange without doing the work.
	Received
	// Unwanted: the job is forbidden or too large for every member.
	Unwanted
	endOfStages
)

// Request is what the client has asked for while it had the job.
type Request byte

// The requests. The message store keeps their numbers.
const (
	NoRequest Request = iota
	WantsRetry
	WantsDeadLetter
	endOfRequests
)

// Job is the state of a job at an event.
type Job struct {
	Stage   Stage
	Request Request
	// Failures is the number of earlier attempts that have failed.
	Failures uint16
}

// Action is the main part of a Fate.
type Action byte

// The actions.
const (
	// Complete counts the job as done.
	Complete Action = iota + 1
	// Return puts the job before the waiting ones.
	Return
	// Retry returns the job after the group's pause, even if it was bound.
	Retry
	// Bury makes a dead letter.
	Bury
	// Drop counts the job as dropped.
	Drop
	// Cancel counts the job as cancelled, which is not a loss.
	Cancel
	// Forget leaves the job to another node.
	Forget
)

// Fate is what happens to a job.
type Fate struct {
	Action Action
	// Reason is one of groupinfo.Reasons if the action is Bury.
	Reason string
	// IsFailure: the attempt counts against the delivery limit.
	IsFailure bool
	// IsUnconfirmed: the broker cannot know whether the work was done, and tells the operator.
	IsUnconfirmed bool
	// ExcludesMember: this member must not get the job again.
	ExcludesMember bool
}

// Decide returns the fate of a job. d is nil unless the group is declared.
func Decide(e Event, j Job, d *groupinfo.Declaration) Fate {
	// Most libraries acknowledge every job, so a request overrides everything that the member does afterwards.
	if j.Request != NoRequest && e.isAboutMember() {
		return decideFailure(j, d, j.Request == WantsRetry)
	}
	switch e {
	case Acknowledged:
		if j.Stage == Received {
			return decideUnconfirmed(d == nil || d.BuriesUnconfirmed)
		}
		return Fate{Action: Complete}
	case Downgraded: // without a declaration, the member has chosen at most once, as any subscriber may
		return decideUnconfirmed(d != nil && d.BuriesUnconfirmed)
	case Rejected: // no other member may get the job [MQTT-4.8.2-6], unless the operator has asked for that
		return decideFailure(j, d, d != nil && d.RetriesRejected)
	case Forbidden:
		return decideForbidden(j)
	case TooLarge:
		if j.Stage == Free {
			return Fate{Action: Return, ExcludesMember: true}
		}
		return Fate{Action: Bury, Reason: groupinfo.ReasonTooLarge}
	case Interrupted:
		return Fate{Action: Bury, Reason: groupinfo.ReasonUnconfirmed, IsUnconfirmed: true}
	case Exhausted:
		return Fate{Action: Bury, Reason: groupinfo.ReasonDeliveryLimit}
	case TimedOut:
		return Fate{Action: Bury, Reason: groupinfo.ReasonAckTimeout}
	case GivenUp:
		return Fate{Action: Bury, Reason: groupinfo.ReasonOperator}
	case Abandoned:
		return Fate{Action: Bury, Reason: groupinfo.ReasonNoMember}
	case Deleted:
		return Fate{Action: Drop}
	case Cancelled:
		return Fate{Action: Cancel}
	case Fetched:
		return Fate{Action: Forget}
	case Unavailable, None, endOfEvents: // without a default, the linter reports a new event that has no case
	}
	return decideUnavailable(j)
}

func decideUnconfirmed(isKept bool) Fate {
	if isKept {
		return Fate{Action: Bury, Reason: groupinfo.ReasonUnconfirmed, IsUnconfirmed: true}
	}
	return Fate{Action: Complete, IsUnconfirmed: true}
}

func decideFailure(j Job, d *groupinfo.Declaration, wantsRetry bool) Fate {
	switch {
	case !wantsRetry:
		return Fate{Action: Bury, Reason: groupinfo.ReasonRejected, IsFailure: true}
	case IsLastAttempt(j.Failures, d):
		return Fate{Action: Bury, Reason: groupinfo.ReasonDeliveryLimit, IsFailure: true}
	}
	return Fate{Action: Retry, IsFailure: true}
}

func decideForbidden(j Job) Fate {
	switch {
	case j.Stage == Free:
		return Fate{Action: Return, ExcludesMember: true}
	case j.Stage != Unwanted:
		return Fate{Action: Bury, Reason: groupinfo.ReasonSessionEnded}
	}
	return Fate{Action: Bury, Reason: groupinfo.ReasonNotAuthorized}
}

func decideUnavailable(j Job) Fate {
	if j.Stage == Free {
		return Fate{Action: Return}
	}
	return Fate{Action: Bury, Reason: groupinfo.ReasonSessionEnded, IsUnconfirmed: j.Stage == Received}
}

// IsLastAttempt reports whether one more failure reaches the delivery limit. d is nil unless the group is declared.
func IsLastAttempt(failures uint16, d *groupinfo.Declaration) bool {
	limit := groupinfo.DefaultDeliveryLimit
	if d != nil {
		limit = d.DeliveryLimit
	}
	return limit > 0 && int(failures)+1 >= limit
}
