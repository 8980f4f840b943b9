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

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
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

// The code below follows the time that each job spends with a caller of TakeJobs.

const (
	// overdueInterval is the time between two checks of the ack timeout.
	overdueInterval = 500 * time.Millisecond
	// stopTime is the time in which a caller has to stop an overdue job. It covers the grace period of "mqadmin group work".
	stopTime = 15 * time.Second
	// recallAge is the time after which a job in advance is recalled. A caller gets about a tenth of that in advance.
	recallAge = time.Second
)

var errUnstopped = errors.New(groupinfo.UnstoppedText)

// jobStage is the state of a job at the caller.
type jobStage uint8

const (
	jobInAdvance jobStage = iota
	jobRunning
	// jobOverdue: the caller has been asked to stop the job.
	jobOverdue
)

type heldJob struct {
	attempt *worker.Attempt
	stage   jobStage
	// since is the beginning of the stage, or the last extension.
	since time.Time
}

// heldJobs are the jobs at the caller. It begins them in the order of their numbers, so a job runs as soon as there is a place for it.
type heldJobs struct {
	parallel int
	byNumber map[uint64]*heldJob
	// inAdvance has the numbers of the jobs with that stage, in ascending order.
	inAdvance []uint64
}

func (h *heldJobs) add(number uint64, a *worker.Attempt) {
	h.byNumber[number] = &heldJob{attempt: a, since: time.Now()}
	h.inAdvance = append(h.inAdvance, number)
	h.fillPlaces()
}

func (h *heldJobs) remove(number uint64) *worker.Attempt {
	job := h.byNumber[number]
	delete(h.byNumber, number)
	if i, isInAdvance := slices.BinarySearch(h.inAdvance, number); isInAdvance {
		h.inAdvance = slices.Delete(h.inAdvance, i, i+1)
	}
	h.fillPlaces()
	return job.attempt
}

func (h *heldJobs) fillPlaces() {
	for len(h.inAdvance) > 0 && len(h.byNumber)-len(h.inAdvance) < h.parallel {
		job := h.byNumber[h.inAdvance[0]]
		job.stage, job.since = jobRunning, time.Now()
		h.inAdvance = h.inAdvance[1:]
	}
}

// extend ignores a job that is overdue, because the request to stop it is on its way.
func (h *heldJobs) extend(number uint64) {
	if job := h.byNumber[number]; job != nil && job.stage == jobRunning {
		job.since = time.Now()
	}
}

// recallJobs lets the jobs that wait behind slow ones go to other workers, or expire. With the policy by_topic, no other worker could
// take them, and later jobs would overtake them.
func (c *workCall) recallJobs(now time.Time) {
	if len(c.jobs.inAdvance) == 0 || !c.first.GetReturnsJobs() || c.unsent.Len() > 0 {
		return
	}
	oldest, policy := c.jobs.byNumber[c.jobs.inAdvance[0]], ""
	if oldest.attempt.Jobs[0].IsByTopic {
		policy = string(dispatch.ByTopic)
	}
	if now.Sub(oldest.since) >= recallAge && c.s.cfg.Declarations.Find(c.group).ChoosePolicy(policy) != string(dispatch.ByTopic) {
		c.unsent.Push(&pb.TakeJobsResponse{Recall: true})
	}
}

// applyAckTimeout asks the caller to stop the jobs that are overdue. They stay with the caller until it has done so, and thus never run
// twice at once.
func (c *workCall) applyAckTimeout(now time.Time) error {
	d := c.s.cfg.Declarations.Find(c.group)
	for _, number := range slices.Sorted(maps.Keys(c.jobs.byNumber)) {
		job := c.jobs.byNumber[number]
		switch age := now.Sub(job.since); {
		case job.stage == jobOverdue && age >= stopTime:
			return c.takeJobsBack(number)
		case job.stage != jobRunning || d == nil || d.AckTimeout == 0 || age < d.AckTimeout:
			continue
		}
		c.s.cfg.Workers.CountTimeout()
		if !c.first.GetStopsOverdueJobs() {
			return c.takeJobsBack(number)
		}
		job.stage, job.since = jobOverdue, now
		c.unsent.Push(&pb.TakeJobsResponse{OverdueNumber: number})
	}
	return nil
}

// takeJobsBack ends the membership of a caller that does not stop an overdue job. Only that job is charged an attempt.
func (c *workCall) takeJobsBack(overdue uint64) error {
	c.member.Drain()
	c.finishAttempt(c.jobs.remove(overdue), blame.Outcome{Verdict: blame.Failed, Err: errUnstopped})
	c.member.Leave()
	return fmt.Errorf("%w: %w", worker.ErrTakenBack, errUnstopped)
}
