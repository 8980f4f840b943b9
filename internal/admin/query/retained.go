package query

import (
	"context"
	"errors"
	"slices"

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

// retainedMessage is a retained message whose payload is read only for a query that needs it.
type retainedMessage struct {
	*message.Message
	payloadSize int
	storedAt    int64
}

func unpackRetained(p *message.Packed, fields []string) (m retainedMessage, err error) {
	if m.Message, m.payloadSize = p.Header(); slices.Contains(fields, "payload") {
		m.Message, err = p.Unpack()
	}
	return m, err
}

// retainFields fills RetainedRow by field name; a test proves it complete.
var retainFields = map[string]func(*pb.RetainedRow, retainedMessage){
	"payload": func(r *pb.RetainedRow, m retainedMessage) {
		if r.Payload = m.Payload; r.Payload == nil {
			r.Payload = []byte{} // present and empty
		}
	},
	"topic":        func(r *pb.RetainedRow, m retainedMessage) { r.Topic = text(m.Topic) },
	"mountpoint":   func(r *pb.RetainedRow, m retainedMessage) { r.Mountpoint = text(m.Mountpoint) },
	"qos":          func(r *pb.RetainedRow, m retainedMessage) { r.Qos = new(uint32(m.QoS)) },
	"payload_size": func(r *pb.RetainedRow, m retainedMessage) { r.PayloadSize = new(int64(m.payloadSize)) },
	"publisher": func(r *pb.RetainedRow, m retainedMessage) {
		if m.Publisher != "" {
			r.Publisher = text(m.Publisher)
		}
	},
	"stored_at": func(r *pb.RetainedRow, m retainedMessage) { r.StoredAt = &m.storedAt },
	"expires_at": func(r *pb.RetainedRow, m retainedMessage) {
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
	now := e.Clock.Millis()
	var failed error
	err := e.Retained.Each(ctx, mountpoint, name, func(p *message.Packed, storedAt int64) bool {
		switch {
		case only != nil && p.Mountpoint() != *only:
			return false
		case accept != nil && !accept(p.Topic()), req.GetTopicFilter() != "" && !topic.Match(req.GetTopicFilter(), p.Topic()):
			return true
		}
		expired := p.Expired(now)
		if len(q.base) == 0 && !expired && sel.count(1) { // no row is needed to count it
			return ctx.Err() == nil && !sel.isDone()
		}
		var m retainedMessage
		if m, failed = unpackRetained(p, q.filled); failed != nil {
			return false
		}
		m.storedAt = storedAt
		row := &pb.RetainedRow{}
		for _, f := range q.filled {
			retainFields[f](row, m)
		}
		row.ExpiresAt, row.StoredAt = e.toWall(row.ExpiresAt), e.toWall(row.StoredAt)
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
