package worker_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestFailuresBecomeDeadLetters(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		handle       func() error
		calls        int64
		reason, text string
	}{
		"error":           {func() error { return errors.New("no paper") }, 3, "delivery_limit", "no paper"},
		"empty error":     {func() error { return errors.New("") }, 3, "delivery_limit", "the handler has returned an error without a text"},
		"invalid UTF-8":   {func() error { return errors.New("a\xffb") }, 3, "delivery_limit", "a\uFFFDb"},
		"long error":      {func() error { return errors.New(strings.Repeat("x", 8<<20)) }, 3, "delivery_limit", strings.Repeat("x", 1024) + "…"},
		"panic":           {func() error { panic("boom") }, 3, "delivery_limit", "panic: boom"},
		"Goexit":          {func() error { runtime.Goexit(); return nil }, 3, "delivery_limit", "the handler has called runtime.Goexit"},
		"rejected":        {func() error { return worker.Reject(errors.New("no number")) }, 1, "rejected", "no number"},
		"rejected inside": {func() error { return fmt.Errorf("line 3: %w", worker.Reject(errors.New("no number"))) }, 1, "rejected", "line 3: no number"},
		"rejected nil":    {func() error { return worker.Reject(nil) }, 1, "rejected", "the handler has rejected the job"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGroup(&pb.GroupSettings{DeliveryLimit: new(int64(3))})
			g.publish("job")
			var calls atomic.Int64
			g.start(t, worker.Config{}, func(_ context.Context, job *worker.Job) error {
				if n := calls.Add(1); int(n) != job.Attempt {
					t.Errorf("call %d is attempt %d", n, job.Attempt)
				}
				return tc.handle()
			})
			letter := g.awaitDeadLetters(1)[0]
			if letter.GetReason() != tc.reason || letter.GetError() != tc.text || calls.Load() != tc.calls {
				t.Errorf("after %d calls: %v", calls.Load(), letter)
			}
		})
	}
}

func TestPanicIsLoggedWithItsStack(t *testing.T) {
	t.Parallel()
	g := newGroup(nil)
	g.publish("job")
	var log bytes.Buffer
	r := g.start(t, worker.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(_ context.Context, job *worker.Job) error {
		if job.Attempt == 1 {
			panic("boom")
		}
		return nil
	})
	g.awaitFigures(t, figures{Members: 1, Completed: 1})
	r.stop()
	if err := r.wait(t); err != nil || !strings.Contains(log.String(), `error="panic: boom"`) || !strings.Contains(log.String(), "worker_test.go") {
		t.Errorf("%v, with the log:\n%s", err, &log)
	}
}

func TestRetryHasTheSameJob(t *testing.T) {
	t.Parallel()
	g, payload := newGroup(nil), strings.Repeat("0123456789", 90_000) // arrives in four parts
	g.publish(payload)
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{}, handle)
	first := receive(t, calls)
	first.result <- errors.New("busy")
	second := receive(t, calls)
	second.result <- nil
	for i, c := range []call{first, second} {
		if string(c.Payload) != payload || c.Topic != g.name || c.QoS != 2 || c.Attempt != i+1 {
			t.Errorf("attempt %d: %d bytes on %q at QoS %d", c.Attempt, len(c.Payload), c.Topic, c.QoS)
		}
	}
	if len(first.ID) != 32 || first.ID != second.ID || first.ReceivedAt.Year() < 2020 || !first.ReceivedAt.Equal(second.ReceivedAt) {
		t.Errorf("%s of %v, then %s of %v", first.ID, first.ReceivedAt, second.ID, second.ReceivedAt)
	}
	g.awaitFigures(t, figures{Members: 1, Completed: 1})
}

func TestEndOfContextFinishesTheRunningJobs(t *testing.T) {
	t.Parallel()
	g := newGroup(&pb.GroupSettings{DeliveryLimit: new(int64(1))})
	g.publishNumbers(8)
	handle, calls := newRemoteHandler(t)
	r := g.start(t, worker.Config{Concurrency: 3}, handle)
	begun := []call{receive(t, calls), receive(t, calls), receive(t, calls)}
	r.stop()
	g.awaitFigures(t, figures{Waiting: 5, InFlight: 3})
	for _, c := range begun {
		c.result <- c.ctx.Err()
	}
	if err := r.wait(t); err != nil || len(calls) > 0 {
		t.Errorf("%v, and %d further calls", err, len(calls))
	}
	g.awaitFigures(t, figures{Waiting: 5, Completed: 3})
}

func TestStopCostsNoAttempt(t *testing.T) {
	t.Parallel()
	g := newGroup(&pb.GroupSettings{DeliveryLimit: new(int64(1))})
	g.publishNumbers(4)
	handle, calls := newRemoteHandler(t)
	r := g.start(t, worker.Config{Concurrency: 2}, handle)
	first, second, broken := receive(t, calls), receive(t, calls), errors.New("broken")
	first.result <- fmt.Errorf("printing: %w", worker.Stop(broken))
	g.awaitFigures(t, figures{Waiting: 2, InFlight: 2})
	second.result <- nil
	if err := r.wait(t); !errors.Is(err, broken) {
		t.Errorf("Run returned %v", err)
	}
	g.awaitFigures(t, figures{Waiting: 3, Completed: 1})
}

