package console

import (
	"context"
	"slices"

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

func (a *api) InspectGroup(context.Context, *pb.InspectGroupRequest) (*pb.InspectGroupResponse, error) {
	g := a.makeGroup()
	g.StalledMembers = []*pb.GroupMember{{ClientId: a.id, InFlight: 1}}
	part := &pb.InspectGroupResponse{Group: g, Members: g.StalledMembers, History: slices.Repeat([]*pb.GroupSample{{InRate: 1}}, 360)}
	return groupstats.SumDetails([]*pb.InspectGroupResponse{part}, nil), nil
}

func (a *api) ShowDeadLetters(context.Context, *pb.ShowDeadLettersRequest) (*pb.ShowDeadLettersResponse, error) {
	return &pb.ShowDeadLettersResponse{DeadLetters: []*pb.GroupJob{{Id: "1", Topic: a.id, Member: a.id, Payload: []byte(a.id), Reason: "rejected"}}}, nil
}
