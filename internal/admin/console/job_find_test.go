package console

import (
	"context"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// IDs that no job has. For partialID, a node does not answer.
const (
	unknownID = "00000000000000000000000000000001"
	partialID = "00000000000000000000000000000002"
)

func (*api) FindJob(_ context.Context, req *pb.FindJobRequest) (*pb.FindJobResponse, error) {
	if req.GetId() == partialID {
		return &pb.FindJobResponse{Failures: []*pb.NodeFailure{{Node: "n2", Message: "down"}}}, nil
	}
	return &pb.FindJobResponse{}, nil
}

func TestJobIsCalledDoneOnlyIfAllNodesHaveAnswered(t *testing.T) {
	v := enter(t, newConsole(&api{}, keyRing(), 1), "boss")
	for id, isCalledDone := range map[string]bool{unknownID: true, partialID: false} {
		_, page := v.page("find-job?id=" + id)
		if strings.Contains(page, "It is done") != isCalledDone || strings.Contains(page, "a node that is missing") == isCalledDone {
			t.Errorf("the page of the job %s is wrong:\n%s", id, page)
		}
	}
}

func TestSearchTakesAnyOtherTextForAKey(t *testing.T) {
	v := enter(t, newConsole(&api{id: "g"}, keyRing(), 1), "guest")
	for text, want := range map[string]string{"k": `href="/console/job?id=j1&amp;mountpoint=g&amp;name=g&amp;topic=g"`, unknownID[1:]: "32 hexadecimal digits"} {
		_, page := v.page("find-job?id=" + text)
		expectOnPage(t, page, want)
	}
}

// paddedKey has a job whose key has spaces around it.
type paddedKey struct{ *api }

func (a paddedKey) ShowJobs(ctx context.Context, req *pb.ShowJobsRequest) (*pb.ShowJobsResponse, error) {
	if req.GetJobKey() == " k " {
		return &pb.ShowJobsResponse{Jobs: []*pb.GroupJob{{JobId: "padded", State: "waiting"}}}, nil
	}
	return a.api.ShowJobs(ctx, req)
}

func TestSearchPrefersAKeyWithItsSpaces(t *testing.T) {
	v := enter(t, newConsole(paddedKey{&api{id: "g"}}, keyRing(), 1), "guest")
	for text, want := range map[string]string{"+k+": "job?id=padded", "k+": "job?id=j1", "+" + unknownID: "It is done"} {
		_, page := v.page("find-job?id=" + text)
		expectOnPage(t, page, want)
	}
}
