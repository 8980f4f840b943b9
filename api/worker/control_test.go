package worker_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// awaitPlace returns the only place of a job, when it has a state.
func awaitPlace(t *testing.T, id, state string) (place *pb.JobPlace) {
	t.Helper()
	poll.UntilNil(t, "the state "+state, func() error {
		resp, err := pb.NewGroupServiceClient(admin).FindJob(t.Context(), &pb.FindJobRequest{Id: id})
		if places := resp.GetPlaces(); len(places) == 1 && places[0].GetState() == state {
			place = places[0]
			return nil
		}
		return errors.Join(errors.New(resp.String()), err)
	})
	return place
}

func TestHandlerChoosesTheDelay(t *testing.T) {
	t.Parallel()
	g := newGroup(nil)
	g.publish("later", "at once")
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{}, handle)
	later := receive(t, calls)
	later.result <- worker.RetryAfter(48*time.Hour, errors.New("the bank is closed"))
	place := awaitPlace(t, later.ID, "retrying")
	if wait := time.Until(place.GetDueAt().AsTime()); wait.Round(time.Hour) != 48*time.Hour || place.GetAttempts() != 1 {
		t.Errorf("the job is %v", place)
	}

	_, err := pb.NewGroupServiceClient(admin).SetGroup(t.Context(), &pb.SetGroupRequest{
		Name: g.name, Settings: &pb.GroupSettings{RetryDelay: durationpb.New(time.Hour), MaxRetryDelay: durationpb.New(time.Hour)},
	})
	must(err)
	receive(t, calls).result <- worker.RetryAfter(0, nil)
	if again := receive(t, calls); string(again.Payload) != "at once" || again.Attempt != 2 {
		t.Errorf("got %+v", again.Job)
	}
}

func TestLateSuccessIsNotBegunAgain(t *testing.T) {
	t.Parallel()
	g := newGroup(&pb.GroupSettings{AckTimeout: durationpb.New(time.Millisecond)})
	g.publish("job")
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{}, handle)
	slow := receive(t, calls)
	receive(t, slow.ctx.Done())
	if err := worker.Extend(slow.ctx); err == nil || !strings.Contains(err.Error(), "ack timeout") {
		t.Errorf("a late extension gives %v", err)
	}
	slow.result <- nil
	if letter := g.awaitDeadLetters(1)[0]; letter.GetOutcome() != "unknown" || letter.GetReason() != "ack_timeout" || letter.GetJobId() != slow.ID {
		t.Errorf("the dead letter is %v", letter)
	}
	awaitPlace(t, slow.ID, "dead_letter")

	g.setAckTimeout(0)
	_, err := pb.NewGroupServiceClient(admin).ReplayDeadLetters(t.Context(), &pb.ReplayDeadLettersRequest{Name: g.name})
	must(err)
	if replayed := receive(t, calls); replayed.ID != slow.ID {
		t.Errorf("got %+v", replayed.Job)
	}
}

// The first job is extended for as long as the others take to time out, together and then one after the other.
func TestEachJobHasItsOwnTimeout(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	g := newGroup(&pb.GroupSettings{AckTimeout: durationpb.New(3 * time.Second), DeliveryLimit: new(int64(1))})
	g.publishNumbers(4)
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{Concurrency: 3}, handle)
	extended, first, second := receive(t, calls), receive(t, calls), receive(t, calls)
	awaitTimeout := func(c call) {
		poll.Until(t, "the timeout", func() bool { return worker.Extend(extended.ctx) != nil || c.ctx.Err() != nil })
	}
	awaitTimeout(first)
	awaitTimeout(second) // although the first one has not ended
	first.result <- errors.New("stopped")
	second.result <- errors.New("stopped")
	last := receive(t, calls)
	awaitTimeout(last)
	last.result <- errors.New("stopped")
	extended.result <- extended.ctx.Err()
	g.awaitFigures(t, figures{Members: 1, Completed: 1, Dead: 3})
	if worker.Extend(t.Context()) == nil {
		t.Error("another context was extended")
	}
}

func TestJobsInAdvanceGoToAnIdleWorker(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	g := newGroup(&pb.GroupSettings{Window: new(int64(4))})
	g.publishNumbers(4)
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{}, handle)
	slow := receive(t, calls)
	g.awaitFigures(t, figures{Members: 1, InFlight: 4})
	if place := awaitPlace(t, slow.ID, "with_worker"); !strings.HasPrefix(place.GetMember(), "$worker/") {
		t.Errorf("the job is %v", place)
	}
	g.start(t, worker.Config{}, func(_ context.Context, job *worker.Job) error {
		if job.Attempt != 1 {
			t.Errorf("the return has cost job %s an attempt", job.Payload)
		}
		return nil
	})
	g.awaitFigures(t, figures{Members: 2, InFlight: 1, Completed: 3})
}

func TestEachCopyHasItsOwnID(t *testing.T) {
	t.Parallel()
	g, groups := newGroup(nil), pb.NewGroupServiceClient(admin)
	history := &pb.AddGroupRequest{Name: g.name + "-history", Topic: g.name, Settings: &pb.GroupSettings{History: durationpb.New(time.Hour)}}
	_, err := groups.AddGroup(t.Context(), history)
	must(err)
	g.publish("job")
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{}, handle)
	original := receive(t, calls)
	original.result <- nil
	seen := map[string]bool{original.ID: true}
	for range 2 {
		stream, err := groups.CopyHistory(t.Context(), &pb.CopyHistoryRequest{Name: history.GetName(), To: g.name})
		must(fanout.ReceiveAll(stream, err, func(*pb.CopyHistoryResponse) {}))
		copied := receive(t, calls)
		copied.result <- worker.Reject(nil)
		g.awaitDeadLetters(1)
		_, err = groups.ReplayDeadLetters(t.Context(), &pb.ReplayDeadLettersRequest{Name: g.name})
		must(err)
		replayed := receive(t, calls)
		replayed.result <- nil
		if seen[copied.ID] || copied.OriginalID != original.ID || replayed.ID != copied.ID || !copied.ReceivedAt.Equal(original.ReceivedAt) {
			t.Errorf("%+v was copied as %+v, and replayed as %+v", original.Job, copied.Job, replayed.Job)
		}
		seen[copied.ID] = true
	}
	awaitPlace(t, original.ID, "history")
}

func TestDrainWaitsForRunningJobs(t *testing.T) {
	t.Parallel()
	n := startTLSNode(t, certtest.NewCA())
	g := declareGroup(n.conn, "billing", nil)
	g.publish("running")
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{Conn: n.conn, Concurrency: 2}, handle)
	running := receive(t, calls)
	drained := make(chan *pb.DrainResult, 1)
	go func() {
		var result *pb.DrainResult
		stream, err := pb.NewMaintenanceServiceClient(n.conn).DrainNode(t.Context(), &pb.DrainNodeRequest{})
		if err := fanout.ReceiveAll(stream, err, func(resp *pb.DrainNodeResponse) { result = resp.GetResult() }); err != nil {
			t.Error(err)
		}
		drained <- result
	}()
	g.awaitFigures(t, figures{InFlight: 1}) // the worker has left the group, and keeps its job
	if len(drained) > 0 {
		t.Fatal("the drain has ended during the job")
	}
	running.result <- running.ctx.Err()
	if result := receive(t, drained); result.GetDisconnected() != 1 {
		t.Errorf("the result is %v", result)
	}
	g.awaitFigures(t, figures{Completed: 1})
}
