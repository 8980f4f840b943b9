package groupinfo

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/jsonfield"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// ErrNotFinalized reports a change that release 0.9 could not read.
var ErrNotFinalized = errors.New(`jobs can be cancelled only when the upgrade is complete; upgrade all nodes, and run "mqadmin cluster finalize"`)

// ListedStates returns the states in the order of a list. Delayed jobs are last, because finding them means reading the delayed messages of
// all groups.
func ListedStates() []JobState {
	return []JobState{JobAssigned, JobRetrying, JobWaiting, JobDead, JobDelayed}
}

// JobSelection selects the jobs that meet all conditions. A zero field is no condition.
type JobSelection struct {
	State JobState
	ID    message.JobID
	// Key is the key of a job, and Topic a topic filter.
	Key, Topic string
	// KeyField is that of the group's Declaration. The engine sets it.
	KeyField string
	// Since and Until limit Job.Accepted. Until itself is excluded.
	Since, Until time.Time
	// AnyOf has filters, of which one has to match the topic.
	AnyOf Filters
	// OmitsDelayed excludes one state.
	OmitsDelayed bool
}

// HasState reports whether s may select jobs in a state.
func (s JobSelection) HasState(state JobState) bool {
	isOmitted := s.OmitsDelayed && state == JobDelayed
	return !isOmitted && (s.State == "" || s.State == state)
}

// NamesJob reports whether s has an ID or a key.
func (s JobSelection) NamesJob() bool { return s.ID != message.JobID{} || s.Key != "" }

// Matches checks all conditions but the state.
func (s JobSelection) Matches(j *Job) bool {
	switch {
	case s.ID != message.JobID{} && s.ID != j.JobID,
		s.Key != "" && s.Key != FindJobKey(j.Message, jsonfield.ParsePlaceholder(s.KeyField)),
		s.Topic != "" && !topic.Match(s.Topic, j.Message.Topic),
		s.AnyOf != "" && !s.AnyOf.matches(j.Message.Topic),
		j.Accepted.Before(s.Since):
		return false
	}
	return s.Until.IsZero() || j.Accepted.Before(s.Until)
}

// FindJobKey returns "" for a job without a key. field is the parsed Declaration.KeyField, or nil.
func FindJobKey(m *message.Message, field jsonfield.Path) string {
	if key := m.Properties.FindJobKey(); key != "" || field == nil {
		return key
	}
	return field.FindText(m.Payload)
}

// Filters is a list of topic filters that can be a part of the key of a map.
type Filters string

// JoinFilters returns the zero value for an empty list.
func JoinFilters(filters []string) Filters { return Filters(strings.Join(filters, "\x00")) }

func (f Filters) matches(name string) bool {
	for filter := range strings.SplitSeq(string(f), "\x00") {
		if topic.Match(filter, name) {
			return true
		}
	}
	return false
}

// ListedJob is a job in any state. Reason and Died are set only in a dead letter. Member has the job, or has made its last failed attempt.
type ListedJob struct {
	DeadLetter
	State JobState
}

// JobPosition is a place in a list of jobs. The zero value is the beginning.
type JobPosition struct {
	State JobState
	// ID is a Job.ID.
	ID string
}

// Compare orders positions by ListedStates, and then by ID.
func (p JobPosition) Compare(other JobPosition) int {
	if p.State != other.State {
		return slices.Index(ListedStates(), p.State) - slices.Index(ListedStates(), other.State)
	}
	return strings.Compare(p.ID, other.ID)
}

// JobTally counts the selected jobs of a command that cancels or retries them.
type JobTally struct {
	// Done jobs were changed. Attempted is the part of them that has had a failed attempt.
	Done, Attempted int
	// Begun jobs are with a worker, and Dead ones are dead letters. Both stay as they are. Dead letters are counted only if the selection
	// names a job.
	Begun, Dead int
}

// SingleJobs is the part of an Engine that handles selected jobs in any state. A delayed message counts as a job of each group whose
// filter matches it.
type SingleJobs interface {
	// ListJobs calls visit with the selected jobs from a position on, in the order of their positions, until it returns false.
	ListJobs(ctx context.Context, k Key, s JobSelection, from JobPosition, visit func(ListedJob) bool) error
	// CheckCancel returns ErrNotFinalized if CancelJobs would.
	CheckCancel() error
	// CancelJobs ends the selected jobs that no worker has been sent, and counts them as cancelled.
	CancelJobs(ctx context.Context, k Key, s JobSelection, isDryRun bool) (JobTally, error)
	// RetryJobs ends the pause of the selected jobs that wait for their next attempt.
	RetryJobs(ctx context.Context, k Key, s JobSelection, isDryRun bool) (JobTally, error)
}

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
