package query

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// queueSchema describes the rows of queue show.
var queueSchema = &schema{
	noun:     "queued messages",
	row:      (*pb.QueueRow)(nil).ProtoReflect().Type(),
	defaults: []string{"state", "qos", "topic", "payload"},
	keys:     []string{"position"},

	ownsPayloads: true,
}

// queueFields fills QueueRow by field name; a test proves it complete.
var queueFields = map[string]func(*pb.QueueRow, message.SessionID, *queue.WaitingMessage){
	"client_id": func(r *pb.QueueRow, id message.SessionID, _ *queue.WaitingMessage) { r.ClientId = text(id.ClientID) },
	"mountpoint": func(r *pb.QueueRow, id message.SessionID, _ *queue.WaitingMessage) {
		r.Mountpoint = text(id.Mountpoint)
	},
	"position": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) { r.Position = &w.Position },
	"position_str": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) {
		r.PositionStr = new(strconv.FormatUint(w.Position, 10))
	},
	"state": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) {
		if r.State = new("waiting"); w.InFlight {
			*r.State = "in flight"
		}
	},
	"qos":   func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) { r.Qos = new(uint32(w.QoS)) },
	"topic": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) { r.Topic = text(w.Message.Topic) },
	"payload": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) {
		if r.Payload = w.Message.Payload; r.Payload == nil {
			r.Payload = []byte{} // present and empty
		}
	},
	"payload_size": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) {
		r.PayloadSize = new(int64(w.PayloadSize))
	},
	"publisher": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) {
		if w.Message.Publisher != "" {
			r.Publisher = text(w.Message.Publisher)
		}
	},
	"retain": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) { r.Retain = &w.Retain },
	"queued_at": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) {
		if w.QueuedAt != 0 {
			r.QueuedAt = new(time.UnixMicro(int64(w.QueuedAt)).UnixMilli())
		}
	},
	"expires_at": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) {
		if w.Message.Expires != 0 {
			r.ExpiresAt = &w.Message.Expires
		}
	},
}

// QueueQuery is a validated ShowQueueRequest.
type QueueQuery struct {
	*query
	request *pb.ShowQueueRequest
}

// NewQueueQuery validates a request, so that an invalid one is not forwarded to the node that has the queue.
func NewQueueQuery(ctx context.Context, limits Limits, req *pb.ShowQueueRequest) (QueueQuery, error) {
	q, err := newQuery(ctx, limits, queueSchema, req)
	return QueueQuery{q, req}, err
}

// ShowQueue sends one page of a queue on this node.
func (e *Engine) ShowQueue(ctx context.Context, id message.SessionID, q QueueQuery, send func(*pb.ShowQueueResponse) error) error {
	rows := batches[*pb.QueueRow]{send: func(rows []*pb.QueueRow) error { return send(&pb.ShowQueueResponse{Rows: rows}) }}
	page, err := q.page(q.request, rows.add, func(sel *selection) error { return e.walkQueue(ctx, id, q.query, sel) })
	if err != nil {
		return err
	}
	return send(&pb.ShowQueueResponse{Rows: rows.rows, Summary: &pb.ShowQueueSummary{
		Shown: page.shown, Total: page.total, Before: page.before, NextPageToken: page.next,
	}})
}

// walkQueue adds the matching messages of a queue to sel.
func (e *Engine) walkQueue(ctx context.Context, id message.SessionID, q *query, sel *selection) error {
	info, _ := e.Queues.Info(id)
	left, from := info.Pending+info.Inflight, uint64(0)
	if after, ok := q.afterRow().(*pb.QueueRow); ok && !q.sorted {
		from = after.GetPosition() + 1
		left -= int(q.after.before)
	}
	var failed error
	err := e.Queues.Messages(id, from, q.inspection(ctx), func(w queue.WaitingMessage) bool {
		if len(q.base) == 0 && sel.count(max(left, 1)) { // all remaining messages match, so they need not be read
			return false
		}
		row := &pb.QueueRow{}
		for _, f := range q.filled {
			queueFields[f](row, id, &w)
		}
		row.ExpiresAt = e.toWall(row.ExpiresAt)
		if failed = q.Garbage.Add(ctx, rowCost); failed == nil && matchesAll(q.base, row) {
			failed = sel.add(row)
			left--
		}
		return failed == nil && ctx.Err() == nil && !sel.isDone()
	})
	if errors.Is(err, msgstore.ErrMessageTooLarge) && len(q.base) == 0 && sel.count(max(left, 1)) {
		err = nil // the message is on a later page
	}
	return cmp.Or(failed, q.explainReadError(err), ctx.Err())
}