// The handler hangs for longer than another ack timeout. The group's window gives the worker a second job, which has not begun.
func TestAckTimeoutEndsOnlyTheOverdueJob(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	g := newGroup(&pb.GroupSettings{DeliveryLimit: new(int64(1)), Window: new(int64(2))})
	g.publish("hangs", "waits")
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{}, handle)
	hung := receive(t, calls)
	g.awaitFigures(t, figures{Members: 1, InFlight: 2})
	g.setAckTimeout(time.Millisecond)
	receive(t, hung.ctx.Done())

	// A second worker serves as the clock: two of its jobs time out, one after the other.
	clock := newGroup(&pb.GroupSettings{DeliveryLimit: new(int64(1)), AckTimeout: durationpb.New(time.Millisecond)})
	clock.publishNumbers(2)
	clock.start(t, worker.Config{}, func(ctx context.Context, _ *worker.Job) error { <-ctx.Done(); return nil })
	clock.awaitDeadLetters(2)

	g.setAckTimeout(0)
	hung.result <- errors.New("too late")
	receive(t, calls).result <- nil
	g.awaitFigures(t, figures{Members: 1, Completed: 1, Dead: 1})
	letter, cause := g.awaitDeadLetters(1)[0], context.Cause(hung.ctx).Error()
	if string(letter.GetPayload()) != "hangs" || letter.GetError() != cause || !strings.Contains(cause, "ack timeout") {
		t.Errorf("the cause is %q, and the dead letter %v", cause, letter)
	}
}

func (g group) setAckTimeout(d time.Duration) {
	req := &pb.SetGroupRequest{Name: g.name, Settings: &pb.GroupSettings{AckTimeout: durationpb.New(d)}}
	_, err := pb.NewGroupServiceClient(g.conn).SetGroup(context.Background(), req)
	must(err)
}

func TestQuickJobsArriveInAdvance(t *testing.T) {
	t.Parallel()
	for _, isDisabled := range []bool{false, true} {
		t.Run(fmt.Sprint("disabled=", isDisabled), func(t *testing.T) {
			t.Parallel()
			poll.UntilNil(t, "the expected window", func() error { // on a busy machine, no job may be quick
				if inFlight := measureWindow(t, worker.Config{DisablePrefetch: isDisabled}); isDisabled && inFlight > 1 {
					t.Fatalf("the worker has had %d jobs", inFlight)
				} else if !isDisabled && inFlight <= 1 {
					return errors.New("no job has arrived in advance")
				}
				return nil
			})
		})
	}
}

// measureWindow returns the largest number of jobs that a worker holds during a backlog.
func measureWindow(t *testing.T, cfg worker.Config) (mostInFlight int) {
	const jobs = 60
	g, next := newGroup(&pb.GroupSettings{DeliveryLimit: new(int64(1))}), 0
	g.publishNumbers(jobs)
	r := g.start(t, cfg, func(_ context.Context, job *worker.Job) error {
		if string(job.Payload) != fmt.Sprint(next) {
			t.Errorf("job %s is in place %d", job.Payload, next)
		}
		next++
		if next%10 != 0 {
			return nil
		}
		f, err := g.readFigures()
		mostInFlight = max(mostInFlight, f.InFlight)
		return err
	})
	g.awaitFigures(t, figures{Members: 1, Completed: jobs})
	r.stop()
	must(r.wait(t))
	return mostInFlight
}

func TestMistakesEndRun(t *testing.T) {
	t.Parallel()
	g, handle := newGroup(nil), func(context.Context, *worker.Job) error { return nil }
	for want, cfg := range map[string]worker.Config{
		"Config.Group is empty":         {Broker: broker},
		"exactly one of Config.Broker":  {Group: g.name},
		"and Config.Conn is required":   {Group: g.name, Broker: broker, Conn: admin},
		"Config.Concurrency is -1":      {Group: g.name, Broker: broker, Concurrency: -1},
		"must be between 1 and 65535":   {Group: g.name, Broker: broker, Concurrency: 65536},
		`"nowhere" is not host:port`:    {Group: g.name, Broker: client.Config{Address: "nowhere"}},
		"cannot reach a broker at":      {Group: g.name, Broker: client.Config{Socket: broker.Socket + "-missing"}},
		`no declared group "misspelled`: {Group: "misspelled", Conn: admin},
	} {
		if err := worker.Run(t.Context(), cfg, handle); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if err := worker.Run(t.Context(), worker.Config{Group: g.name, Conn: admin, Topic: "other"}, handle); status.Code(err) != codes.NotFound {
		t.Errorf("with another topic: %v", err)
	}
	if err := worker.Run(t.Context(), worker.Config{Group: g.name, Conn: admin}, nil); err == nil {
		t.Error("a nil handler was accepted")
	}
}

func TestWorkerDoesNotLinkTheBroker(t *testing.T) {
	t.Parallel()
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".", "../producer").Output()
	if err != nil {
		t.Fatal(err)
	}
	for path := range strings.FieldsSeq(string(out)) {
		if strings.Contains(path, "/mqadmin/internal/") && !strings.Contains(path, "/internal/base/") {
			t.Errorf("the package imports %s", path)
		}
	}
}
