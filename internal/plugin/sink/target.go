// Package sink delivers the jobs of declared groups to databases, web services and Kafka. See DESIGN.md.
package sink

import (
	"context"
	"errors"
	"io/fs"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
	"github.com/mqadmin/mqadmin/internal/plugin/worker/blame"
)

// Target is a database, a web service or a Kafka cluster. Its methods must be safe for concurrent use, and return soon after ctx ends.
type Target interface {
	// Write delivers jobs in their order, and returns one outcome for each. ctx has a Control.
	Write(ctx context.Context, jobs []Job) []Outcome
	// Test tries the connection and the statement without storing anything, and says in a sentence what it has verified.
	Test(ctx context.Context) (string, error)
	// Close releases the connections. No other call is in progress.
	Close()
}

// Opener creates the target of a sink without connecting to it. If the definition is invalid, it returns a *groupinfo.FieldError.
type Opener func(name string, definition groupinfo.Sink) (Target, error)

// ExplainCAFile returns the error for a CA file that cannot be used.
func ExplainCAFile(err error) *groupinfo.FieldError { return ExplainFile("ca_file", err) }

// ExplainFile returns the error for a file of the broker that cannot be used. The other files of "sink add" are read by mqadmin, so
// people expect that of this one too.
func ExplainFile(field string, err error) *groupinfo.FieldError {
	rule := "cannot be used: " + err.Error()
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		rule += "; the broker reads this file on each node, so give the full path of a file that its user can read"
	}
	return &groupinfo.FieldError{Field: field, Rule: rule}
}

// Job is a message for a target, which must not change it.
type Job = worker.Job

// Outcome is the result of writing one job. Package blame decides what follows from it.
type Outcome = blame.Outcome

// Verdict is the main part of an Outcome.
type Verdict = blame.Verdict

// The values of Verdict.
const (
	Unavailable = blame.Unavailable
	Stored      = blame.Stored
	Failed      = blame.Failed
	Rejected    = blame.Rejected
)

// Sampler is a Target that can try a message without storing it.
type Sampler interface {
	// TestSample is Test with a message. It returns the values after an error too, as far as it knows them.
	TestSample(ctx context.Context, job *Job) (string, []Value, error)
}

// Rehearser is a Target with a further test for operators. A runner does not repeat it, because the target may log it as an error.
type Rehearser interface {
	// Rehearse is Test with a request like that of a write.
	Rehearse(ctx context.Context) (string, error)
}

// Value is the value that a placeholder has for a sample.
type Value struct {
	Placeholder, Type string
	// Text is nil for NULL.
	Text *string
}
