package groupinfo

import (
	"context"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// ErrFull reports that a partition has no room for a replayed dead letter.
var ErrFull = errors.New("the group is full")

// Counters count the events of a group on one node. They are stored, and only their sums over the cluster add up:
// Accepted = Waiting + InFlight + Completed + Dead + Dropped.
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
}

// Report is the state of a group on one node.
type Report struct {
	Key
	Counters
	// Own is Counters without those that this node reports for nodes that are down or removed. Rates are computed from it.
	Own Counters
	// Waiting and WaitingBytes describe the jobs that no member holds.
	Waiting, WaitingBytes int64
	// InFlight is the number of jobs that members hold. Exactly one node counts each of them.
	InFlight int64
	// DeadLetters is the number of stored dead letters.
	DeadLetters int64
	// Oldest is the time at which the oldest waiting job was accepted, or zero.
	Oldest time.Time
	// MaxMessages and MaxBytes are the limits that apply to the partition now, also in an undeclared group. 0 is no limit.
	MaxMessages, MaxBytes int64
	// Members are the members whose sessions are on this node, including offline ones.
	Members []MemberReport
}

// MemberReport is the state of a member, as its node knows it.
type MemberReport struct {
	ClientID string
	Online   bool
	// Window is the number of jobs that the member may hold, and InFlight the number that it holds.
	Window, InFlight int
	// Completed counts the member's jobs. It may restart at 0 with a new connection.
	Completed uint64
	// LastAck is the time at which the member last completed a job, or zero.
	LastAck time.Time
	// OldestLoan is the time at which the member received the oldest job that it holds, or zero.
	OldestLoan time.Time
}

// Job is a message in a partition.
type Job struct {
	// ID is unique in the cluster, and consists of letters, digits and hyphens. It changes when the job moves to another node.
	ID       string
	Message  *message.Message
	Accepted time.Time
	// Attempts is the number of failed deliveries.
	Attempts int
}

// DeadLetter is a job that the group has given up.
type DeadLetter struct {
	Job
	// Reason is one word: delivery_limit, rejected, session_ended, not_authorized, too_large or operator.
	Reason string
	// Member is the client id of the member that last held the job.
	Member string
	Died   time.Time
}

// Reader reads the groups of one node. A group that the node does not have is empty, and causes no error.
type Reader interface {
	// Reports describes every group with a partition, counters or a member on this node, in any order. It is called every
	// few seconds, and its cost must not depend on the number of jobs. The caller owns the result.
	Reports() []Report
	// OldestJobs returns up to limit waiting jobs, the oldest first.
	OldestJobs(k Key, limit int) ([]Job, error)
	// DeadLetters calls visit with the dead letters whose ID is at least from, in the order of their IDs, until it returns false.
	DeadLetters(k Key, from string, visit func(DeadLetter) bool) error
}

// Engine reads and changes the groups of one node. Each change is on disk when its method returns. n is the number of
// changed messages, also after an error. An unknown group or ID gives 0 and no error.
type Engine interface {
	Reader
	// Purge drops the jobs that are waiting now.
	Purge(ctx context.Context, k Key) (n int, err error)
	// ReplayDeadLetters turns a dead letter into a new job of this group, or all present ones if id is empty. It stops with ErrFull.
	ReplayDeadLetters(ctx context.Context, k Key, id string) (n int, err error)
	// DeleteDeadLetters deletes a dead letter, or all if id is empty.
	DeleteDeadLetters(ctx context.Context, k Key, id string) (n int, err error)
	// GiveUp removes the message at a position of a session's queue, even if it is in flight. A job becomes a dead letter,
	// and any other message is counted as purged. The errors are those of a purge of that queue.
	GiveUp(ctx context.Context, session message.SessionID, position uint64) (n int, err error)
}
