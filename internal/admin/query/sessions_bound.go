package query

import (
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/search"
)

// A node searches until it has a page of rows, so one with few matches would search all its remaining sessions for every page. From the
// second page on, one node is therefore asked first. If it fills the page, the others need not search beyond its last row.

// maxLeadRows limits the rows that wait in memory for those of the other nodes.
const maxLeadRows = 1000

// producer emits the rows of one node.
type producer func(emit func(*pb.SessionRow) error) (*pb.ShowSessionsSummary, error)

// thisNode is the name of the local feed.
const thisNode = ""

func (e *Engine) newProducer(ctx context.Context, name string, q *sessionQuery) producer {
	return func(emit func(*pb.SessionRow) error) (*pb.ShowSessionsSummary, error) {
		if name == thisNode {
			return e.walkSessions(ctx, q, emit)
		}
		return e.askPeer(ctx, name, q, emit)
	}
}

// listProducers returns a producer for each of the nodes.
func (e *Engine) listProducers(ctx context.Context, q *sessionQuery, names []string) (producers []producer) {
	lead, others := e.chooseLead(q, names), q
	var replay producer
	if lead >= 0 {
		replay, others = e.askLead(ctx, names[lead], q)
	}
	for i, name := range names {
		if i == lead {
			producers = append(producers, replay)
		} else {
			producers = append(producers, e.newProducer(ctx, name, others))
		}
	}
	return producers
}

// chooseLead returns the index of the node that has the last row of the previous page, or -1 if all nodes are to be asked at once.
func (e *Engine) chooseLead(q *sessionQuery, names []string) int {
	endsWithPage := q.after != nil && !q.sorted && (q.isCounted() || q.request.GetPageOnly())
	isSmall := q.limit <= maxLeadRows && q.needs&ofMessage == 0
	if !endsWithPage || !isSmall || q.scope.ClientID != nil {
		return -1
	}
	owners, _ := e.Sessions.Locate(search.Scope{ClientID: &q.scope.From.ClientID, Mountpoint: &q.scope.From.Mountpoint})
	switch {
	case len(owners) == 0:
		return -1
	case owners[0] == e.Node:
		return slices.Index(names, thisNode)
	}
	return slices.Index(names, owners[0])
}

// askLead returns the answer of a node, and the query for the other nodes.
func (e *Engine) askLead(ctx context.Context, name string, q *sessionQuery) (replay producer, others *sessionQuery) {
	var rows []*pb.SessionRow
	sum, err := e.newProducer(ctx, name, q)(func(row *pb.SessionRow) error {
		rows = append(rows, row)
		return nil
	})
	replay = func(emit func(*pb.SessionRow) error) (*pb.ShowSessionsSummary, error) {
		for _, row := range rows {
			if err := emit(row); err != nil {
				return nil, err
			}
		}
		return sum, err
	}
	if err != nil || uint64(len(rows)) < q.limit || sum.GetTotal() <= q.limit { // only the others know whether another page follows
		return replay, q
	}
	return replay, q.endAt(ctx, rows[len(rows)-1])
}

// endAt returns the query for the rows up to those of a session, or q if filters cannot express that. Older nodes understand it too.
func (q *sessionQuery) endAt(ctx context.Context, last *pb.SessionRow) *sessionQuery {
	if last.GetMountpoint() != q.scope.From.Mountpoint || strings.ContainsRune(last.GetMountpoint()+last.GetClientId(), utf8.RuneError) {
		return q
	}
	req := proto.CloneOf(q.remote)
	req.Filters = append(req.Filters, &pb.Filter{Field: "mountpoint", Operator: pb.Filter_OPERATOR_EQUAL, Value: last.GetMountpoint()},
		&pb.Filter{Field: "client_id", Operator: pb.Filter_OPERATOR_LESS_OR_EQUAL, Value: last.GetClientId()})
	var err error
	if req.PageToken, err = q.token(&position{row: q.after.row, repeats: q.after.repeats}, req); err != nil {
		return q
	}
	bounded, err := newSessionQuery(ctx, q.Limits, req)
	if err != nil { // such as too many filters
		return q
	}
	return bounded
}

// findLastClientID returns the highest client id that the filters of a request allow, or nil.
func findLastClientID(req request) (last *string) {
	for _, f := range req.GetFilters() {
		isBound := f.GetField() == "client_id" && f.GetOperator() == pb.Filter_OPERATOR_LESS_OR_EQUAL
		if isBound && (last == nil || f.GetValue() < *last) {
			last = new(f.GetValue())
		}
	}
	return last
}
