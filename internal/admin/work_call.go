package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
	"github.com/mqadmin/mqadmin/internal/plugin/worker/blame"
)

// workPhase says whether a call takes further jobs.
type workPhase uint8

const (
	workTaking workPhase = iota
	// workDrained: the caller has asked for no further jobs.
	workDrained
	// workMoving: the caller has to join again, for workCall.moveReason. It first finishes its jobs, so that none runs twice.
	workMoving
)

// workCall connects the stream of TakeJobs with its member. One goroutine makes all decisions, and never waits for the caller, so
// the ack timeout also applies to a caller that has stopped reading.
type workCall struct {
	s      *Server
	stream workStream
	member *worker.Member
	group  groupinfo.Key
	// first has the options of the caller.
	first *pb.TakeJobsRequest
	// moves gets the reasons why the caller has to join again.
	moves chan string

	// The fields below belong to the goroutine of decide.
	phase                workPhase
	moveReason           string
	pacer                *worker.Pacer
	unsent               fifo.Queue[*pb.TakeJobsResponse]
	jobs                 heldJobs
	lastNumber, lastSent uint64
}

func newWorkCall(s *Server, stream workStream, member *worker.Member, group groupinfo.Key, first *pb.TakeJobsRequest) *workCall {
	member.DisableAckTimeout()
	parallel := int(cmp.Or(first.GetWindow(), 1))
	pacer := worker.NewPacer(parallel)
	pacer.Attach(member)
	return &workCall{
		s: s, stream: stream, member: member, group: group, first: first, moves: make(chan string, 1),
		pacer: pacer, jobs: heldJobs{parallel: parallel, byNumber: map[uint64]*heldJob{}},
	}
}

// askToMove may be called from any goroutine.
func (c *workCall) askToMove(reason string) {
	select {
	case c.moves <- reason:
	default: // one reason is enough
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
	requests := receiveInBackground(ctx, c.stream.Recv)
	arrivals := receiveInBackground(ctx, func() ([]*worker.Job, error) { return c.member.Receive(ctx, worker.MaxWindow) })
	ticker := time.NewTicker(overdueInterval)
	defer ticker.Stop()
	silence := newSilence(ctx)
	for err == nil {
		if c.phase == workMoving && len(c.jobs.byNumber) == 0 {
			c.member.Leave()
			return apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, c.moveReason)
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
			silence.reset()
			err = c.applyRequest(req.value)
		case <-c.pacer.AwaitTry():
		case <-ticker.C:
			c.recallJobs(time.Now())
			err = cmp.Or(c.applyAckTimeout(time.Now()), silence.tick())
		case c.moveReason = <-c.moves:
			c.drainMember(workMoving)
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
	for a := c.pacer.Begin(worker.Limit{Jobs: 1}); a != nil; a = c.pacer.Begin(worker.Limit{Jobs: 1}) {
		c.lastNumber++
		c.jobs.add(c.lastNumber, a)
		c.queueJob(c.lastNumber, a.Jobs[0])
	}
}

func (c *workCall) queueJob(number uint64, j *worker.Job) {
	first := min(len(j.Payload), payloadPartBytes)
	job := &pb.WorkJob{
		Number: number, Id: j.ID, ReceivedAt: timestamppb.New(j.ReceivedAt), Qos: uint32(j.QoS), Attempt: uint32(j.Attempt),
		// Only a plugin can set invalid text, but a response with it could not be encoded.
		Topic: strings.ToValidUTF8(j.Topic, "\uFFFD"), ClientId: strings.ToValidUTF8(j.ClientID, "\uFFFD"),
		Payload: j.Payload[:first], PayloadSize: int64(len(j.Payload)), IsCopy: j.IsCopy,
	}
	if j.CopyID != "" {
		job.Id, job.OriginalId = j.CopyID, j.ID
	}
	if c.first.GetWantsProperties() {
		job.Properties = describeProperties(&j.Properties)
	}
	c.unsent.Push(&pb.TakeJobsResponse{Job: job})
	for part := range slices.Chunk(j.Payload[first:], payloadPartBytes) {
		c.unsent.Push(&pb.TakeJobsResponse{PayloadPart: part})
	}
}

func (c *workCall) applyRequest(req *pb.TakeJobsRequest) error {
	if req.GetDrain() { // first, or the result would make room for another job
		c.drainMember(workDrained)
	}
	c.jobs.extend(req.GetExtendedNumber())
	for _, number := range req.GetReturnedNumbers() {
		a, err := c.takeAttempt("returned_numbers", number)
		if err != nil {
			return err
		}
		c.pacer.Withdraw(a)
		c.member.Return(a.Jobs[0], worker.Deferral{})
	}
	if result := req.GetResult(); result != nil {
		return c.applyResult(result)
	}
	if proto.Size(req) == 0 && c.unsent.Len() == 0 { // any other response answers a heartbeat too
		c.unsent.Push(&pb.TakeJobsResponse{})
	}
	return nil
}

// takeAttempt ends the caller's hold on the job that a field of its request names.
func (c *workCall) takeAttempt(field string, number uint64) (*worker.Attempt, error) {
	if c.jobs.byNumber[number] == nil || number > c.lastSent {
		return nil, invalidArgument(field, fmt.Sprintf("the caller holds no job with the number %d", number))
	}
	return c.jobs.remove(number), nil
}

func (c *workCall) applyResult(result *pb.WorkResult) error {
	a, err := c.takeAttempt("result", result.GetNumber())
	switch text := result.GetError(); {
	case err != nil:
	case text == "":
		c.finishAttempt(a, blame.Outcome{Verdict: blame.Stored})
	case result.GetRejected(): // IsUnsent, because the caller is certain, however many jobs it rejects
		c.finishAttempt(a, blame.Outcome{Verdict: blame.Rejected, Err: errors.New(text), IsUnsent: true})
	case result.GetSucceededLate():
		c.pacer.Withdraw(a)
		c.member.TimeOut(a.Jobs[0], text)
	case result.GetRetryDelay() != nil: // the caller has decided about this job, so it is no sign of an outage
		c.pacer.Withdraw(a)
		c.member.Retry(a.Jobs[0], text, queue.ChooseDelay(result.GetRetryDelay().AsDuration()))
	default:
		c.finishAttempt(a, blame.Outcome{Verdict: blame.Failed, Err: errors.New(text)})
	}
	return err
}

func (c *workCall) finishAttempt(a *worker.Attempt, o blame.Outcome) {
	c.pacer.Finish(a, []blame.Outcome{o})
	var cause error
	if outage := c.pacer.Outage(); outage != nil {
		cause = outage.Cause
	}
	c.s.cfg.Workers.SetFailure(c.member.ClientID(), cause)
}
