package groupinfo

import (
	"context"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// Errors of an Engine.
var (
	// ErrFull reports that a partition has no room for a job.
	ErrFull = errors.New("the group is full")
	// ErrEnded reports that a group would drop a job at once.
	ErrEnded = errors.New("the group has no members and is not declared; start a worker or declare the group first")
	// ErrHeld reports jobs that cannot be changed at present. See Report.Held.
	ErrHeld = errors.New("the jobs are held back until the node with their second copy reports which ones it has delivered; start that node")
)

// Selection selects the dead letters that meet all conditions. An empty field is no condition.
type Selection struct {
	ID, Reason string
	// Outcome is one of Outcomes.
	Outcome string
	// Topic is a topic filter.
	Topic string
	// Since and Until limit the time at which the job became a dead letter. Until itself is excluded.
	Since, Until time.Time
	// Job has the conditions that apply to jobs in any state.
	Job JobSelection
}

// Matches reports whether s selects a dead letter.
func (s Selection) Matches(d *DeadLetter) bool {
	switch {
	case s.ID != "" && s.ID != d.ID,
		s.Reason != "" && s.Reason != d.Reason,
		s.Outcome != "" && s.Outcome != FindOutcome(d.Reason, d.Error),
		s.Topic != "" && !topic.Match(s.Topic, d.Message.Topic),
		!s.Job.Matches(&d.Job),
		d.Died.Before(s.Since):
		return false
	}
	return s.Until.IsZero() || d.Died.Before(s.Until)
}

// Transfer counts the selected jobs of a command that adds them to a group.
type Transfer struct {
	Done int
	// Skipped jobs stay where they are, because the group could not deliver them.
	Skipped int
	// Left jobs were not reached, because the command has failed.
	Left int
}

// Scope selects groups. The zero value selects all.
type Scope struct {
	// Only selects one group, which is found without a search. The other fields are then not set.
	Only *Key
	// From is the lowest selected key.
	From Key
	// IsSelected may be nil. It is called inside of transactions.
	IsSelected func(Key) bool
	// Limit says that only so many of the selected groups are needed, in the order of their keys. 0 means all.
	Limit int
}

// Has reports whether a group is selected. It ignores the limit.
func (s Scope) Has(k Key) bool {
	if s.Only != nil {
		return k == *s.Only
	}
	return k.Compare(s.From) >= 0 && (s.IsSelected == nil || s.IsSelected(k))
}

// Reader reads the groups of one node. A group that the node does not have is empty, and causes no error.
type Reader interface {
	// Reports describes every group with a partition, counters or a member on this node, in any order. It is called every
	// few seconds, and its cost must not depend on the number of jobs. The caller owns the result.
	Reports() []Report
	// OldestJobs returns up to limit waiting jobs, the oldest first.
	OldestJobs(k Key, limit int) ([]Job, error)
	// NextRetries returns up to limit retrying jobs, in the order of their next attempts.
	NextRetries(k Key, limit int) ([]Job, error)
	// EachJob calls visit with the waiting and the retrying jobs, until it returns false. It reads them all from the disk.
	EachJob(k Key, visit func(Job) bool) error
	// DeadLetters calls visit with the dead letters whose ID is at least from, in the order of their IDs, until it returns false.
	// It may leave out those that s does not match.
	DeadLetters(k Key, s Selection, from string, visit func(DeadLetter) bool) error
}

// Engine reads and changes the groups of one node. Each change is on disk when its method returns. The counts are valid after an
// error too. An unknown group or ID gives 0 and no error.
type Engine interface {
	Reader
	Histories
	SingleJobs
	// FindJob returns the places on this node that have a job, or a copy of it. It reads all jobs, and those of a history around the
	// time in the ID. An empty name selects all groups.
	FindJob(ctx context.Context, id message.JobID, name string) ([]Place, error)
	// Purge drops the jobs that are waiting, retrying or in a history now, as far as they are selected. It ignores s.State.
	Purge(ctx context.Context, k Key, s JobSelection) (n int, err error)
	// Move moves the jobs that are waiting or retrying now to another group in the same mountpoint. It skips those whose topic does not
	// match that group's filter. It waits for room while that group has workers, and otherwise stops with ErrFull.
	// A history gets only the messages of another history. Unless until is zero, the jobs that were accepted from then on stay too.
	Move(ctx context.Context, from, to Key, until time.Time) (Transfer, error)
	// ReplayDeadLetters turns dead letters into new jobs of their group. It skips those that have expired, and waits as Move does.
	ReplayDeadLetters(ctx context.Context, k Key, s Selection) (Transfer, error)
	// DeleteDeadLetters deletes dead letters.
	DeleteDeadLetters(ctx context.Context, k Key, s Selection) (n int, err error)
	// ReleaseJobs takes the jobs of a group from a member whose session is on this node, and closes its connection. A job that the
	// member may have received with QoS 2 becomes a dead letter. until is as in queue.Release. The other errors are those of GiveUp.
	ReleaseJobs(ctx context.Context, k Key, clientID string, until time.Time, isDryRun bool) (returned, dead int, err error)
	// GiveUp removes the message at a position of a session's queue, even if it is in flight. A job becomes a dead letter,
	// and any other message is counted as purged. The errors are those of a purge of that queue.
	GiveUp(ctx context.Context, session message.SessionID, position uint64) (n int, err error)
}
