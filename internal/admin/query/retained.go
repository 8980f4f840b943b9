package query

import (
	"context"
	"errors"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// retainSchema describes the rows of retain show.
var retainSchema = &schema{
	noun:     "retained messages",
	row:      (*pb.RetainedRow)(nil).ProtoReflect().Type(),
	defaults: []string{"payload", "topic"},
	keys:     []string{"mountpoint", "topic"},
}

// retainFields fills RetainedRow by field name; a test proves it complete.
var retainFields = map[string]func(*pb.RetainedRow, *message.Message){
	"payload": func(r *pb.RetainedRow, m *message.Message) {
		if r.Payload = m.Payload; r.Payload == nil {
			r.Payload = []byte{} // present and empty
		}
	},
	"topic":        func(r *pb.RetainedRow, m *message.Message) { r.Topic = text(m.Topic) },
	"mountpoint":   func(r *pb.RetainedRow, m *message.Message) { r.Mountpoint = text(m.Mountpoint) },
	"qos":          func(r *pb.RetainedRow, m *message.Message) { r.Qos = new(uint32(m.QoS)) },
	"payload_size": func(r *pb.RetainedRow, m *message.Message) { r.PayloadSize = new(int64(len(m.Payload))) },
	"publisher": func(r *pb.RetainedRow, m *message.Message) {
		if m.Publisher != "" {
			r.Publisher = text(m.Publisher)
		}
	},
	"expires_at": func(r *pb.RetainedRow, m *message.Message) {
		if m.Expires != 0 {
			r.ExpiresAt = &m.Expires
		}
	},
}

// ShowRetained sends one page of the retained messages.
func (e *Engine) ShowRetained(ctx context.Context, limits Limits, req *pb.ShowRetainedRequest, send func(*pb.ShowRetainedResponse) error) error {
	q, err := newQuery(ctx, limits, retainSchema, req)
	if err != nil {
		return err
	}
	if f := req.GetTopicFilter(); f != "" {
		if err := CheckTopicFilter(f); err != nil {
			return err
		}
	}
	rows := batches[*pb.RetainedRow]{send: func(rows []*pb.RetainedRow) error { return send(&pb.ShowRetainedResponse{Rows: rows}) }}
	sum := &pb.ShowRetainedSummary{}
	page, err := q.page(req, rows.add, func(sel *selection) error { return e.walkRetained(ctx, q, req, sel, sum) })
	if err != nil {
		return err
	}
	sum.Shown, sum.Total, sum.Before, sum.NextPageToken = page.shown, page.total, page.before, page.next
	return send(&pb.ShowRetainedResponse{Rows: rows.rows, Summary: sum})
}

// walkRetained adds the matching retained messages to sel, and counts the expired ones in sum.
func (e *Engine) walkRetained(ctx context.Context, q *query, req *pb.ShowRetainedRequest, sel *selection, sum *pb.ShowRetainedSummary) error {
	mountpoint, name := "", ""
	only := requiredValue(req, "mountpoint")
	if only != nil {
		mountpoint = *only
	}
	if after, ok := q.afterRow().(*pb.RetainedRow); ok && !q.sorted {
		mountpoint, name = after.GetMountpoint(), after.GetTopic()
	}
	accept := q.textFilter("topic")
	now := time.Now().UnixMilli()
	var failed error
	err := e.Retained.Each(ctx, mountpoint, name, func(m *message.Message) bool {
		switch {
		case only != nil && m.Mountpoint != *only:
			return false
		case accept != nil && !accept(m.Topic), req.GetTopicFilter() != "" && !topic.Match(req.GetTopicFilter(), m.Topic):
			return true
		}
		expired := m.Expired(now)
		if len(q.base) == 0 && !expired && sel.count(1) { // no row is needed to count it
			return ctx.Err() == nil && !sel.isDone()
		}
		row := &pb.RetainedRow{}
		for _, f := range q.filled {
			retainFields[f](row, m)
		}
		switch failed = q.Garbage.Add(ctx, rowCost); {
		case failed != nil, !matchesAll(q.base, row):
		case expired:
			sum.Expired++
		default:
			failed = sel.add(row)
		}
		return failed == nil && ctx.Err() == nil && !sel.isDone()
	})
	return errors.Join(failed, err)
}

// CheckTopicFilter returns an API error if f is not a valid topic filter.
func CheckTopicFilter(f string) error {
	if err := topic.ValidateFilter(f, 0); err != nil {
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "topic filter: "+err.Error(), "argument", "topic", "value", f)
	}
	return nil
}
