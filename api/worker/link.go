package worker

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/api/internal/nodelist"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// eventBuffer lets a link pass on a burst of jobs without waiting for the loop after each one.
const eventBuffer = 64

// link is one call of TakeJobs, and thus one membership in the group. Its methods belong to the goroutine of the loop.
type link struct {
	// stream is nil until begin.
	stream pb.WorkService_TakeJobsClient
	cancel context.CancelFunc
	events chan event // closed after the event with an error
}

// event has one of its fields, or none for a heartbeat. The first event of a link has a stream or an error.
type event struct {
	stream   pb.WorkService_TakeJobsClient
	clientID string
	job      *pb.WorkJob // with its whole payload
	overdue  uint64      // the number of a job
	isRecall bool
	err      error
}

// openLink connects in the background, because that can take many seconds.
func openLink(ctx context.Context, dial nodelist.DialFunc) *link {
	ctx, watch, cancel := nodelist.StartWatch(ctx)
	l := &link{cancel: cancel, events: make(chan event, eventBuffer)}
	go func() { // close waits for it
		defer close(l.events)
		l.events <- event{err: watch.Explain(forwardEvents(ctx, dial, watch, l.events))}
	}()
	return l
}

// forwardEvents returns the error with which the call has ended.
func forwardEvents(ctx context.Context, dial nodelist.DialFunc, watch *nodelist.Watch, events chan<- event) error {
	conn, release, err := dial(ctx)
	if err != nil {
		return err
	}
	defer release()
	stream, err := pb.NewWorkServiceClient(conn).TakeJobs(ctx, grpc.MaxCallRecvMsgSize(math.MaxInt32)) // only a payload arrives in parts
	if err != nil {
		return err
	}
	e := event{stream: stream}
	for ; e.err == nil; e = receiveEvent(stream, watch) {
		events <- e
	}
	return e.err
}

func receiveEvent(stream pb.WorkService_TakeJobsClient, watch *nodelist.Watch) event {
	resp, err := stream.Recv()
	watch.RecordProgress()
	job := resp.GetJob()
	if job == nil {
		return event{clientID: resp.GetClientId(), overdue: resp.GetOverdueNumber(), isRecall: resp.GetRecall(), err: err}
	}
	for int64(len(job.Payload)) < job.GetPayloadSize() {
		if resp, err = stream.Recv(); err != nil {
			return event{err: err}
		}
		watch.RecordProgress()
		job.Payload = append(slices.Grow(job.Payload, int(job.GetPayloadSize())-len(job.Payload)), resp.GetPayloadPart()...)
	}
	return event{job: job}
}

// listEvents returns a channel without events if l is nil.
func (l *link) listEvents() <-chan event {
	if l == nil {
		return nil
	}
	return l.events
}

// begin sends the first request. Until then, closing the link cannot cost a job an attempt.
func (l *link) begin(stream pb.WorkService_TakeJobsClient, first *pb.TakeJobsRequest) {
	l.stream = stream
	l.send(first)
}

func (l *link) hasBegun() bool { return l.stream != nil }

// send ignores errors, because the last event has their reason.
func (l *link) send(req *pb.TakeJobsRequest) { _ = l.stream.Send(req) }

func (l *link) sendResult(number uint64, r result) {
	l.send(&pb.TakeJobsRequest{Result: r.encode(number)})
}

// leave returns the unfinished jobs without a failed attempt. Its result is nil if the broker has applied all results.
func (l *link) leave(ctx context.Context) error {
	defer l.close()
	_ = l.stream.CloseSend() // as in send
	for {
		select {
		case e := <-l.events:
			if errors.Is(e.err, io.EOF) {
				return nil
			} else if e.err != nil {
				return e.err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (l *link) close() {
	l.cancel()
	for range l.events {
	}
}
