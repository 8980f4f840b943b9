package clustertest

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Group returns what `group show` reports about one group. It fails unless all nodes answer.
func (n *Node) Group(ctx context.Context, name string) (*pb.Group, error) {
	r, list := n.Admin(ctx, "group", "show", "name="+name, "--format", "api"), &pb.ShowGroupsResponse{}
	if r.Code != 0 || (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(r.Stdout), list) != nil || len(list.GetGroups()) != 1 {
		return nil, fmt.Errorf("could not show the group %s: %+v", name, r)
	}
	return list.GetGroups()[0], nil
}

// ReadGroup is Group without mqadmin, for a test that polls. Starting that program costs far more than the call.
func (n *Node) ReadGroup(ctx context.Context, name string) (*pb.Group, error) {
	conn, err := n.DialAdmin()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, showTimeout)
	defer cancel()
	list, err := pb.NewGroupServiceClient(conn).ShowGroups(ctx, &pb.ShowGroupsRequest{Name: name})
	if err != nil {
		return nil, fmt.Errorf("could not show the group %s: %w", name, err)
	}
	if len(list.GetGroups()) != 1 || len(list.GetFailures()) > 0 {
		return nil, fmt.Errorf("could not show the group %s: %v", name, list)
	}
	return list.GetGroups()[0], nil
}
