package admin

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/query"
)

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
	_, err = onOwner(ctx, qs.s, id, req.GetLocalOnly(), func() (struct{}, error) {
		return struct{}{}, qs.s.lists.ShowQueue(ctx, id, q, stream.Send)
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

func (qs queueService) PurgeQueue(ctx context.Context, req *pb.PurgeQueueRequest) (*pb.PurgeQueueResponse, error) {
	id, err := sessionID(req)
	if err != nil {
		return nil, err
	}
	return onOwner(ctx, qs.s, id, req.GetLocalOnly(), func() (*pb.PurgeQueueResponse, error) {
		if req.GetDryRun() {
			info, ok := qs.s.cfg.Queues.Info(id)
			if !ok {
				return nil, unknownSession(id)
			}
			return &pb.PurgeQueueResponse{Deleted: uint64(info.Pending)}, nil
		}
		n, err := qs.s.cfg.LocalSessions.Purge(ctx, id)
		return &pb.PurgeQueueResponse{Deleted: uint64(n)}, err
	}, func(conn grpc.ClientConnInterface) (*pb.PurgeQueueResponse, error) {
		return pb.NewQueueServiceClient(conn).PurgeQueue(ctx, &pb.PurgeQueueRequest{
			ClientId: id.ClientID, Mountpoint: id.Mountpoint, LocalOnly: true, DryRun: req.GetDryRun(),
		})
	})
}
