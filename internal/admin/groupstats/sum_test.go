package groupstats

import (
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestUnfinishedCountsTheJobsOfAllNodes(t *testing.T) {
	groups := Sum([]*pb.Group{
		{Name: "billing", Topic: "jobs/#", Waiting: 1, Retrying: 20, Completed: 7},
		{Name: "billing", Topic: "jobs/#", InFlight: 300, DeadLetters: 5},
	}, false)
	if got := groups[0].GetUnfinished(); got != 321 {
		t.Errorf("got %d unfinished jobs, want 321", got)
	}
}
