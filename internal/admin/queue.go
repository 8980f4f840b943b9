package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

const markFormat = "%x-%x-%x"

// parseMark returns nil for a request without a mark.
func parseMark(text *string) (*queue.Mark, error) {
	if text == nil {
		return nil, nil //nolint:nilnil // see above
	}
	var mark queue.Mark
	if _, err := fmt.Sscanf(*text, markFormat, &mark.Stored, &mark.Unstored, &mark.Run); err != nil {
		return nil, invalidArgument("mark", "the mark is not from the list of a queue")
	}
	return &mark, nil
}

type queueService struct {
	pb.UnsafeQueueServiceServer // a new method must not compile until written
	s                           *Server
}

func (qs queueService) ShowQueue(req *pb.ShowQueueRequest, stream grpc.ServerStreamingServer[pb.ShowQueueResponse]) error {
	id, err := sessionID(req)
	if err != nil {
		return err
	}
	ctx := stream.Context()
	q, err := query.NewQueueQuery(ctx, limitsOf(ctx), req)
	if err != nil {
		return err
	}
	send := func(resp *pb.ShowQueueResponse) error {
		for _, r := range resp.GetRows() {
			if r.Position != nil { // a reader of JSON may round the number
				r.PositionStr = new(strconv.FormatUint(r.GetPosition(), 10))
			}
		}
		return stream.Send(resp)
	}
	_, err = onOwner(ctx, qs.s, id, req.GetLocalOnly(), func() (struct{}, error) {
		if !req.GetWithMark() {
			return struct{}{}, qs.s.lists.ShowQueue(ctx, id, q, send)
		}
		mark, err := qs.s.cfg.QueueMarks.TakeMark(id)
		if err != nil {
			return struct{}{}, err
		}
		return struct{}{}, qs.s.lists.ShowQueue(ctx, id, q, func(resp *pb.ShowQueueResponse) error {
			if resp.GetSummary() != nil {
				resp.Summary.Mark = fmt.Sprintf(markFormat, mark.Stored, mark.Unstored, uint64(mark.Run))
			}
			return send(resp)
		})
	}, func(conn grpc.ClientConnInterface) (struct{}, error) {
		req.LocalOnly = true
		from, err := pb.NewQueueServiceClient(conn).ShowQueue(ctx, req)
		for err == nil {
			var resp *pb.ShowQueueResponse
			if resp, err = from.Recv(); err == nil {
				err = send(resp)
			}
		}
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return struct{}{}, err
	})
	return err
}

func (qs queueService) PurgeQueue(ctx context.Context, req *pb.PurgeQueueRequest) (*pb.PurgeQueueResponse, error) {
	id, err := sessionID(req)
	if err != nil {
		return nil, err
	}
	mark, err := parseMark(req.Mark)
	if err != nil {
		return nil, err
	}
	return onOwner(ctx, qs.s, id, req.GetLocalOnly(), func() (_ *pb.PurgeQueueResponse, err error) {
		if req.GetDryRun() {
			info, ok := qs.s.cfg.Queues.Info(id)
			if !ok {
				return nil, unknownSession(id)
			}
			later := 0
			if mark != nil {
				later, _, err = qs.s.cfg.QueueMarks.CountLater(id, *mark)
			}
			return &pb.PurgeQueueResponse{Deleted: uint64(max(info.Pending-later, 0))}, err
		}
		n, err := qs.s.cfg.LocalSessions.PurgeMarked(ctx, id, mark)
		return &pb.PurgeQueueResponse{Deleted: uint64(n)}, err
	}, func(conn grpc.ClientConnInterface) (*pb.PurgeQueueResponse, error) {
		return pb.NewQueueServiceClient(conn).PurgeQueue(ctx, &pb.PurgeQueueRequest{
			ClientId: id.ClientID, Mountpoint: id.Mountpoint, LocalOnly: true, DryRun: req.GetDryRun(), Mark: req.Mark,
		})
	})
}

func (qs queueService) DeleteQueuedMessage(ctx context.Context, req *pb.DeleteQueuedMessageRequest) (*pb.DeleteQueuedMessageResponse, error) {
	id, err := sessionID(req)
	if err != nil {
		return nil, err
	}
	return onOwner(ctx, qs.s, id, req.GetLocalOnly(), func() (_ *pb.DeleteQueuedMessageResponse, err error) {
		n := 0
		if req.GetDryRun() {
			err = qs.s.cfg.Queues.Messages(id, req.GetPosition(), msgstore.Inspection{}, func(m queue.WaitingMessage) bool {
				n = oneIf(m.Position == req.GetPosition())
				return false
			})
		} else {
			n, err = qs.s.cfg.Groups.GiveUp(ctx, id, req.GetPosition())
		}
		return &pb.DeleteQueuedMessageResponse{Effect: newEffect(req, counts{"messages_deleted": n})}, err
	}, func(conn grpc.ClientConnInterface) (*pb.DeleteQueuedMessageResponse, error) {
		return pb.NewQueueServiceClient(conn).DeleteQueuedMessage(ctx, &pb.DeleteQueuedMessageRequest{
			ClientId: id.ClientID, Mountpoint: id.Mountpoint, Position: req.GetPosition(), LocalOnly: true, DryRun: req.GetDryRun(),
		})
	})
}
