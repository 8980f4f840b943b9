package legacycmd

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// idleGroups are the declared groups that collect messages without a worker. They have no session, so a list of subscriptions
// cannot show them.
type idleGroups struct {
	isKnown bool // false if the broker is too old to list them
	rows    []*pb.RouteRow
}

// findIdleGroups returns the first page of the groups that the filters select.
func findIdleGroups(ctx context.Context, f *command.Factory, filters []*pb.Filter) (idle idleGroups, _ error) {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return idle, err
	}
	hasNoNode := &pb.Filter{Field: "node", Operator: pb.Filter_OPERATOR_NOT_MATCH, Value: "."}
	stream, err := pb.NewRouteServiceClient(conn).ShowRoutes(command.Unrecorded(ctx), &pb.ShowRoutesRequest{
		Fields: []string{"topic", "group"}, Filters: append(slices.Clip(filters), hasNoNode), IncludeIdleGroups: true,
	})
	for err == nil && !idle.isKnown {
		var resp *pb.ShowRoutesResponse
		resp, err = stream.Recv()
		idle.rows, idle.isKnown = append(idle.rows, resp.GetRows()...), resp.GetSummary() != nil
	}
	if status.Code(err) == codes.Unimplemented {
		return idle, nil
	}
	return idle, err
}

func (idle idleGroups) note(f *command.Factory) {
	if f.OutputFormat() != output.Human {
		return
	}
	if !idle.isKnown {
		f.Note("note: this node is too old to name the declared groups that have no worker; see: %s group show", f.Name)
	}
	for _, r := range idle.rows {
		f.Note("note: the group %s collects the messages of %s, but has no worker", r.GetGroup(), r.GetTopic())
	}
}
