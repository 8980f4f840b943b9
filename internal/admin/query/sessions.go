package query

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// sessionQuery is a checked ShowSessionsRequest.
type sessionQuery struct {
	*query
	fill       []fill // for the fields of query.filled
	decide     []fill // for those by which rows are filtered and ordered
	draft      pb.SessionRow
	needs      group // groups of these
	rowTimeout time.Duration
	localOnly  bool
	byID       bool // whether a row passes is known from the session's id
	scope      search.Scope
	request    *pb.ShowSessionsRequest
	remote     *pb.ShowSessionsRequest // the request for the other members
}

// ShowSessions sends one page of the sessions of the cluster, or of this node if the request says so.
func (e *Engine) ShowSessions(ctx context.Context, limits Limits, req *pb.ShowSessionsRequest, send func(*pb.ShowSessionsResponse) error) error {
	q, err := newSessionQuery(ctx, limits, req)
	if err != nil {
		return err
	}
	rows := batches[*pb.SessionRow]{send: func(rows []*pb.SessionRow) error { return send(&pb.ShowSessionsResponse{Rows: rows}) }}
	sum, err := e.listSessions(ctx, q, func(row *pb.SessionRow) error { return rows.add(row) })
	if err != nil {
		return err
	}
	return send(&pb.ShowSessionsResponse{Rows: rows.rows, Summary: sum, Failures: sum.GetFailures()})
}

func newSessionQuery(ctx context.Context, limits Limits, req *pb.ShowSessionsRequest) (*sessionQuery, error) {
	base, err := newQuery(ctx, limits, sessionSchema, req)
	if err != nil {
		return nil, err
	}
	q := &sessionQuery{query: base, rowTimeout: defaultRowTimeout, localOnly: req.GetLocalOnly(), request: req}
	if d := req.GetRowTimeout(); d != nil {
		if q.rowTimeout = d.AsDuration(); q.rowTimeout <= 0 {
			return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the row timeout must be positive", "argument", "rowtimeout")
		}
	}
	for _, name := range q.filled {
		f := rowFields[name]
		q.fill = append(q.fill, f.fill)
		if base.filtersOrSortsBy(name) {
			q.decide = append(q.decide, f.fill)
		}
		q.needs |= f.group
	}
	if req.GetReceives() != "" {
		if err := CheckTopicFilter(req.GetReceives()); err != nil {
			return nil, err
		}
	}
	q.scope = search.Scope{
		ClientID: requiredValue(req, "client_id"), Mountpoint: requiredValue(req, "mountpoint"), Prefix: requiredPrefix(req, "client_id"),
		LastClientID: findLastClientID(req), Receives: req.GetReceives(), IsQuick: req.GetPageOnly(),
	}
	if client, mountpoint := q.textFilter("client_id"), q.textFilter("mountpoint"); client != nil || mountpoint != nil {
		q.scope.Accept = func(id message.SessionID) bool {
			return (client == nil || client(id.ClientID)) && (mountpoint == nil || mountpoint(id.Mountpoint))
		}
	}
	q.byID = !q.needs.isDetail() && !slices.ContainsFunc(q.base, func(f filter) bool {
		return f.fd.Name() != "client_id" && f.fd.Name() != "mountpoint"
	})
	q.scope.IsConnected = slices.ContainsFunc(q.base, func(f filter) bool {
		return isOfConnection(string(f.fd.Name())) && !f.absent && !f.match(f.fd.Default())
	})
	if row, ok := q.afterRow().(*pb.SessionRow); ok && !q.sorted {
		q.scope.From = message.SessionID{Mountpoint: row.GetMountpoint(), ClientID: row.GetClientId()}
	}
	q.remote = proto.CloneOf(req)
	q.remote.Limit = uint32(q.limit)
	q.remote.LocalOnly = true
	q.remote.Fields = slices.Clone(q.asked)
	for _, k := range q.order {
		q.remote.Fields = append(q.remote.Fields, string(k.fd.Name()))
	}
	slices.Sort(q.remote.Fields)
	q.remote.Fields = slices.Compact(q.remote.Fields)
	if q.after != nil {
		here := position{row: q.after.row, repeats: q.after.repeats} // before and total are counted once
		q.remote.PageOnly = q.remote.PageOnly || q.isCounted()
		q.remote.PageToken, err = q.token(&here, q.remote)
	}
	return q, err
}

// walkSessions emits this node's rows of the page, in order, and counts all that pass.
func (e *Engine) walkSessions(ctx context.Context, q *sessionQuery, emit func(*pb.SessionRow) error) (*pb.ShowSessionsSummary, error) {
	sum := &pb.ShowSessionsSummary{}
	sel := newSelection(q.query, func(m proto.Message) error { return emit(m.(*pb.SessionRow)) }) //nolint:forcetypeassert // expand makes only this type
	scope := q.scope
	isDone := func() bool { return false }
	switch {
	case (q.request.GetPageOnly() || q.isCounted()) && !q.sorted:
		isDone = func() bool { return sel.total > q.limit }
	case q.byID && !q.sorted:
		scope.Count = sel.count
	}
	var failed error
	err := e.Sessions.Each(ctx, scope, func(sess *session.Info) bool {
		if failed = cmp.Or(ctx.Err(), q.Garbage.Add(ctx, rowCost)); failed != nil {
			return false
		}
		err := e.expandSession(ctx, q, sess, sel)
		if errors.Is(err, errSlow) {
			sum.Skipped++
			return true
		}
		failed = err
		return err == nil && !isDone()
	})
	if failed != nil {
		err = failed
	}
	if err == nil {
		err = sel.close()
	}
	sum.Shown, sum.Total = sel.emitted, sel.total
	return sum, err
}

