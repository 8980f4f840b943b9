package admin

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/plugin/webhooks"
)

// defaultResponseTimeout is the default of vmq_webhooks.$name.response_timeout.
const defaultResponseTimeout = 5 * time.Second

type webhookService struct {
	pb.UnsafeWebhookServiceServer // a new method must not compile until written
	s                             *Server
}

// findPlugin returns the plugin vmq_webhooks if it is on.
func (v webhookService) findPlugin() (*webhooks.Plugin, error) {
	if p := v.s.cfg.FindWebhooks(); p != nil {
		return p, nil
	}
	return nil, apierror.New(pb.ErrorReason_ERROR_REASON_PLUGIN_OFF, webhooks.Name+" is turned off", "plugin", webhooks.Name)
}

func (v webhookService) ShowWebhooks(context.Context, *pb.ShowWebhooksRequest) (*pb.ShowWebhooksResponse, error) {
	p, err := v.findPlugin()
	if err != nil {
		return nil, err
	}
	resp := &pb.ShowWebhooksResponse{}
	for _, e := range p.Endpoints() {
		resp.Webhooks = append(resp.Webhooks, &pb.Webhook{
			Hook: e.Hook, Endpoint: e.URL, Base64Payload: e.Base64, NoPayload: e.NoPayload, ResponseTimeout: durationpb.New(e.Timeout),
		})
	}
	return resp, nil
}

func (v webhookService) RegisterWebhook(_ context.Context, req *pb.RegisterWebhookRequest) (*pb.RegisterWebhookResponse, error) {
	if err := needHookAndEndpoint(req.GetHook(), req.GetEndpoint()); err != nil {
		return nil, err
	}
	if redact.IsMasked(req.GetEndpoint()) {
		return nil, invalidArgument("endpoint", "the endpoint "+redact.MaskedRule)
	}
	p, err := v.findPlugin()
	if err != nil {
		return nil, err
	}
	err = choose(req.GetDryRun(), p.CheckRegister, p.Register)(webhooks.Endpoint{
		Hook: req.GetHook(), URL: req.GetEndpoint(), Base64: req.Base64Payload == nil || req.GetBase64Payload(), NoPayload: req.GetNoPayload(),
		Timeout: cmp.Or(req.GetResponseTimeout().AsDuration(), defaultResponseTimeout),
	})
	return &pb.RegisterWebhookResponse{Effect: newEffect(req, counts{"webhooks_registered": 1})}, webhookError(req.GetHook(), err)
}

func (v webhookService) DeregisterWebhook(_ context.Context, req *pb.DeregisterWebhookRequest) (*pb.DeregisterWebhookResponse, error) {
	if err := needHookAndEndpoint(req.GetHook(), req.GetEndpoint()); err != nil {
		return nil, err
	}
	p, err := v.findPlugin()
	if err != nil {
		return nil, err
	}
	err = choose(req.GetDryRun(), p.CheckDeregister, p.Deregister)(req.GetHook(), req.GetEndpoint())
	return &pb.DeregisterWebhookResponse{Effect: newEffect(req, counts{"webhooks_deregistered": 1})}, webhookError(req.GetHook(), err)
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

// webhookError gives errors of the plugin their reasons. The texts have VerneMQ's words,
// which scripts look for.
func webhookError(hook string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, webhooks.ErrRegistered):
		exists := apierror.New(pb.ErrorReason_ERROR_REASON_WEBHOOK_EXISTS, "can't register endpoint due to 'already_registered'", "hook", hook)
		if errors.Is(err, webhooks.ErrOtherOptions) {
			return exists
		}
		return exists.MarkGoalReached()
	case errors.Is(err, webhooks.ErrNotRegistered):
		return apierror.New(pb.ErrorReason_ERROR_REASON_WEBHOOK_UNKNOWN, "can't deregister endpoint due to 'not_found'", "hook", hook).MarkGoalReached()
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, strings.TrimPrefix(err.Error(), "endpoint cannot be used: "), "argument", "endpoint")
}

func (v webhookService) ShowWebhookCache(context.Context, *pb.ShowWebhookCacheRequest) (*pb.ShowWebhookCacheResponse, error) {
	p, err := v.findPlugin()
	if err != nil {
		return nil, err
	}
	resp := &pb.ShowWebhookCacheResponse{}
	for _, s := range p.CacheStats() {
		resp.Stats = append(resp.Stats, &pb.WebhookCacheStat{Stat: s.Stat, Endpoint: s.Endpoint, Hook: s.Hook, Value: s.Value})
	}
	return resp, nil
}

func (v webhookService) ResetWebhookCacheStats(_ context.Context, req *pb.ResetWebhookCacheStatsRequest) (*pb.ResetWebhookCacheStatsResponse, error) {
	p, err := v.findPlugin()
	if err != nil {
		return nil, err
	}
	counters := 0
	for _, s := range p.CacheStats() {
		counters += oneIf(s.Stat != "entries" && s.Value != 0)
	}
	if !req.GetDryRun() {
		p.ResetCacheStats()
	}
	return &pb.ResetWebhookCacheStatsResponse{Effect: newEffect(req, counts{"counters_reset": counters})}, nil
}

// ClearWebhookCache asks every data node, because a client may connect to any.
func (v webhookService) ClearWebhookCache(ctx context.Context, req *pb.ClearWebhookCacheRequest) (*pb.ClearWebhookCacheResponse, error) {
	local := proto.CloneOf(req)
	local.LocalOnly = true
	answers, err := askNodes(ctx, v.s, target{all: !req.GetLocalOnly(), skipsWitnesses: true}, local, v.clearOwnCache)
	resp := &pb.ClearWebhookCacheResponse{Failures: fanout.ListFailures(answers)}
	for _, a := range answers {
		resp.Nodes = append(resp.Nodes, &pb.NodeWebhookCache{Node: a.Node, Cleared: cmp.Or(a.Value.GetNodes()...).GetCleared(), Error: a.ErrorText()})
	}
	return resp, err
}

func (v webhookService) clearOwnCache(_ context.Context, req *pb.ClearWebhookCacheRequest) (*pb.ClearWebhookCacheResponse, error) {
	p := v.s.cfg.FindWebhooks()
	if p == nil { // a plugin that is off has no cache
		return &pb.ClearWebhookCacheResponse{}, nil
	}
	cleared := choose(req.GetDryRun(), p.CountCached, p.ClearCache)(req.GetUser(), req.GetClientId())
	return &pb.ClearWebhookCacheResponse{Nodes: []*pb.NodeWebhookCache{{Cleared: uint64(cleared)}}}, nil
}
