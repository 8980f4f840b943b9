package console

import (
	"context"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// FindJob finds no job. For the ID "partial", a node does not answer.
func (*api) FindJob(_ context.Context, req *pb.FindJobRequest) (*pb.FindJobResponse, error) {
	if req.GetId() == "partial" {
		return &pb.FindJobResponse{Failures: []*pb.NodeFailure{{Node: "n2", Message: "down"}}}, nil
	}
	return &pb.FindJobResponse{}, nil
}

func TestJobIsCalledDoneOnlyIfAllNodesHaveAnswered(t *testing.T) {
	v := enter(t, newConsole(&api{}, keyRing(), 1), "boss")
	for id, isCalledDone := range map[string]bool{"complete": true, "partial": false} {
		_, page := v.page("find-job?id=" + id)
		if strings.Contains(page, "It is done") != isCalledDone || strings.Contains(page, "a node that is missing") == isCalledDone {
			t.Errorf("the page of the job %s is wrong:\n%s", id, page)
		}
	}
}