// errSlow: a session's details took longer than the row timeout.
var errSlow = errors.New("row timeout")

// expandSession makes the rows of one session: one for each connection, times its
// subscriptions, times its messages, as far as q needs them. A session that has
// none of these still has one row, without the fields: adding a column never
// hides a row.
func (e *Engine) expandSession(ctx context.Context, q *sessionQuery, sess *session.Info, sel *selection) error {
	conns := connections(sess)
	var det *details
	for i := range max(1, len(conns)) {
		src := source{node: e.Node, session: sess, isFirst: i == 0}
		if len(conns) > 0 {
			src.conn = &conns[i]
		}
		if len(q.decide) > 0 {
			q.draftRow(&src)
			if !matchesAll(q.base, &q.draft) || !q.needs.isDetail() && sel.passOver(&q.draft) {
				continue
			}
		}
		if !q.needs.isDetail() {
			if err := sel.add(q.row(&src)); err != nil {
				return err
			}
			continue
		}
		if det == nil {
			d, err := e.readDetails(ctx, q, sess.ID)
			if err != nil {
				return err
			}
			det = d
		}
		if err := det.each(&src, func() error {
			if len(q.detail) == 0 && (q.skipShown(e.Node, sess.ID, sel) || sel.count(1)) {
				return ctx.Err()
			}
			if err := cmp.Or(ctx.Err(), q.Garbage.Add(ctx, rowCost)); err != nil { // one session may have millions of combinations
				return err
			}
			row := q.row(&src)
			if !matchesAll(q.detail, row) {
				return nil
			}
			return sel.add(row)
		}); err != nil {
			return err
		}
	}
	return nil
}

// skipShown reports whether the next row of a session was on an earlier page, and counts it without making it.
func (q *sessionQuery) skipShown(node string, id message.SessionID, sel *selection) bool {
	last, ok := q.afterRow().(*pb.SessionRow)
	if !ok || q.sorted || id != q.scope.From || node != last.GetNode() || sel.skipped >= q.after.repeats {
		return false
	}
	sel.skipped++
	return true
}

// draftRow fills only the fields that filters and the sort order need. Most sessions of a large node do
// not reach the page, and their whole rows would cost several times as much.
func (q *sessionQuery) draftRow(src *source) {
	proto.Reset(&q.draft)
	for _, fill := range q.decide {
		fill(&q.draft, src)
	}
}

func (q *sessionQuery) row(src *source) *pb.SessionRow {
	row := &pb.SessionRow{}
	for _, fill := range q.fill {
		fill(row, src)
	}
	return row
}

// details are the properties of a session that have to be read one by one.
type details struct {
	subs    []message.Subscription
	msgs    []msgstore.Stored
	missing []string
}

func (e *Engine) readDetails(ctx context.Context, q *sessionQuery, id message.SessionID) (*details, error) {
	limited, cancel := context.WithTimeout(ctx, q.rowTimeout)
	defer cancel()
	d := &details{}
	var err error
	if q.needs&ofRegistry != 0 {
		d.missing = e.Sessions.Missing(id)
	}
	if q.needs&ofSubscription != 0 {
		d.subs, err = e.Sessions.Subscriptions(limited, id)
		if name := q.scope.Receives; name != "" {
			d.subs = slices.DeleteFunc(slices.Clone(d.subs), func(sub message.Subscription) bool { return !receives(sub.Filter, name) })
		}
	}
	if err == nil && q.needs&ofMessage != 0 {
		d.msgs, err = e.Sessions.Messages(ctx, id, q.inspection(ctx), q.MaxBytes)
	}
	if errors.Is(err, search.ErrTooLarge) {
		return nil, q.Refuse("the messages of "+id.String(), "list them with queue show")
	}
	if ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		return nil, errSlow
	}
	return d, q.explainReadError(err)
}

// receives reports whether a subscription receives messages of a topic, or of all topics of a
// filter, possibly as one member of a group.
func receives(filter, name string) bool {
	_, inner, _ := topic.SplitShare(filter)
	return topic.Covers(inner, name)
}

// each sets src to every combination of a subscription and a message.
func (d *details) each(src *source, fn func() error) error {
	src.missing = d.missing
	for i := range max(1, len(d.subs)) {
		if src.sub = nil; i < len(d.subs) {
			src.sub = &d.subs[i]
		}
		for j := range max(1, len(d.msgs)) {
			if src.msg = nil; j < len(d.msgs) {
				src.msg = &d.msgs[j]
			}
			if err := fn(); err != nil {
				return err
			}
		}
	}
	return nil
}
