package admin

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/base/redact"
)

// Webhooks are the HTTP endpoints that the plugin vmq_webhooks of this node calls.
type Webhooks interface {
	List(ctx context.Context) ([]*pb.Webhook, error)
	Register(ctx context.Context, r *pb.RegisterWebhookRequest) error
	Deregister(ctx context.Context, hook, endpoint string, dryRun bool) error
	// CacheStats returns those of the answers that are remembered; ResetCacheStats counts
	// anew.
	CacheStats(ctx context.Context) ([]*pb.WebhookCacheStat, error)
	ResetCacheStats(ctx context.Context) error
	// ClearCache forgets the answers about a user and a client id, "" for any, and returns
	// their number: 0 if the plugin is off.
	ClearCache(ctx context.Context, user, clientID string, dryRun bool) (int, error)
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
	if redact.IsMasked(req.GetEndpoint()) {
		return nil, invalidArgument("endpoint", "the endpoint "+redact.MaskedRule)
	}
	return &pb.RegisterWebhookResponse{Effect: newEffect(req, counts{"webhooks_registered": 1})}, v.s.cfg.Webhooks.Register(ctx, req)
}

func (v webhookService) DeregisterWebhook(ctx context.Context, req *pb.DeregisterWebhookRequest) (*pb.DeregisterWebhookResponse, error) {
	if err := needHookAndEndpoint(req.GetHook(), req.GetEndpoint()); err != nil {
		return nil, err
	}
	err := v.s.cfg.Webhooks.Deregister(ctx, req.GetHook(), req.GetEndpoint(), req.GetDryRun())
	return &pb.DeregisterWebhookResponse{Effect: newEffect(req, counts{"webhooks_deregistered": 1})}, err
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

func (v webhookService) ResetWebhookCacheStats(ctx context.Context, req *pb.ResetWebhookCacheStatsRequest) (*pb.ResetWebhookCacheStatsResponse, error) {
	stats, err := v.s.cfg.Webhooks.CacheStats(ctx)
	if err == nil && !req.GetDryRun() {
		err = v.s.cfg.Webhooks.ResetCacheStats(ctx)
	}
	stats = slices.DeleteFunc(stats, func(s *pb.WebhookCacheStat) bool { return s.GetStat() == "entries" || s.GetValue() == 0 })
	return &pb.ResetWebhookCacheStatsResponse{Effect: newEffect(req, counts{"counters_reset": len(stats)})}, err
}

// ClearWebhookCache asks every member, because a client may connect to any. One that is too
// old to have webhooks has nothing to forget.
func (v webhookService) ClearWebhookCache(ctx context.Context, req *pb.ClearWebhookCacheRequest) (*pb.ClearWebhookCacheResponse, error) {
	answers, err := members[int]{
		s: v.s,
		local: func(ctx context.Context) (int, error) {
			n, err := v.s.cfg.Webhooks.ClearCache(ctx, req.GetUser(), req.GetClientId(), req.GetDryRun())
			return n, toStatus(err)
		},
		remote: func(ctx context.Context, conn grpc.ClientConnInterface) (int, error) {
			resp, err := pb.NewWebhookServiceClient(conn).ClearWebhookCache(ctx, &pb.ClearWebhookCacheRequest{
				User: req.GetUser(), ClientId: req.GetClientId(), LocalOnly: true, DryRun: req.GetDryRun(),
			})
			n := 0
			for _, node := range resp.GetNodes() {
				n += int(node.GetCleared())
			}
			return n, err
		},
	}.ask(ctx, target{all: !req.GetLocalOnly(), skipsWitnesses: true})
	resp := &pb.ClearWebhookCacheResponse{Failures: fanout.ListFailures(answers)}
	for _, a := range answers {
		resp.Nodes = append(resp.Nodes, &pb.NodeWebhookCache{Node: a.Node, Cleared: uint64(a.Value), Error: a.ErrorText()})
	}
	return resp, err
}
