package groupinfo

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Errors of Histories.
var (
	// ErrStarting reports that a node cannot read its part of a history yet.
	ErrStarting = errors.New("the node is starting, and its message store may still be incomplete")
	// ErrHalfFull reports that the rest of a group's limit is left to its publishers.
	ErrHalfFull = errors.New("the group has reached half of its limit, which is all that a copy may use")
)

// NewHistory returns the declaration of a history without limits.
func NewHistory(k Key, keep time.Duration) Declaration {
	return Declaration{Key: k, History: keep, Overflow: DropOld}
}

// IsHistory reports whether the group only keeps its messages, and has no members. d may be nil.
func (d *Declaration) IsHistory() bool { return d != nil && d.History != 0 }

// CheckReplacement returns a *FieldError if d would turn the jobs of a group into a history, or the messages of a history into jobs.
// former may be nil.
func CheckReplacement(former, d *Declaration) error {
	switch {
	case former == nil || former.IsHistory() == d.IsHistory():
		return nil
	case d.IsHistory():
		return &FieldError{Field: "history", Rule: "cannot be set for a group that is declared without it; give the history another name"}
	}
	return &FieldError{Field: "name", Rule: "belongs to a history with this topic; choose another name, or delete the history first"}
}

// GapCause is the reason why a history has dropped a message before its time. The values are stored.
type GapCause string

// The values of GapCause.
const (
	// GapLimit: the history has reached its MaxMessages or MaxBytes.
	GapLimit GapCause = "limit"
	// GapDisk: the history has used all the room that other backlogs leave.
	GapDisk GapCause = "disk"
	// GapStore: the message store has accepted no messages.
	GapStore GapCause = "store"
)

// Gap describes the newest message that a history should still have, and has dropped. It is zero if there is none.
type Gap struct {
	Accepted time.Time
	Cause    GapCause
}

// HistoryMessage is a message in a history.
type HistoryMessage struct {
	// Position orders the messages of all nodes by the time of their arrival.
	Position string
	Message  *message.Message
	Accepted time.Time
	// ReceivedAt is a part of the ID under which sinks and workers get the message.
	ReceivedAt ticket.Time
}

// Period selects the messages that were accepted at Since or later, and before Until. A zero time is no condition.
type Period struct{ Since, Until time.Time }

// Copy describes a copy from a history to a group in the same mountpoint.
type Copy struct {
	From, To Key
	Period   Period
	// Topic is a filter for the topics of the messages. It is empty for all.
	Topic    string
	IsDryRun bool
	// Earlier has the results of FindCopy on all nodes. The copy leaves out their messages.
	Earlier [][]byte
	// Parts is nil for a copy of this node's messages. Otherwise it has the output of SendHistory on some nodes, which the copy merges
	// by age. A part without any byte is left out.
	Parts []io.Reader
	// OnProgress is called before the first message, after each page, and repeatedly while the copy waits for room.
	OnProgress func(CopyCounts)
}

// CopyCounts describe the progress or the result of a Copy.
type CopyCounts struct {
	// Total is the number of messages in the period, and Left the part that has not been reached. Both ignore the topics.
	Total, Left int
	// CopiedBefore messages were left out, because Copy.Earlier has them.
	Copied, CopiedBefore int
	// Skipped messages do not match the filter of the other group, and Expired ones would be dropped there.
	Skipped, Expired int
	// Missed messages have left the history, or this node, before they were reached.
	Missed int
}

// Histories reads the histories of one node, including the parts of the nodes that it has taken over. A history that the node does
// not have is empty. The cost of finding a period does not depend on the number of older messages.
type Histories interface {
	// ReadHistory calls visit with the messages of a period whose position is at least from, in that order, until it returns false.
	// With a topic filter, it may leave out messages that do not match. The caller sees the others, so that it can limit the search.
	ReadHistory(ctx context.Context, k Key, period Period, filter, from string, visit func(HistoryMessage) bool) error
	// CopyHistory adds the selected messages to a group as new jobs, the oldest first. It waits for room while that group has workers,
	// and otherwise stops with ErrHalfFull. The counts are valid after an error too.
	CopyHistory(ctx context.Context, c Copy) (CopyCounts, error)
	// SendHistory writes the messages that a Copy selects, for Copy.Parts on any node.
	SendHistory(ctx context.Context, c Copy, to io.Writer) error
	// FindCopy returns the record of what this node has added for an unfinished copy, or nil. A copy is identified by its groups
	// and its Topic, and is unfinished until ForgetCopy.
	FindCopy(c Copy) (record []byte, isInterrupted bool)
	ForgetCopy(ctx context.Context, c Copy) error
}
