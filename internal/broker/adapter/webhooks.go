package adapter

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/plugin/webhooks"
)

// Webhooks implements admin.Webhooks.
type Webhooks struct {
	// Find returns the plugin, nil while it is off.
	Find func() *webhooks.Plugin
}

// plugin returns the plugin if it is on.
func (a Webhooks) plugin() (*webhooks.Plugin, error) {
	if p := a.Find(); p != nil {
		return p, nil
	}
	return nil, apierror.New(pb.ErrorReason_ERROR_REASON_PLUGIN_OFF, webhooks.Name+" is turned off", "plugin", webhooks.Name)
}

// List implements admin.Webhooks.
func (a Webhooks) List(context.Context) ([]*pb.Webhook, error) {
	p, err := a.plugin()
	if err != nil {
		return nil, err
	}
	var out []*pb.Webhook
	for _, e := range p.Endpoints() {
		out = append(out, &pb.Webhook{
			Hook: e.Hook, Endpoint: e.URL, Base64Payload: e.Base64, NoPayload: e.NoPayload, ResponseTimeout: durationpb.New(e.Timeout),
		})
	}
	return out, nil
}

// defaultResponseTimeout is that of vmq_webhooks.$name.response_timeout.
const defaultResponseTimeout = 5 * time.Second

// Register implements admin.Webhooks.
func (a Webhooks) Register(_ context.Context, r *pb.RegisterWebhookRequest) error {
	p, err := a.plugin()
	if err != nil {
		return err
	}
	return webhookError(r.GetHook(), choose(r.GetDryRun(), p.CheckRegister, p.Register)(webhooks.Endpoint{
		Hook: r.GetHook(), URL: r.GetEndpoint(), Base64: r.Base64Payload == nil || r.GetBase64Payload(), NoPayload: r.GetNoPayload(),
		Timeout: cmp.Or(r.GetResponseTimeout().AsDuration(), defaultResponseTimeout),
	}))
}

// Deregister implements admin.Webhooks.
func (a Webhooks) Deregister(_ context.Context, hook, endpoint string, dryRun bool) error {
	p, err := a.plugin()
	if err != nil {
		return err
	}
	return webhookError(hook, choose(dryRun, p.CheckDeregister, p.Deregister)(hook, endpoint))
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

// CacheStats implements admin.Webhooks.
func (a Webhooks) CacheStats(context.Context) ([]*pb.WebhookCacheStat, error) {
	p, err := a.plugin()
	if err != nil {
		return nil, err
	}
	var out []*pb.WebhookCacheStat
	for _, s := range p.CacheStats() {
		out = append(out, &pb.WebhookCacheStat{Stat: s.Stat, Endpoint: s.Endpoint, Hook: s.Hook, Value: s.Value})
	}
	return out, nil
}

// ResetCacheStats implements admin.Webhooks.
func (a Webhooks) ResetCacheStats(context.Context) error {
	p, err := a.plugin()
	if err == nil {
		p.ResetCacheStats()
	}
	return err
}

// ClearCache implements admin.Webhooks.
func (a Webhooks) ClearCache(_ context.Context, user, clientID string, dryRun bool) (int, error) {
	p, err := a.plugin()
	if err != nil {
		return 0, nil //nolint:nilerr // a plugin that is off has no cache
	}
	return choose(dryRun, p.CountCached, p.ClearCache)(user, clientID), nil
}
