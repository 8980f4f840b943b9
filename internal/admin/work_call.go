package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
	"github.com/mqadmin/mqadmin/internal/plugin/worker/blame"
)

const (
	// overdueInterval is the time between two checks of the ack timeout.
	overdueInterval = 500 * time.Millisecond
	// stopTime is the time in which a caller has to stop an overdue job. It covers the grace period of "mqadmin group work".
	stopTime = 15 * time.Second
)

var errOverdue = errors.New("the job was not acknowledged within the ack timeout")

// workPhase says whether a call takes further jobs.
type workPhase uint8

const (
	workTaking workPhase = iota
	// workDrained: the caller has asked for no further jobs.
	workDrained
	// workOutdated: the group has got another topic. The caller finishes its jobs, so that none runs twice, and then joins again.
	workOutdated
)

// workCall connects the stream of TakeJobs with its member. One goroutine makes all decisions, and never waits for the caller, so
// the ack timeout also applies to a caller that has stopped reading.
type workCall struct {
	s                *Server
	stream           workStream
	member           *worker.Member
	group            groupinfo.Key
	stopsOverdueJobs bool
	// parallel is the number of jobs that the caller works on at once. Any further ones wait there.
	parallel int
	// outdated is closed when the group has got another topic.
	outdated chan struct{}

	// The fields below belong to the goroutine of decide.
	phase  workPhase
	pacer  *worker.Pacer
	unsent fifo.Queue[*pb.TakeJobsResponse]
	// running has the jobs at the caller by WorkJob.number, and overdue the times since which it has had to stop some of them.
	running              map[uint64]*worker.Attempt
	overdue              map[uint64]time.Time
	lastNumber, lastSent uint64
	// oldest has been the first running job that is not overdue since oldestSince.
	oldest      uint64
	oldestSince time.Time
}

func newWorkCall(s *Server, stream workStream, member *worker.Member, group groupinfo.Key, first *pb.TakeJobsRequest) *workCall {
	member.DisableAckTimeout()
	parallel := int(cmp.Or(first.GetWindow(), 1))
	pacer := worker.NewPacer(parallel)
	pacer.Attach(member)
	return &workCall{
		s: s, stream: stream, member: member, group: group, stopsOverdueJobs: first.GetStopsOverdueJobs(), outdated: make(chan struct{}),
		parallel: parallel, pacer: pacer, running: map[uint64]*worker.Attempt{}, overdue: map[uint64]time.Time{},
	}
}

// run sends the responses, and returns the reason why the call has to end.
func (c *workCall) run() error {
	ctx, cancel := context.WithCancelCause(c.stream.Context())
	defer cancel(nil)
	responses := make(chan *pb.TakeJobsResponse)
	var result error
	go func() {
		defer close(responses)
		defer c.s.cfg.Workers.SetFailure(c.member.ClientID(), nil)
		result = c.decide(ctx, responses)
	}()
	for resp := range responses {
		if err := c.stream.Send(resp); err != nil {
			cancel(err)
		}
	}
	return result
}

// received is the result of a call that waits for a value.
type received[T any] struct {
	value T
	err   error
}

// receiveInBackground passes on the results of receive, up to its first error or the end of ctx.
func receiveInBackground[T any](ctx context.Context, receive func() (T, error)) <-chan received[T] {
	results := make(chan received[T])
	go func() { // ends with the call, because nothing else can interrupt Recv
		for r := (received[T]{}); r.err == nil; {
			r.value, r.err = receive()
			select {
			case results <- r:
			case <-ctx.Done():
				return
			}
		}
	}()
	return results
}

