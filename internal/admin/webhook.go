package admin

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Webhooks are the HTTP endpoints that the plugin vmq_webhooks of this node calls.
type Webhooks interface {
	List(ctx context.Context) ([]*pb.Webhook, error)
	Register(ctx context.Context, r *pb.RegisterWebhookRequest) error
	Deregister(ctx context.Context, hook, endpoint string) error
	// CacheStats returns those of the answers that are remembered; ResetCacheStats counts
	// anew.
	CacheStats(ctx context.Context) ([]*pb.WebhookCacheStat, error)
	ResetCacheStats(ctx context.Context) error
	// ClearCache forgets the answers about a user and a client id, "" for any, and returns
	// their number: 0 if the plugin is off.
	ClearCache(ctx context.Context, user, clientID string) (int, error)
}

type webhookService struct {
	pb.UnsafeWebhookServiceServer // a new method must not compile until written
	s                             *Server
}

func (v webhookService) ShowWebhooks(ctx context.Context, _ *pb.ShowWebhooksRequest) (*pb.ShowWebhooksResponse, error) {
	list, err := v.s.cfg.Webhooks.List(ctx)
	return &pb.ShowWebhooksResponse{Webhooks: list}, err
}

func (v webhookService) RegisterWebhook(ctx context.Context, req *pb.RegisterWebhookRequest) (*pb.RegisterWebhookResponse, error) {
	if err := needHookAndEndpoint(req.GetHook(), req.GetEndpoint()); err != nil {
		return nil, err
	}
	return &pb.RegisterWebhookResponse{}, v.s.cfg.Webhooks.Register(ctx, req)
}

func (v webhookService) DeregisterWebhook(ctx context.Context, req *pb.DeregisterWebhookRequest) (*pb.DeregisterWebhookResponse, error) {
	if err := needHookAndEndpoint(req.GetHook(), req.GetEndpoint()); err != nil {
		return nil, err
	}
	return &pb.DeregisterWebhookResponse{}, v.s.cfg.Webhooks.Deregister(ctx, req.GetHook(), req.GetEndpoint())
}

func needHookAndEndpoint(hook, endpoint string) error {
	switch {
	case hook == "":
		return missing("hook", "the hook name is missing")
	case endpoint == "":
		return missing("endpoint", "the endpoint URL is missing")
	}
	return nil
}

func (v webhookService) ShowWebhookCache(ctx context.Context, _ *pb.ShowWebhookCacheRequest) (*pb.ShowWebhookCacheResponse, error) {
	stats, err := v.s.cfg.Webhooks.CacheStats(ctx)
	return &pb.ShowWebhookCacheResponse{Stats: stats}, err
}

func (v webhookService) ResetWebhookCacheStats(ctx context.Context, _ *pb.ResetWebhookCacheStatsRequest) (*pb.ResetWebhookCacheStatsResponse, error) {
	return &pb.ResetWebhookCacheStatsResponse{}, v.s.cfg.Webhooks.ResetCacheStats(ctx)
}

// ClearWebhookCache asks every member, because a client may connect to any. One that is too
// old to have webhooks has nothing to forget.
func (v webhookService) ClearWebhookCache(ctx context.Context, req *pb.ClearWebhookCacheRequest) (*pb.ClearWebhookCacheResponse, error) {
	answers, err := members[int]{
		s: v.s,
		local: func(ctx context.Context) (int, error) {
			n, err := v.s.cfg.Webhooks.ClearCache(ctx, req.GetUser(), req.GetClientId())
			return n, toStatus(err)
		},
		remote: func(ctx context.Context, conn grpc.ClientConnInterface) (int, error) {
			resp, err := pb.NewWebhookServiceClient(conn).ClearWebhookCache(ctx, &pb.ClearWebhookCacheRequest{
				User: req.GetUser(), ClientId: req.GetClientId(), LocalOnly: true,
			})
			if status.Code(err) == codes.Unimplemented {
				return 0, nil
			}
			n := 0
			for _, node := range resp.GetNodes() {
				n += int(node.GetCleared())
			}
			return n, err
		},
	}.ask(ctx, target{all: !req.GetLocalOnly()})
	resp := &pb.ClearWebhookCacheResponse{}
	for _, a := range answers {
		resp.Nodes = append(resp.Nodes, &pb.NodeWebhookCache{Node: a.node, Cleared: uint64(a.value), Error: a.text()})
	}
	return resp, err
}
