package admin

import (
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// progress serializes the messages of a stream. The operation may report from any goroutine, but
// gRPC allows one sender at a time. Reports after the end are dropped.
type progress[T any] struct {
	stream grpc.ServerStreamingServer[T]
	mu     sync.Mutex // guards stream.Send, ended
	ended  bool
}

func newProgress[T any](stream grpc.ServerStreamingServer[T]) *progress[T] {
	return &progress[T]{stream: stream}
}

// progress sends a report. That the reader is gone is noticed by the
// operation through its context.
func (p *progress[T]) progress(m *T) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ended {
		_ = p.stream.Send(m)
	}
}

// end sends the result, if there is one, and closes the stream to reports.
func (p *progress[T]) end(m *T, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = true
	if err != nil {
		return err
	}
	return p.stream.Send(m)
}

// tally sums up the progress of concurrent work, and reports it at intervals.
type tally struct {
	report func(*pb.JobProgress)

	mu          sync.Mutex // guards the fields below
	done, total uint64
	reported    time.Time
}

func (t *tally) add(done, total uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done, t.total = t.done+done, t.total+total
	if time.Since(t.reported) >= progressInterval || done > 0 && t.done == t.total {
		t.reported = time.Now()
		t.report(&pb.JobProgress{Done: t.done, Total: t.total})
	}
}

// follow returns a function that adds the successive reports of another node.
func (t *tally) follow() func(*pb.JobProgress) {
	var last *pb.JobProgress
	return func(p *pb.JobProgress) {
		if p != nil {
			t.add(p.GetDone()-last.GetDone(), p.GetTotal()-last.GetTotal())
			last = p
		}
	}
}

// errNoResult is the error for a stream of another node that has ended early.
var errNoResult = errors.New("the response ended without a result")
