package client

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestNewFieldsGoToTheRevisionName(t *testing.T) {
	for _, c := range []struct {
		req  proto.Message
		want string
	}{
		{&pb.DeleteDeadLettersRequest{Name: "g", Id: new("1"), DryRun: true}, "/m"},
		{&pb.DeleteDeadLettersRequest{Name: "g", Reason: new("")}, "/r2.m"},
		{&pb.DeleteDeadLettersRequest{Name: "g", Reason: new("unconfirmed"), Outcome: new("completed")}, "/r5.m"},
		{&pb.SetGroupRequest{Settings: &pb.GroupSettings{AckTimeout: durationpb.New(1)}}, "/m"},
		{&pb.SetGroupRequest{Settings: &pb.GroupSettings{RetryDelay: durationpb.New(0)}}, "/r2.m"},
		{&pb.SetGroupRequest{Settings: &pb.GroupSettings{OnReject: new("dead"), DeadOverflow: new("stop")}}, "/r3.m"},
		{(*pb.SetGroupRequest)(nil), "/m"},
	} {
		if got := chooseMethod("/m", c.req); got != c.want {
			t.Errorf("%v: got %s, want %s", c.req, got, c.want)
		}
	}
}
