package console

import (
	"cmp"
	"context"
	"errors"
	"html"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// ShowJobs has one job with the key k, in whatever state is asked for.
func (a *api) ShowJobs(_ context.Context, req *pb.ShowJobsRequest) (*pb.ShowJobsResponse, error) {
	if req.JobKey != nil && req.GetJobKey() != "k" {
		return &pb.ShowJobsResponse{}, nil
	}
	return &pb.ShowJobsResponse{Jobs: []*pb.GroupJob{{
		Id: "1", JobId: "j1", JobKey: a.id, State: cmp.Or(req.GetState(), "retrying"), Topic: a.id, Member: a.id, Error: "failed: " + a.id, Attempts: 2,
		Payload: []byte(`{"a":[1]}`), PayloadSize: 9, DueAt: timestamppb.Now(),
	}}}, nil
}

func (a *api) CancelJobs(_ context.Context, req *pb.CancelJobsRequest) (*pb.CancelJobsResponse, error) {
	a.cancelled = append(a.cancelled, req)
	return &pb.CancelJobsResponse{Effect: &pb.Effect{Counts: map[string]uint64{"jobs_cancelled": 1}}, Failures: []*pb.NodeFailure{{Node: "n2"}}}, nil
}

func TestJobHasTheActionsOfItsState(t *testing.T) {
	v := enter(t, newConsole(&api{id: "g"}, keyRing(), 1), "boss")
	for path, want := range map[string][]string{
		"job?name=g&id=j1": {"jobs/cancel", "jobs/retry"}, "job?name=g&letter=1": {"group/replay", "group/discard"},
		"group?name=g&state=waiting": {"jobs/cancel"}, "group?name=g&state=dead_letter": {"group/replay", "group/discard"},
	} {
		_, page := v.page(path)
		for _, action := range []string{"jobs/cancel", "jobs/retry", "group/replay", "group/discard"} {
			if strings.Contains(page, action) != slices.Contains(want, action) {
				t.Errorf("%s should offer %v, and is wrong about %s", path, want, action)
			}
		}
	}
	_, page := v.page("job?name=g&id=j1")
	expectOnPage(t, page, "failed: g", "2 attempts", "{\n  &#34;a&#34;: [\n    1\n  ]\n}")
}

// noSearch refuses the calls that read a whole backlog.
type noSearch struct{ *api }

func (a noSearch) ShowJobs(ctx context.Context, req *pb.ShowJobsRequest) (*pb.ShowJobsResponse, error) {
	if req.Id != nil || req.JobKey != nil || req.MessageTopic != nil || req.GetSince() != nil || req.GetUntil() != nil {
		return nil, errors.New("a search")
	}
	return a.api.ShowJobs(ctx, req)
}

func TestTabAndItsJobsOpenWithoutASearch(t *testing.T) {
	v := enter(t, newConsole(noSearch{&api{id: "g"}}, keyRing(), 1), "guest")
	_, page := v.page("group?name=g&state=waiting&page=7")
	const link = "job?id=j1&mountpoint=g&name=g&page=7&state=waiting&topic=g"
	expectOnPage(t, page, html.EscapeString(link))
	_, page = v.page(link)
	expectOnPage(t, page, "failed: g")
}

func TestCancelTakesOnlyTheChosenJobs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := &api{id: "g"}
		v := enter(t, newConsole(a, keyRing(), 1), "boss")
		_, page := v.post("jobs/cancel", url.Values{"name": {"g"}, "state": {"waiting"}})
		expectOnPage(t, page, "Select between 1 and 50 jobs.")
		_, page = v.post("jobs/cancel", url.Values{"name": {"g"}, "state": {"waiting"}, "id": {"a", "b"}})
		if expectOnPage(t, page, "You have chosen 2 jobs."); a.cancelled != nil {
			t.Fatalf("before the answer: %v", a.cancelled)
		}
		page = v.confirm("jobs/cancel", page)
		expectOnPage(t, page, "2 jobs were cancelled.")
		if a.cancelled[0].GetId() != "a" || a.cancelled[1].GetId() != "b" || strings.Count(page, "incomplete on n2") != 1 {
			t.Errorf("%v:\n%s", a.cancelled, page)
		}
	})
}

func TestOnlyShallowJSONIsIndented(t *testing.T) {
	for _, text := range []string{"", "{", "1 2", strings.Repeat("[", 5000) + strings.Repeat("]", 5000)} {
		if got := string(indentJSON([]byte(text))); got != text {
			t.Errorf("%.20q became %.20q", text, got)
		}
	}
}

func TestTimesOfAllNodesAreAddedUp(t *testing.T) {
	h := histogram{metric: "m"}
	for _, first := range []int{1, 3} { // each node has two durations in this bucket
		measured := &pb.Histogram{Sum: 100_000}
		for i := range len(groupinfo.TimeBounds()) + 1 {
			if measured.Buckets = append(measured.Buckets, &pb.Bucket{}); i >= first {
				measured.Buckets[i].Count = 2
			}
		}
		h.add([]*pb.Metric{{Name: "m", Histogram: measured}, {Name: "other", Histogram: measured}})
	}
	if want := []bucket{{"up to 5 ms", 2}, {"up to 25 ms", 0}, {"up to 100 ms", 2}}; !slices.Equal(h.Buckets(), want) || h.Mean() != "50 ms" {
		t.Errorf("got %v with a mean of %s", h.Buckets(), h.Mean())
	}
}

func TestErrorStaysWithTheWorkerThatReportedIt(t *testing.T) {
	p := jobPage{State: jobState(groupinfo.JobAssigned), Job: &pb.GroupJob{Attempts: 2, Member: "now", FailedMember: "before", Error: "boom"}}
	want := []attemptRow{
		{Label: "Attempts 1 to 2", State: badge{"failed", "bad"}, Worker: "before", Error: "boom"},
		{Label: "Attempt 3", State: badge{"running", "ok"}, Worker: "now"},
	}
	if got := p.Attempts(); !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}

// slowCount takes ten seconds to count a million jobs.
type slowCount struct {
	*api
	counts atomic.Int32
}

func (a *slowCount) ShowJobs(ctx context.Context, req *pb.ShowJobsRequest) (*pb.ShowJobsResponse, error) {
	if !req.GetCountOnly() {
		return a.api.ShowJobs(ctx, req)
	}
	a.counts.Add(1)
	cadence.Pause(ctx, 10*time.Second)
	return &pb.ShowJobsResponse{Total: new(uint64(1_000_000))}, nil
}

func TestPageDoesNotWaitForTheCountOfDelayedJobs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := &slowCount{api: &api{id: "g"}}
		v := enter(t, newConsole(a, keyRing(), 1), "guest")
		for _, want := range []string{"counting …", "counting …", "about 1,000,000", "about 1,000,000"} {
			began := time.Now()
			_, page := v.page("group?name=g&state=waiting")
			if expectOnPage(t, page, "Delayed <b>"+want); time.Since(began) > countPatience || a.counts.Load() != 1 {
				t.Errorf("the page took %s, with %d counts", time.Since(began), a.counts.Load())
			}
			time.Sleep(6 * time.Second)
		}
	})
}
