package query

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/search"
)

// routeSchema describes the rows of routes list.
var routeSchema = &schema{
	noun:     "routes",
	row:      (*pb.RouteRow)(nil).ProtoReflect().Type(),
	defaults: []string{"topic", "node"},
	keys:     []string{"mountpoint", "topic", "group", "node"},
}

// routeDraft is a row that is reused for each route, because only a few of many routes end up on the page.
type routeDraft struct {
	row                            pb.RouteRow
	topic, node, mountpoint, group string
}

func (d *routeDraft) fill(r search.Route) *pb.RouteRow {
	d.topic, d.node, d.mountpoint, d.group = valid(r.Filter), valid(r.Node), valid(r.Mountpoint), valid(r.Group)
	d.row.Topic, d.row.Node, d.row.Mountpoint, d.row.Group = &d.topic, nil, &d.mountpoint, nil
	if r.Node != "" {
		d.row.Node = &d.node
	}
	if r.Group != "" {
		d.row.Group = &d.group
	}
	return &d.row
}

// ShowRoutes sends one page of the routes.
func (e *Engine) ShowRoutes(ctx context.Context, limits Limits, req *pb.ShowRoutesRequest, send func(*pb.ShowRoutesResponse) error) error {
	q, err := newQuery(ctx, limits, routeSchema, req)
	if err != nil {
		return err
	}
	rows := batches[*pb.RouteRow]{send: func(rows []*pb.RouteRow) error { return send(&pb.ShowRoutesResponse{Rows: rows}) }}
	page, err := q.page(req, rows.add, func(sel *selection) error { return e.walkRoutes(ctx, q, sel, req.GetIncludeIdleGroups()) })
	if err != nil {
		return err
	}
	return send(&pb.ShowRoutesResponse{Rows: rows.rows, Summary: &pb.ShowRoutesSummary{
		Shown: page.shown, Total: page.total, Before: page.before, NextPageToken: page.next,
	}})
}

// walkRoutes adds the matching routes to sel.
func (e *Engine) walkRoutes(ctx context.Context, q *query, sel *selection, withIdleGroups bool) error {
	mountpoint, filter := "", ""
	if after, ok := q.afterRow().(*pb.RouteRow); ok && !q.sorted {
		mountpoint, filter = after.GetMountpoint(), after.GetTopic()
	}
	accept := q.textFilter("topic")
	var draft routeDraft
	var failed error
	err := e.Routes.EachRoute(ctx, mountpoint, filter, func(r search.Route) bool {
		isHidden := r.Node == "" && !withIdleGroups
		if isHidden || accept != nil && !accept(r.Filter) {
			return ctx.Err() == nil
		}
		if row := draft.fill(r); matchesAll(q.base, row) && !sel.passOver(row) && !sel.count(1) {
			failed = cmp.Or(q.Garbage.Add(ctx, rowCost), sel.add(proto.CloneOf(row)))
		}
		return failed == nil && ctx.Err() == nil && !sel.isDone()
	})
	return cmp.Or(failed, err, ctx.Err())
}
