package admin

import (
	"cmp"
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/search"
)

// Routes are those of the cluster; *search.Finder finds them.
type Routes interface {
	// EachRoute calls fn with every route of the cluster from that mountpoint and filter on, until fn
	// returns false. They are ordered by mountpoint, filter, group and node; those without a group
	// come after those with one. No lock may be held around it.
	EachRoute(ctx context.Context, mountpoint, filter string, fn func(search.Route) bool) error
}

type routeService struct {
	pb.UnsafeRouteServiceServer // a new method must not compile until written
	s                           *Server
}

// routeSchema describes the rows of routes list.
var routeSchema = &schema{
	noun:     "routes",
	row:      (*pb.RouteRow)(nil).ProtoReflect().Type(),
	defaults: []string{"topic", "node"},
	keys:     []string{"mountpoint", "topic", "group", "node"},
}

// routeDraft is a row that is written anew for each route. Of very many routes a page has few.
type routeDraft struct {
	row                            pb.RouteRow
	topic, node, mountpoint, group string
}

func (d *routeDraft) fill(r search.Route) *pb.RouteRow {
	d.topic, d.node, d.mountpoint, d.group = valid(r.Filter), valid(r.Node), valid(r.Mountpoint), valid(r.Group)
	d.row.Topic, d.row.Node, d.row.Mountpoint, d.row.Group = &d.topic, &d.node, &d.mountpoint, nil
	if r.Group != "" {
		d.row.Group = &d.group
	}
	return &d.row
}

func (rs routeService) ShowRoutes(req *pb.ShowRoutesRequest, stream grpc.ServerStreamingServer[pb.ShowRoutesResponse]) error {
	q, err := rs.s.newQuery(stream.Context(), routeSchema, req)
	if err != nil {
		return err
	}
	rows := batches[*pb.RouteRow]{send: func(rows []*pb.RouteRow) error { return stream.Send(&pb.ShowRoutesResponse{Rows: rows}) }}
	page, err := q.page(req, rows.add, func(sel *selection) error { return rs.walk(stream.Context(), q, sel) })
	if err != nil {
		return err
	}
	return stream.Send(&pb.ShowRoutesResponse{Rows: rows.rows, Summary: &pb.ShowRoutesSummary{
		Shown: page.shown, Total: page.total, Before: page.before, NextPageToken: page.next,
	}})
}

// walk gives the routes that a query is about to sel.
func (rs routeService) walk(ctx context.Context, q *query, sel *selection) error {
	mountpoint, filter := "", ""
	if after, ok := q.afterRow().(*pb.RouteRow); ok && !q.sorted {
		mountpoint, filter = after.GetMountpoint(), after.GetTopic()
	}
	accept := q.accept("topic")
	var draft routeDraft
	var failed error
	err := rs.s.cfg.Routes.EachRoute(ctx, mountpoint, filter, func(r search.Route) bool {
		if accept != nil && !accept(r.Filter) {
			return ctx.Err() == nil
		}
		if row := draft.fill(r); pass(q.base, row) && !sel.passOver(row) && !sel.count(1) {
			failed = sel.add(proto.CloneOf(row))
		}
		return failed == nil && ctx.Err() == nil && !sel.isDone()
	})
	return cmp.Or(failed, err, ctx.Err())
}
