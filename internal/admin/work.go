package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

// payloadPartBytes keeps each response far below the limits of gRPC clients, and of a node that forwards the call.
const payloadPartBytes = 256 << 10

// Workers adds built-in members to groups. *worker.Host implements it.
type Workers interface {
	Join(ctx context.Context, o worker.Options) (*worker.Member, error)
}

type workService struct {
	pb.UnsafeWorkServiceServer // a new method must not compile until written
	s                          *Server
}

type workStream = grpc.BidiStreamingServer[pb.TakeJobsRequest, pb.TakeJobsResponse]

func (w workService) TakeJobs(stream workStream) error {
	req, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		return missing("name", "the name of the group is missing")
	} else if err != nil {
		return err
	}
	d, err := w.findGroup(stream.Context(), req)
	if err != nil {
		return err
	}
	member, err := w.join(stream.Context(), d.Key, req.GetWindow())
	if err != nil {
		return err
	}
	defer member.Abort()
	if err := stream.Send(&pb.TakeJobsResponse{ClientId: member.ClientID()}); err != nil {
		return err
	}
	c := &workCall{stream: stream, member: member, held: map[uint64]*worker.Job{}, outdated: make(chan struct{})}
	if req.GetTopic() == "" { // the caller means the group of this name, whichever topic it has
		go func() { // ends with the call
			if w.awaitNewTopic(stream.Context(), d.Key) {
				close(c.outdated)
				member.Drain()
			}
		}()
	}
	received := make(chan error, 1)
	go func() { received <- c.receiveResults() }() // ends with the call, because nothing else can interrupt Recv
	switch err := c.sendJobs(); {
	case errors.Is(err, worker.ErrLeft):
		return <-received
	case errors.Is(err, worker.ErrTakenBack):
		return status.Error(codes.Aborted, err.Error())
	case errors.Is(err, member.Err()):
		return apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, err.Error())
	default:
		return err
	}
}

func (w workService) findGroup(ctx context.Context, req *pb.TakeJobsRequest) (*groupinfo.Declaration, error) {
	if req.GetWindow() > worker.MaxWindow {
		return nil, invalidArgument("window", fmt.Sprintf("a worker can hold at most %d jobs", worker.MaxWindow))
	}
	ctx, cancel := context.WithTimeout(ctx, w.s.cfg.CallTimeout)
	defer cancel()
	d, err := groupService{s: w.s}.findDeclaration(ctx, req)
	switch {
	case err != nil:
		return nil, err
	case d.IsSink():
		return nil, invalidArgument("name", fmt.Sprintf("the group %.200q belongs to a sink, which must get all of its jobs; declare another group for the topic", d.Name))
	}
	if err := w.s.cfg.Declarations.Require(feature.BuiltInWorkers); err != nil {
		return nil, err
	}
	return d, nil
}

// awaitNewTopic reports whether the group gets another topic before ctx ends.
func (w workService) awaitNewTopic(ctx context.Context, k groupinfo.Key) bool {
	return cadence.Await(ctx, retiredInterval, func() bool {
		successor, ok := w.s.cfg.Declarations.Find(k).Successor()
		return ok && w.s.cfg.Declarations.Find(successor).IsActive()
	})
}

func (w workService) join(ctx context.Context, k groupinfo.Key, window uint32) (*worker.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, w.s.cfg.CallTimeout)
	defer cancel()
	member, err := w.s.cfg.Workers.Join(ctx, worker.Options{Group: k, Name: "command", Window: int(cmp.Or(window, 1))})
	if err != nil {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, err.Error())
	}
	return member, nil
}

// workCall connects the stream of TakeJobs with its member.
type workCall struct {
	stream workStream
	member *worker.Member
	// outdated is closed when the group has got another topic.
	outdated chan struct{}

	mu   sync.Mutex             // guards held
	held map[uint64]*worker.Job // by WorkJob.number
}

// sendJobs returns the reason why the call has to end.
func (c *workCall) sendJobs() error {
	ctx := c.stream.Context()
	for number := uint64(1); ; number++ {
		jobs, err := c.member.Receive(ctx, 1)
		if errors.Is(err, worker.ErrDrained) {
			break
		} else if err != nil {
			return err
		}
		c.mu.Lock()
		c.held[number] = jobs[0]
		c.mu.Unlock()
		if err := c.sendJob(number, jobs[0]); err != nil {
			return err
		}
	}
	select {
	case <-c.outdated:
		return c.leaveWhenIdle(ctx)
	case <-c.member.Done():
		return c.member.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// leaveWhenIdle lets the caller finish its jobs, so that none runs twice, and returns an error that makes it join again.
func (c *workCall) leaveWhenIdle(ctx context.Context) error {
	cadence.Await(ctx, retiredInterval, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.held) == 0 || c.member.Err() != nil
	})
	if err := cmp.Or(ctx.Err(), c.member.Err()); err != nil {
		return err
	}
	c.member.Leave()
	return apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, "the group has got another topic")
}

func (c *workCall) sendJob(number uint64, j *worker.Job) error {
	first := min(len(j.Payload), payloadPartBytes)
	err := c.stream.Send(&pb.TakeJobsResponse{Job: &pb.WorkJob{
		Number: number, Id: j.ID, ReceivedAt: timestamppb.New(j.ReceivedAt), Qos: uint32(j.QoS), Attempt: uint32(j.Attempt),
		// Only a plugin can set invalid text, but a response with it could not be encoded.
		Topic: strings.ToValidUTF8(j.Topic, "\uFFFD"), ClientId: strings.ToValidUTF8(j.ClientID, "\uFFFD"),
		Payload: j.Payload[:first], PayloadSize: int64(len(j.Payload)),
	}})
	for part := range slices.Chunk(j.Payload[first:], payloadPartBytes) {
		if err == nil {
			err = c.stream.Send(&pb.TakeJobsResponse{PayloadPart: part})
		}
	}
	return err
}

// receiveResults ends the membership when the requests end.
func (c *workCall) receiveResults() error {
	for {
		req, err := c.stream.Recv()
		if errors.Is(err, io.EOF) && c.stream.Context().Err() == nil {
			c.member.Leave()
			return nil
		}
		if err == nil {
			err = c.applyRequest(req)
		}
		if err != nil {
			c.member.Abort()
			return cmp.Or(c.stream.Context().Err(), err)
		}
	}
}

func (c *workCall) applyRequest(req *pb.TakeJobsRequest) error {
	if req.GetDrain() { // first, or the result would make room for another job
		c.member.Drain()
	}
	result := req.GetResult()
	if result == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock() // leaveWhenIdle must not overtake the result
	job := c.held[result.GetNumber()]
	delete(c.held, result.GetNumber())
	switch {
	case job == nil:
		return invalidArgument("result", fmt.Sprintf("the caller holds no job with the number %d", result.GetNumber()))
	case result.GetError() == "":
		c.member.Complete(job)
	default:
		c.member.Retry(job, result.GetError())
	}
	return nil
}
