package session

import "github.com/mqadmin/mqadmin/internal/mqtt/message"

// Receipt says what has become of a message that was routed without an error. It is for publishers whose protocol can pass that on.
// The zero value stands for a message that has a receiver, and is not a job.
type Receipt struct {
	// JobID is zero unless a group has the message as a job, or the message is delayed.
	JobID message.JobID
	// Discarded is empty if a group, a subscriber or a history has taken the message, or if it is retained.
	Discarded DiscardReason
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

// FormatJobID returns "" if the message is not a job.
func (r Receipt) FormatJobID() string {
	if r.JobID == (message.JobID{}) {
		return ""
	}
	return r.JobID.String()
}
