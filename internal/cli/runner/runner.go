// Package runner runs a program for each job of a group, for "mqadmin group work".
//
// A lost connection returns the jobs to their group, but does not disturb their programs. If such a job arrives again, the program
// that is still running, or has succeeded meanwhile, answers for it. A restart of the node thus makes no worker repeat its own work.
package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/base/pipe"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// MaxParallel limits the window, because each program occupies a thread, and Go allows 10,000 of them.
const MaxParallel = 4096

// The pauses before another connection.
const firstPause, longestPause = 100 * time.Millisecond, 2 * time.Second

// The reasons for terminating a program.
var (
	errTakenBack = errors.New("the broker has taken it back")
	errOverdue   = errors.New("the job was not acknowledged within the ack timeout")
)

// Config has the arguments of Run.
type Config struct {
	// Open begins a call of TakeJobs, and Request is its first request.
	Open    func(context.Context) (Stream, error)
	Request *pb.TakeJobsRequest
	// Program is the name of the program, followed by its arguments.
	Program        []string
	Stdout, Stderr io.Writer
	// Note prints a remark for the user.
	Note func(format string, args ...any)
	// Limit limits the wait for the broker to confirm the last results.
	Limit func(context.Context) (context.Context, context.CancelFunc)
}

// runner belongs to the goroutine of Run.
type runner struct {
	Config
	link      *link // nil between two connections
	reconnect <-chan time.Time
	pause     time.Duration
	hasJoined bool   // on any link
	lastError string // is not reported again

	waiting []*pb.WorkJob // see placeJob
	running []*process
	exited  chan *process
	// succeeded has the IDs of the latest successful jobs. A result can be lost with the link, or with the memory of the node.
	succeeded fifo.Queue[string]

	isStopping bool
	failure    error // the result of Run
}

// Run works until ctx ends or an error is final. In both cases it lets the running programs finish.
func Run(ctx context.Context, cfg Config) error {
	r := &runner{Config: cfg, exited: make(chan *process)}
	interrupted, lasting := ctx.Done(), context.WithoutCancel(ctx)
	r.connect(lasting)
	for !r.isStopping || len(r.running) > 0 {
		select {
		case <-interrupted:
			interrupted = nil
		case <-r.reconnect:
			r.connect(lasting)
		case e := <-r.link.listEvents():
			r.onEvent(e)
		case p := <-r.exited:
			r.onExit(p)
		}
		if ctx.Err() != nil {
			r.stop(nil)
		}
		r.waiting = slices.DeleteFunc(r.waiting, func(job *pb.WorkJob) bool { return r.placeJob(lasting, job) })
	}
	if r.link == nil {
		return r.failure
	}
	leaving, cancel := r.Limit(lasting)
	defer cancel()
	if err := r.link.leave(leaving); err != nil {
		r.Note("warning: the broker did not confirm the last results, so their jobs may run again: %s", status.Convert(err).Message())
	}
	return r.failure
}

// stop begins the end of Run. failure may be nil.
func (r *runner) stop(failure error) {
	if r.isStopping {
		return
	}
	r.isStopping, r.failure, r.reconnect = true, failure, nil
	if r.link != nil {
		r.link.send(&pb.TakeJobsRequest{Drain: true})
	}
	if len(r.running) > 0 {
		r.Note("stopping after the running jobs (%d)", len(r.running))
	}
}

func (r *runner) connect(ctx context.Context) {
	var err error
	if r.link, err = openLink(ctx, r.Open, r.Request); err != nil {
		r.onLinkLost(err)
	}
}

func (r *runner) onEvent(e event) {
	switch {
	case e.err != nil:
		r.link.close()
		r.link, r.waiting = nil, nil
		r.onLinkLost(e.err)
	case e.job != nil:
		r.waiting = append(r.waiting, e.job)
	case e.overdue != 0:
		r.onOverdue(e.overdue)
	default:
		r.hasJoined, r.pause, r.lastError = true, 0, ""
		r.Note("joined the group as %s", e.clientID)
	}
}

