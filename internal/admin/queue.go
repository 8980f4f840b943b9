package admin

import (
	"cmp"
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Queues are those of sessions that this node has; *queue.Manager has them.
// queue.ErrNoSession: it has none of that id.
type Queues interface {
	// Messages calls fn with the messages of a queue from a position on, in the order in
	// which they are sent, until fn returns false. No lock may be held around it.
	Messages(id message.SessionID, from uint64, fn func(queue.WaitingMessage) bool) error
	Info(id message.SessionID) (queue.Info, bool)
}

type queueService struct {
	pb.UnsafeQueueServiceServer // a new method must not compile until written
	s                           *Server
}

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
		r.PayloadSize = new(int64(len(w.Message.Payload)))
	},
	"publisher": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) {
		if w.Message.Publisher != "" {
			r.Publisher = text(w.Message.Publisher)
		}
	},
	"retain": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) { r.Retain = &w.Retain },
	"expires_at": func(r *pb.QueueRow, _ message.SessionID, w *queue.WaitingMessage) {
		if w.Message.Expires != 0 {
			r.ExpiresAt = &w.Message.Expires
		}
	},
}

func (qs queueService) ShowQueue(req *pb.ShowQueueRequest, stream grpc.ServerStreamingServer[pb.ShowQueueResponse]) error {
	id, err := sessionID(req)
	if err != nil {
		return err
	}
	ctx := stream.Context()
	q, err := qs.s.newQuery(ctx, queueSchema, req)
	if err != nil {
		return err
	}
	_, err = onOwner(ctx, qs.s, id, req.GetLocalOnly(), func() (struct{}, error) {
		return struct{}{}, qs.show(ctx, id, q, req, stream.Send)
	}, func(conn grpc.ClientConnInterface) (struct{}, error) {
		req.LocalOnly = true
		from, err := pb.NewQueueServiceClient(conn).ShowQueue(ctx, req)
		for err == nil {
			var resp *pb.ShowQueueResponse
			if resp, err = from.Recv(); err == nil {
				err = stream.Send(resp)
			}
		}
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return struct{}{}, err
	})
	return err
}

// show sends a page of a queue of this node.
func (qs queueService) show(ctx context.Context, id message.SessionID, q *query, req *pb.ShowQueueRequest, send func(*pb.ShowQueueResponse) error) error {
	rows := batches[*pb.QueueRow]{send: func(rows []*pb.QueueRow) error { return send(&pb.ShowQueueResponse{Rows: rows}) }}
	page, err := q.page(req, rows.add, func(sel *selection) error {
		info, _ := qs.s.cfg.Queues.Info(id)
		left, from := info.Pending+info.Inflight, uint64(0)
		if after, ok := q.afterRow().(*pb.QueueRow); ok && !q.sorted {
			from = after.GetPosition() + 1
			left -= int(q.after.before)
		}
		var failed error
		err := qs.s.cfg.Queues.Messages(id, from, func(w queue.WaitingMessage) bool {
			if len(q.base) == 0 && sel.count(left) { // all others pass, so they need not be read
				return false
			}
			row := &pb.QueueRow{}
			for _, f := range q.filled {
				queueFields[f](row, id, &w)
			}
			if pass(q.base, row) {
				failed = sel.add(row)
				left--
			}
			return failed == nil && ctx.Err() == nil && !sel.isDone()
		})
		return cmp.Or(failed, err, ctx.Err())
	})
	if err != nil {
		return err
	}
	return send(&pb.ShowQueueResponse{Rows: rows.rows, Summary: &pb.ShowQueueSummary{
		Shown: page.shown, Total: page.total, Before: page.before, NextPageToken: page.next,
	}})
}

func (qs queueService) PurgeQueue(ctx context.Context, req *pb.PurgeQueueRequest) (*pb.PurgeQueueResponse, error) {
	id, err := sessionID(req)
	if err != nil {
		return nil, err
	}
	return onOwner(ctx, qs.s, id, req.GetLocalOnly(), func() (*pb.PurgeQueueResponse, error) {
		n, err := qs.s.cfg.LocalSessions.Purge(ctx, id)
		return &pb.PurgeQueueResponse{Deleted: uint64(n)}, err
	}, func(conn grpc.ClientConnInterface) (*pb.PurgeQueueResponse, error) {
		return pb.NewQueueServiceClient(conn).PurgeQueue(ctx, &pb.PurgeQueueRequest{ClientId: id.ClientID, Mountpoint: id.Mountpoint, LocalOnly: true})
	})
}
