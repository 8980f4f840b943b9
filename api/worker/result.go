package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// maxErrorBytes keeps a result far below the size limit of a request. The broker shortens the text further.
const maxErrorBytes = 4096

// Reject wraps the error of a job that can never succeed. When a handler returns the result, also within another error, the job
// becomes a dead letter at once. The dead letter shows the text of the handler's error. err may be nil.
func Reject(err error) error { return &verdictError{verdict: rejected, err: err} }

// RetryAfter wraps the error of a job that should be tried again after delay, instead of the retry delay of its group. The attempt
// counts against the delivery limit, also while all jobs fail. The longest delay is a year. err may be nil.
func RetryAfter(delay time.Duration, err error) error {
	return &verdictError{verdict: delayed, delay: delay, err: err}
}

// Stop wraps an error for which the worker is at fault, and not the job. When a handler returns the result, also within another
// error, the job returns to its group without a failed attempt. [Run] finishes the other running jobs and returns err, which may be nil.
func Stop(err error) error { return &verdictError{verdict: stopped, err: err} }

// verdict says how an attempt has ended.
type verdict uint8

const (
	failed verdict = iota
	completed
	rejected
	stopped
	delayed
	// late: the handler has returned nil after the ack timeout.
	late
)

type verdictError struct {
	verdict verdict
	delay   time.Duration
	err     error
}

func (e *verdictError) Unwrap() error { return e.err }

func (e *verdictError) Error() string {
	switch {
	case e.err != nil:
		return e.err.Error()
	case e.verdict == stopped:
		return "the handler has stopped the worker"
	case e.verdict == delayed:
		return "the handler has asked for a retry after " + e.delay.String()
	}
	return "the handler has rejected the job"
}

// result is the end of a call of the handler.
type result struct {
	verdict verdict
	// text is the error for the broker. It is empty only if the job is completed.
	text string
	// stack is set after a panic.
	stack string
	// failure is the argument of Stop.
	failure error
	// delay is the argument of RetryAfter.
	delay time.Duration
}

var lateResult = result{verdict: late, text: "the handler succeeded after the ack timeout"}

func (r result) encode(number uint64) *pb.WorkResult {
	encoded := &pb.WorkResult{Number: number, Error: r.text, Rejected: r.verdict == rejected, SucceededLate: r.verdict == late}
	if r.verdict == delayed {
		encoded.RetryDelay = durationpb.New(r.delay)
	}
	return encoded
}

// callHandler calls report exactly once, also if the handler panics or ends its goroutine.
func callHandler(ctx context.Context, handle Handler, job *Job, report func(result)) {
	r := result{text: "the handler has called runtime.Goexit"}
	defer func() {
		if value := recover(); value != nil {
			r = result{text: cleanText(fmt.Sprint("panic: ", value)), stack: string(debug.Stack())}
		}
		report(r)
	}()
	r = classifyError(handle(ctx, job))
}

func classifyError(err error) result {
	if err == nil {
		return result{verdict: completed}
	}
	r := result{text: cleanText(err.Error())}
	if e, ok := errors.AsType[*verdictError](err); ok {
		r.verdict, r.failure, r.delay = e.verdict, e.err, e.delay
	}
	return r
}

// cleanText returns a text that a request can carry. An empty one would complete the job, and invalid UTF-8 would end the call.
func cleanText(text string) string {
	return cmp.Or(strings.ToValidUTF8(text[:min(len(text), maxErrorBytes)], "\uFFFD"), "the handler has returned an error without a text")
}