// onOverdue stops one job. It does nothing if the result of the job is already on its way.
func (r *runner) onOverdue(number uint64) {
	for _, p := range r.running {
		if p.link == r.link && p.number == number {
			p.terminate(errOverdue)
			return
		}
	}
	i := slices.IndexFunc(r.waiting, func(job *pb.WorkJob) bool { return job.GetNumber() == number })
	if i < 0 {
		return
	}
	r.waiting = slices.Delete(r.waiting, i, i+1)
	r.link.send(&pb.TakeJobsRequest{Result: &pb.WorkResult{Number: number, Error: errOverdue.Error()}})
	for _, p := range r.running {
		if p.link != r.link { // it has kept the job from starting, so it has been running for even longer
			p.terminate(errOverdue)
		}
	}
}

func (r *runner) onLinkLost(err error) {
	if status.Code(err) == codes.Aborted {
		for _, p := range r.running {
			p.terminate(errTakenBack)
		}
	}
	switch text := status.Convert(err).Message(); {
	case r.isStopping:
		r.Note("warning: the running jobs have returned to the group, and may run again: %s", text)
	case r.isFinal(err):
		r.stop(err)
	default:
		if text != r.lastError {
			r.Note("warning: %s; connecting again", text)
		}
		r.lastError, r.pause = text, backoff.Next(r.pause, firstPause, longestPause)
		r.reconnect = time.After(backoff.Jitter(r.pause))
	}
}

// isFinal reports whether another connection is useless. At the start, most errors are mistakes in the command line.
func (r *runner) isFinal(err error) bool {
	if !r.hasJoined {
		return command.Reason(err) != "NOT_READY"
	}
	return slices.Contains([]codes.Code{codes.Unauthenticated, codes.PermissionDenied, codes.NotFound, codes.InvalidArgument}, status.Code(err))
}

// placeJob reports whether a job no longer has to wait.
func (r *runner) placeJob(ctx context.Context, job *pb.WorkJob) bool {
	if slices.Contains(r.succeeded.All(), job.GetId()) {
		r.link.send(&pb.TakeJobsRequest{Result: &pb.WorkResult{Number: job.GetNumber()}})
		return true
	}
	if i := slices.IndexFunc(r.running, func(p *process) bool { return p.job.GetId() == job.GetId() }); i >= 0 {
		p := r.running[i]
		if p.link == r.link || p.termination != nil { // a crash can leave two copies of a job
			return false
		}
		p.link, p.number = r.link, job.GetNumber()
		return true
	}
	if r.isStopping || len(r.running) == int(r.Request.GetWindow()) {
		return false
	}
	p, err := startProcess(ctx, &r.Config, job, r.exited)
	if err != nil { // every other job would fail too
		r.stop(fmt.Errorf("cannot start %q, so the job has returned to its group: %w", r.Program[0], err))
		return false
	}
	p.link, p.number = r.link, job.GetNumber()
	r.running = append(r.running, p)
	return true
}

func (r *runner) onExit(p *process) {
	r.running = slices.DeleteFunc(r.running, func(other *process) bool { return other == p })
	result := &pb.WorkResult{Number: p.number}
	if p.err != nil && p.termination == nil && (pipe.IsClosed(r.Stdout) || pipe.IsClosed(r.Stderr)) {
		r.stop(nil) // the job is not at fault, and returns without a result
		return
	}
	p.err = cmp.Or(p.termination, p.err)
	if p.err != nil {
		result.Error = p.err.Error()
		r.Note("attempt %d at the job %s on %s failed: %v", p.job.GetAttempt(), p.job.GetId(), p.job.GetTopic(), p.err)
	}
	if p.link == r.link {
		r.link.send(&pb.TakeJobsRequest{Result: result})
	}
	if p.err == nil {
		r.succeeded.Push(p.job.GetId())
	}
	if r.succeeded.Len() > MaxParallel {
		r.succeeded.PopFront()
	}
}
