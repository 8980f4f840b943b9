package session

import "github.com/mqadmin/mqadmin/internal/mqtt/message"

// Receipt says what has become of a message that was routed without an error. It is for publishers whose protocol can pass that on.
// The zero value stands for a message that has a receiver, and is not a job.
type Receipt struct {
	// JobID is zero unless a group has the message as a job, or the message is delayed.
	JobID message.JobID
	// Discarded is empty if a group, a subscriber or a history has taken the message, or if it is retained.
	Discarded DiscardReason
	// Groups counts those that have accepted the job, and Key has their verdicts.
	Groups int
	Key    message.KeyResult
}

// DiscardReason says why nobody has taken a message. Its values are a part of the API.
type DiscardReason string

// The values of DiscardReason.
const (
	// DiscardedUnmatched: no group or client subscribes to the topic.
	DiscardedUnmatched DiscardReason = "unmatched"
	// DiscardedDropped: only groups subscribe to the topic, and each has dropped the message.
	DiscardedDropped DiscardReason = "dropped"
)

// KeyStatus says what the key of a job has caused. It is empty for a job that is new, or has no key. Its values are a part of the API.
type KeyStatus string

// The values of KeyStatus.
const (
	// KeyRepeat: each group of the message has had a job with that key before.
	KeyRepeat KeyStatus = "repeat"
	// KeyUnchecked: the job is stored, and will be deleted if it turns out to be a repeat.
	KeyUnchecked KeyStatus = "unchecked"
	// KeyIgnored: a group has taken the job without a check, because it is not declared, or because the upgrade is not finalized.
	KeyIgnored KeyStatus = "ignored"
)

// FindKeyStatus combines the verdicts of the groups.
func (r Receipt) FindKeyStatus() KeyStatus {
	switch {
	case r.Key.IsIgnored:
		return KeyIgnored
	case r.Key.IsUnchecked:
		return KeyUnchecked
	case r.Groups > 0 && r.Key.Repeats == r.Groups:
		return KeyRepeat
	}
	return ""
}

// FormatJobID returns the ID of the first job for a repeat, and "" if the message is not a job.
func (r Receipt) FormatJobID() string {
	switch {
	case r.FindKeyStatus() == KeyRepeat:
		return r.Key.First.String()
	case r.JobID == message.JobID{}:
		return ""
	}
	return r.JobID.String()
}
