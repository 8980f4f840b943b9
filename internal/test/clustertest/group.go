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
