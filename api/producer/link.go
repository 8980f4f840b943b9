package producer

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/api/internal/nodelist"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// partBytes keeps a request far below the broker's limit.
const partBytes = 256 << 10

// link is one call of ProduceJobs. Its methods belong to the goroutine of the loop.
type link struct {
	// stream is nil until the broker has opened the session.
	stream pb.WorkService_ProduceJobsClient
	cancel context.CancelFunc
	watch  *nodelist.Watch
	// events has room for all answers, so the broker never waits for a loop that waits for the broker. It is closed after an error.
	events chan event

	// next is the request that is being filled, and size its bytes.
	next *pb.ProduceJobsRequest
	size int
}

// event has a response or an error. The first response comes with the stream.
type event struct {
	stream   pb.WorkService_ProduceJobsClient
	response *pb.ProduceJobsResponse
	err      error
}

// openLink connects in the background, because that can take many seconds.
func openLink(ctx context.Context, dial nodelist.DialFunc, first *pb.ProduceJobsRequest) *link {
	ctx, watch, cancel := nodelist.StartWatch(ctx)
	l := &link{cancel: cancel, watch: watch, events: make(chan event, 2*window), next: &pb.ProduceJobsRequest{}}
	go func() { // close waits for it
		defer close(l.events)
		l.events <- event{err: watch.Explain(forwardEvents(ctx, dial, watch, first, l.events))}
	}()
	return l
}

// forwardEvents returns the error with which the call has ended.
func forwardEvents(ctx context.Context, dial nodelist.DialFunc, watch *nodelist.Watch, first *pb.ProduceJobsRequest, events chan<- event) error {
	conn, release, err := dial(ctx)
	if err != nil {
		return err
	}
	defer release()
	stream, err := pb.NewWorkServiceClient(conn).ProduceJobs(ctx)
	if err != nil {
		return err
	}
	_ = stream.Send(first) // Recv returns the reason of an error
	for e := (event{stream: stream}); ; e = (event{}) {
		if e.response, err = stream.Recv(); err != nil {
			return err
		}
		watch.RecordProgress()
		events <- e
	}
}

// listEvents returns a channel without events if l is nil.
func (l *link) listEvents() <-chan event {
	if l == nil {
		return nil
	}
	return l.events
}

func (l *link) isOpen() bool { return l != nil && l.stream != nil }

// send ignores errors, because the last event has their reason.
func (l *link) send(req *pb.ProduceJobsRequest) { _ = l.stream.Send(req) }

// addJob does not keep job itself, which the loop changes for a repeat.
func (l *link) addJob(job *pb.NewJob) {
	first := min(len(job.GetPayload()), partBytes)
	head := &pb.NewJob{
		Slot: job.GetSlot(), Repeat: job.GetRepeat(), Number: job.GetNumber(), SentAt: job.GetSentAt(), Topic: job.GetTopic(),
		Payload: job.GetPayload()[:first], PayloadSize: job.GetPayloadSize(), Properties: job.GetProperties(), DelaySeconds: job.GetDelaySeconds(),
	}
	l.next.Jobs, l.size = append(l.next.Jobs, head), l.size+proto.Size(head)
	if l.size >= partBytes {
		l.flush()
	}
	for part := range slices.Chunk(job.GetPayload()[first:], partBytes) {
		l.send(&pb.ProduceJobsRequest{PayloadPart: part})
		l.watch.RecordProgress() // on a slow line, the heartbeats wait behind the job
	}
}

func (l *link) addRelease(slot uint32) { l.next.ReleasedSlots = append(l.next.ReleasedSlots, slot) }

func (l *link) flush() {
	if len(l.next.GetJobs())+len(l.next.GetReleasedSlots()) > 0 {
		l.send(l.next)
		l.next, l.size = &pb.ProduceJobsRequest{}, 0
	}
}

// endSession waits until the broker has ended the call.
func (l *link) endSession() {
	_ = l.stream.CloseSend() // as in send
	for range l.events {
	}
}

func (l *link) close() {
	l.cancel()
	for range l.events {
	}
}
