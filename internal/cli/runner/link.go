package runner

import (
	"context"
	"errors"
	"io"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Stream is a call of TakeJobs.
type Stream interface {
	Send(*pb.TakeJobsRequest) error
	Recv() (*pb.TakeJobsResponse, error)
	CloseSend() error
}

// link is one membership in the group.
type link struct {
	stream Stream
	cancel context.CancelFunc
	events chan event // closed after the event with an error
}

// event has one of its fields.
type event struct {
	clientID string
	job      *pb.WorkJob // with its whole payload
	overdue  uint64      // the number of a job
	err      error
}

func openLink(ctx context.Context, open func(context.Context) (Stream, error), first *pb.TakeJobsRequest) (*link, error) {
	ctx, cancel := context.WithCancel(ctx)
	stream, err := open(ctx)
	if err != nil {
		cancel()
		return nil, err
	}
	l := &link{stream: stream, cancel: cancel, events: make(chan event)}
	l.send(first)
	go func() { // close waits for it
		defer close(l.events)
		for e := (event{}); e.err == nil; {
			e = l.receive()
			l.events <- e
		}
	}()
	return l, nil
}

// listEvents returns a channel without events if l is nil.
func (l *link) listEvents() <-chan event {
	if l == nil {
		return nil
	}
	return l.events
}

// send ignores errors, because the last event has their reason.
func (l *link) send(req *pb.TakeJobsRequest) { _ = l.stream.Send(req) }

func (l *link) receive() event {
	resp, err := l.stream.Recv()
	job := resp.GetJob()
	if job == nil {
		return event{clientID: resp.GetClientId(), overdue: resp.GetOverdueNumber(), err: err}
	}
	for int64(len(job.Payload)) < job.GetPayloadSize() {
		if resp, err = l.stream.Recv(); err != nil {
			return event{err: err}
		}
		job.Payload = append(slices.Grow(job.Payload, int(job.GetPayloadSize())-len(job.Payload)), resp.GetPayloadPart()...)
	}
	return event{job: job}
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
