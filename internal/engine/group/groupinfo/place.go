package groupinfo

import "time"

// JobState says what a job is waiting for.
type JobState string

// The values of JobState.
const (
	JobDelayed  JobState = "delayed"
	JobWaiting  JobState = "waiting"
	JobAssigned JobState = "with_worker"
	JobRetrying JobState = "retrying"
	JobDead     JobState = "dead_letter"
	JobKept     JobState = "history"
)

// Place describes a job where it is at present.
type Place struct {
	State JobState
	// Group is zero for a delayed message.
	Group Key
	// JobID differs from the one that was searched for if this is a copy.
	JobID, Topic string
	Attempts     int
	// Member has the job, or has failed it last.
	Member string
	// Due is set for a job that is delayed or retrying.
	Due time.Time
	// LetterID and Reason belong to a dead letter. Error is that of the last failed attempt.
	LetterID, Reason, Error string
}
