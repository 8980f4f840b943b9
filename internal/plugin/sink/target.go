// Package sink delivers the jobs of declared groups to databases and web services. See DESIGN.md.
package sink

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

// Target is a database or a web service. Its methods must be safe for concurrent use, and return soon after ctx ends.
type Target interface {
	// Write delivers jobs in their order, and returns one outcome for each.
	Write(ctx context.Context, jobs []Job) []Outcome
	// Test tries the connection and the statement without storing anything, and says in a sentence what it has verified.
	Test(ctx context.Context) (string, error)
	// Close releases the connections. No other call is in progress.
	Close()
}

// Opener creates the target of a sink without connecting to it. If the definition is invalid, it returns a *groupinfo.FieldError.
type Opener func(name string, definition groupinfo.Sink) (Target, error)

// ExplainCAFile returns the error for a CA file that cannot be used. The other files of "sink add" are read by mqadmin, so
// people expect that of this one too.
func ExplainCAFile(err error) *groupinfo.FieldError {
	rule := "cannot be used: " + err.Error()
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		rule += "; the broker reads this file on each node, so give the full path of a file that its user can read"
	}
	return &groupinfo.FieldError{Field: "ca_file", Rule: rule}
}

// Job is a message for a target, which must not change it.
type Job = worker.Job

// Verdict says what became of a job.
type Verdict uint8

// The values of Verdict.
const (
	// Unavailable means that the target cannot take any job at present, for example because it is down or refuses the password.
	// The job uses up no attempt. It is the zero value, so that a forgotten outcome loses nothing.
	Unavailable Verdict = iota
	// Stored means that the target has committed the job.
	Stored
	// Failed means that this attempt failed and a later one may succeed. It counts against the group's delivery limit.
	Failed
	// Rejected means that the target will never accept the job, which becomes a dead letter.
	Rejected
)

// Outcome is the result of writing one job.
type Outcome struct {
	Verdict Verdict
	// Err is the cause, unless the job is stored. Operators see it, so it must contain no secret.
	Err error
	// Wait is the pause that an unavailable target has asked for, or 0.
	Wait time.Duration
}
