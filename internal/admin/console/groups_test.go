package console

import (
	"context"
	"net/url"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
)

func (a *api) makeGroup() *pb.Group {
	return &pb.Group{
		Name: a.id, Topic: a.id, Mountpoint: a.id, Declared: true, Members: 1, Waiting: 3, DeadLetters: 1, Partitions: []*pb.GroupPartition{{Node: "n1"}},
	}
}

func (a *api) ShowGroups(context.Context, *pb.ShowGroupsRequest) (*pb.ShowGroupsResponse, error) {
	return &pb.ShowGroupsResponse{Groups: []*pb.Group{a.makeGroup()}}, nil
}

func (a *api) InspectGroup(_ context.Context, req *pb.InspectGroupRequest) (*pb.InspectGroupResponse, error) {
	if req.GetName() == "history" {
		return a.describeHistory(), nil
	}
	g := a.makeGroup()
	g.StalledMembers = []*pb.GroupMember{{ClientId: a.id, InFlight: 1}}
	part := &pb.InspectGroupResponse{Group: g, Members: g.StalledMembers, History: slices.Repeat([]*pb.GroupSample{{InRate: 1}}, 360)}
	part.OldestJobs = []*pb.GroupJob{{Id: "1", Node: "n1", Topic: a.id, Payload: []byte(a.id)}}
	return groupstats.SumDetails([]*pb.InspectGroupResponse{part}, nil), nil
}

func (a *api) ShowDeadLetters(context.Context, *pb.ShowDeadLettersRequest) (*pb.ShowDeadLettersResponse, error) {
	properties := &pb.MessageProperties{
		ContentType: &a.id, ResponseTopic: a.id, CorrelationData: []byte(a.id), UserProperties: []*pb.UserProperty{{Name: a.id, Value: a.id}},
	}
	return &pb.ShowDeadLettersResponse{DeadLetters: []*pb.GroupJob{
		{Id: "1", Topic: a.id, Member: a.id, Payload: []byte(a.id), Error: a.id, DeadAt: timestamppb.Now(), Reason: "rejected", Code: 0x80, Properties: properties},
	}}, nil
}

func (a *api) ReleaseJobs(_ context.Context, req *pb.ReleaseJobsRequest) (*pb.ReleaseJobsResponse, error) {
	a.released = append(a.released, req)
	return &pb.ReleaseJobsResponse{}, nil
}

func (a *api) ReplayDeadLetters(_ context.Context, req *pb.ReplayDeadLettersRequest) (*pb.ReplayDeadLettersResponse, error) {
	if !req.GetDryRun() {
		a.replayed = append(a.replayed, req)
	}
	return &pb.ReplayDeadLettersResponse{}, nil
}

func TestReleaseNamesTheMember(t *testing.T) {
	a := &api{id: "a\r<b>"}
	enter(t, newConsole(a, keyRing(), 1), "boss").submit("group?name=x", "group/release")
	if len(a.released) != 1 || a.released[0].GetClientId() != a.id || a.released[0].GetTopic() != a.id {
		t.Errorf("got %v", a.released)
	}
}

func TestReplayKeepsTheSelectionOfThePage(t *testing.T) { inVirtualTime(t, checkReplayOfSelection) }

func checkReplayOfSelection(t *testing.T) {
	a := &api{id: "g"}
	v := enter(t, newConsole(a, keyRing(), 1), "boss")
	_, page := v.page("group?name=g&state=dead_letter&reason=rejected&outcome=failed&since=1h&message_topic=" + url.QueryEscape("a/#"))
	shown := time.Now()
	time.Sleep(time.Minute)
	v.confirm("group/replay", v.submitFrom(page, "group/replay"))
	if len(a.replayed) != 1 {
		t.Fatalf("got %v", a.replayed)
	}
	req := a.replayed[0]
	isFixed := req.GetSince() != nil && !req.GetSince().AsTime().After(shown.Add(-time.Hour)) && !req.GetUntil().AsTime().After(shown)
	if req.GetReason() != "rejected" || req.GetOutcome() != "failed" || req.GetMessageTopic() != "a/#" || !isFixed || req.Id != nil {
		t.Errorf("got %v", req)
	}
}