// decide returns nil after the caller has closed its side of the stream.
func (c *workCall) decide(ctx context.Context, responses chan<- *pb.TakeJobsResponse) (err error) {
	requests, outdated := receiveInBackground(ctx, c.stream.Recv), c.outdated
	arrivals := receiveInBackground(ctx, func() ([]*worker.Job, error) { return c.member.Receive(ctx, worker.MaxWindow) })
	ticker := time.NewTicker(overdueInterval)
	defer ticker.Stop()
	for err == nil {
		if c.phase == workOutdated && len(c.running) == 0 {
			c.member.Leave()
			return apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, "the group has got another topic")
		}
		c.startJobs()
		var out chan<- *pb.TakeJobsResponse
		var next *pb.TakeJobsResponse
		if c.unsent.Len() > 0 {
			out, next = responses, c.unsent.All()[0]
		}
		select {
		case out <- next:
			c.unsent.PopFront()
			c.lastSent = max(c.lastSent, next.GetJob().GetNumber())
		case jobs := <-arrivals: // its errors are handled by the other cases
			c.pacer.Add(jobs.value)
		case req := <-requests:
			if errors.Is(req.err, io.EOF) && ctx.Err() == nil {
				c.member.Leave()
				return nil
			} else if req.err != nil {
				return cmp.Or(ctx.Err(), req.err)
			}
			err = c.applyRequest(req.value)
		case <-c.pacer.AwaitTry():
		case <-ticker.C:
			err = c.applyAckTimeout(time.Now())
		case <-outdated:
			outdated = nil
			c.drainMember(workOutdated)
		case <-c.member.Done():
			err = c.member.Err()
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	c.member.Abort() // now, because Send may be blocked
	return err
}

func (c *workCall) drainMember(next workPhase) {
	if c.phase == workTaking {
		c.phase = next
		c.member.Drain()
	}
}

func (c *workCall) startJobs() {
	if c.phase != workTaking {
		c.pacer.ReturnJobs()
	}
	for a := c.pacer.Begin(1); a != nil; a = c.pacer.Begin(1) {
		c.lastNumber++
		c.running[c.lastNumber] = a
		c.queueJob(c.lastNumber, a.Jobs[0])
	}
}

func (c *workCall) queueJob(number uint64, j *worker.Job) {
	first := min(len(j.Payload), payloadPartBytes)
	c.unsent.Push(&pb.TakeJobsResponse{Job: &pb.WorkJob{
		Number: number, Id: j.ID, ReceivedAt: timestamppb.New(j.ReceivedAt), Qos: uint32(j.QoS), Attempt: uint32(j.Attempt),
		// Only a plugin can set invalid text, but a response with it could not be encoded.
		Topic: strings.ToValidUTF8(j.Topic, "\uFFFD"), ClientId: strings.ToValidUTF8(j.ClientID, "\uFFFD"),
		Payload: j.Payload[:first], PayloadSize: int64(len(j.Payload)), IsCopy: j.IsCopy,
	}})
	for part := range slices.Chunk(j.Payload[first:], payloadPartBytes) {
		c.unsent.Push(&pb.TakeJobsResponse{PayloadPart: part})
	}
}

func (c *workCall) applyRequest(req *pb.TakeJobsRequest) error {
	if req.GetDrain() { // first, or the result would make room for another job
		c.drainMember(workDrained)
	}
	switch result := req.GetResult(); {
	case result == nil:
	case c.running[result.GetNumber()] == nil || result.GetNumber() > c.lastSent:
		return invalidArgument("result", fmt.Sprintf("the caller holds no job with the number %d", result.GetNumber()))
	case result.GetError() == "":
		c.finishJob(result.GetNumber(), blame.Outcome{Verdict: blame.Stored})
	case result.GetRejected(): // IsUnsent, because the caller is certain, however many jobs it rejects
		c.finishJob(result.GetNumber(), blame.Outcome{Verdict: blame.Rejected, Err: errors.New(result.GetError()), IsUnsent: true})
	default:
		c.finishJob(result.GetNumber(), blame.Outcome{Verdict: blame.Failed, Err: errors.New(result.GetError())})
	}
	return nil
}

func (c *workCall) finishJob(number uint64, o blame.Outcome) {
	c.pacer.Finish(c.running[number], []blame.Outcome{o})
	delete(c.running, number)
	delete(c.overdue, number)
	var cause error
	if outage := c.pacer.Outage(); outage != nil {
		cause = outage.Cause
	}
	c.s.cfg.Workers.SetFailure(c.member.ClientID(), cause)
}

// applyAckTimeout asks the caller to stop a job that is overdue. The job stays with the caller until it has done so, and thus never runs
// twice at once. As for any member, the time of a job begins when the earlier ones are finished. It does not run while overdue
// jobs occupy all places of the caller.
func (c *workCall) applyAckTimeout(now time.Time) error {
	var oldest uint64
	numbers := slices.Sorted(maps.Keys(c.running))
	for _, number := range numbers[:min(len(numbers), c.parallel)] {
		since, isOverdue := c.overdue[number]
		if !isOverdue {
			oldest = number
			break
		}
		if now.Sub(since) >= stopTime {
			return c.takeJobsBack(number)
		}
	}
	if oldest != c.oldest {
		c.oldest, c.oldestSince = oldest, now
	}
	d := c.s.cfg.Declarations.Find(c.group)
	if oldest == 0 || d == nil || d.AckTimeout == 0 || now.Sub(c.oldestSince) < d.AckTimeout {
		return nil
	}
	c.s.cfg.Workers.CountTimeout()
	if !c.stopsOverdueJobs {
		return c.takeJobsBack(oldest)
	}
	c.overdue[oldest] = now
	c.unsent.Push(&pb.TakeJobsResponse{OverdueNumber: oldest})
	return nil
}

// takeJobsBack ends the membership of a caller that does not stop an overdue job. Only that job is charged an attempt.
func (c *workCall) takeJobsBack(overdue uint64) error {
	c.member.Drain()
	c.finishJob(overdue, blame.Outcome{Verdict: blame.Failed, Err: errOverdue})
	c.member.Leave()
	return fmt.Errorf("%w: %w", worker.ErrTakenBack, errOverdue)
}
