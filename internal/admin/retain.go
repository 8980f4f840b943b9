package admin

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// Retained reads and changes the retained messages of the cluster.
type Retained interface {
	query.Retained
	// Delete removes the retained message of a topic.
	Delete(ctx context.Context, mountpoint, topic string) error
	// DeleteExpired removes the message if it has expired at that time, and reports whether it did.
	DeleteExpired(ctx context.Context, mountpoint, topic string, at time.Time) (bool, error)
	// Import stores one of another broker, unless a client here has retained another one.
	// With try it changes nothing.
	Import(ctx context.Context, m *message.Message, try bool) (message.Import, error)
}

type retainService struct {
	pb.UnsafeRetainServiceServer // a new method must not compile until written
	s                            *Server
}

func (rs retainService) ShowRetained(req *pb.ShowRetainedRequest, stream grpc.ServerStreamingServer[pb.ShowRetainedResponse]) error {
	return rs.s.lists.ShowRetained(stream.Context(), limitsOf(stream.Context()), req, stream.Send)
}

func (rs retainService) DeleteRetained(ctx context.Context, req *pb.DeleteRetainedRequest) (*pb.DeleteRetainedResponse, error) {
	filter := req.GetTopic()
	if filter == "" {
		return nil, missing("topic", "no topic was given")
	}
	if err := query.CheckTopicFilter(filter); err != nil {
		return nil, err
	}
	first := filter
	if topic.HasWildcard(filter) {
		first = ""
	}
	n, err := rs.applyToMatching(ctx, req.GetMountpoint(), first, func(m *message.Packed) (bool, bool) {
		done := m.Mountpoint() != req.GetMountpoint() || first != "" && m.Topic() != filter
		return topic.Match(filter, m.Topic()), done
	}, func(m *message.Packed) (bool, error) {
		if req.GetValidateOnly() {
			return true, nil
		}
		return true, rs.s.cfg.Retained.Delete(ctx, m.Mountpoint(), m.Topic())
	})
	return &pb.DeleteRetainedResponse{Deleted: n}, err
}

func (rs retainService) DeleteExpiredRetained(ctx context.Context, req *pb.DeleteExpiredRetainedRequest) (*pb.DeleteExpiredRetainedResponse, error) {
	now := rs.s.cfg.Clock.Now()
	n, err := rs.applyToMatching(ctx, "", "", func(m *message.Packed) (bool, bool) {
		return m.Expired(now.UnixMilli()), false
	}, func(m *message.Packed) (bool, error) {
		if req.GetDryRun() {
			return true, nil
		}
		return rs.s.cfg.Retained.DeleteExpired(ctx, m.Mountpoint(), m.Topic(), now)
	})
	return &pb.DeleteExpiredRetainedResponse{Expired: n}, err
}

// retainWorkers is how many retained messages are deleted at once: they share
// the entries of the metadata's log.
const retainWorkers = 256

// applyToMatching calls do for the retained messages that chosen accepts, several at once,
// until chosen says that there are no more or do has failed. It counts those
// for which do has answered true.
func (rs retainService) applyToMatching(ctx context.Context, mountpoint, first string,
	chosen func(*message.Packed) (is, done bool), do func(*message.Packed) (bool, error),
) (uint64, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	next := make(chan *message.Packed)
	var wg sync.WaitGroup
	var count atomic.Uint64
	for range retainWorkers {
		wg.Go(func() {
			for m := range next {
				done, err := do(m)
				if err != nil {
					cancel(err)
				}
				if done && err == nil {
					count.Add(1)
				}
			}
		})
	}
	err := rs.s.cfg.Retained.Each(ctx, mountpoint, first, func(m *message.Packed, _ int64) bool {
		is, done := chosen(m)
		if done || !is {
			return !done
		}
		select {
		case next <- m:
			return true
		case <-ctx.Done():
			return false
		}
	})
	close(next)
	wg.Wait()
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	return count.Load(), err
}
