package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
	"github.com/mqadmin/mqadmin/internal/plugin/webhooks"
)

// Plugins are the plugins of this node. Package broker implements it.
type Plugins interface {
	// ListPlugins returns those that are on, in the order in which they are asked, and then the others.
	ListPlugins() []*pb.Plugin
	// SwitchPlugin turns a plugin on or off.
	SwitchPlugin(name string, on, dryRun bool) (isChange bool, err error)
}

type pluginService struct {
	pb.UnsafePluginServiceServer // a new method must not compile until written
	s                            *Server
}

func (v pluginService) ShowPlugins(context.Context, *pb.ShowPluginsRequest) (*pb.ShowPluginsResponse, error) {
	return &pb.ShowPluginsResponse{Plugins: v.s.cfg.Plugins.ListPlugins()}, nil
}

func (v pluginService) EnablePlugin(_ context.Context, req *pb.EnablePluginRequest) (*pb.EnablePluginResponse, error) {
	if req.GetPlugin() == "" {
		return nil, missing("name", "the plugin name is missing")
	}
	changed, err := v.s.cfg.Plugins.SwitchPlugin(req.GetPlugin(), true, req.GetDryRun())
	return &pb.EnablePluginResponse{Changed: changed}, err
}

func (v pluginService) DisablePlugin(_ context.Context, req *pb.DisablePluginRequest) (*pb.DisablePluginResponse, error) {
	if req.GetPlugin() == "" {
		return nil, missing("name", "the plugin name is missing")
	}
	changed, err := v.s.cfg.Plugins.SwitchPlugin(req.GetPlugin(), false, req.GetDryRun())
	return &pb.DisablePluginResponse{Changed: changed}, err
}

// Scripts are the Lua scripts of the plugin vmq_diversity. Package broker implements it, so that the minimal build can leave Lua out.
type Scripts interface {
	List() ([]*pb.Script, error)
	Load(path string, dryRun bool) error
	Reload(path string, dryRun bool) error
	Unload(path string, dryRun bool) error
}

type scriptService struct {
	pb.UnsafeScriptServiceServer // a new method must not compile until written
	s                            *Server
}

func (v scriptService) ShowScripts(context.Context, *pb.ShowScriptsRequest) (*pb.ShowScriptsResponse, error) {
	list, err := v.s.cfg.Scripts.List()
	return &pb.ShowScriptsResponse{Scripts: list}, err
}

func (v scriptService) LoadScript(_ context.Context, req *pb.LoadScriptRequest) (*pb.LoadScriptResponse, error) {
	effect, err := changeScript(req, v.s.cfg.Scripts.Load, "scripts_loaded")
	return &pb.LoadScriptResponse{Effect: effect}, err
}

func (v scriptService) ReloadScript(_ context.Context, req *pb.ReloadScriptRequest) (*pb.ReloadScriptResponse, error) {
	effect, err := changeScript(req, v.s.cfg.Scripts.Reload, "scripts_reloaded")
	return &pb.ReloadScriptResponse{Effect: effect}, err
}

func (v scriptService) UnloadScript(_ context.Context, req *pb.UnloadScriptRequest) (*pb.UnloadScriptResponse, error) {
	effect, err := changeScript(req, v.s.cfg.Scripts.Unload, "scripts_unloaded")
	return &pb.UnloadScriptResponse{Effect: effect}, err
}

// scriptRequest is a request about one script.
type scriptRequest interface {
	GetPath() string
	GetDryRun() bool
}

func changeScript(req scriptRequest, change func(path string, dryRun bool) error, countKey string) (*pb.Effect, error) {
	if req.GetPath() == "" {
		return nil, missing("path", "the script path is missing")
	}
	return newEffect(req, counts{countKey: 1}), change(req.GetPath(), req.GetDryRun())
}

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

// BridgeService shows, starts and stops the bridges in this node's settings.
type BridgeService struct {
	pb.UnsafeBridgeServiceServer // a new method must not compile until written

	// Name and IsWitness describe this node.
	Name      string
	IsWitness bool
	// Find returns the bridges of the settings, or an empty set while the plugin is off.
	Find func() *bridge.Set
	// ListRemoved returns the bridges of which only a queue is left.
	ListRemoved func() []bridge.Status
}

// ShowBridges implements pb.BridgeServiceServer.
func (v BridgeService) ShowBridges(context.Context, *pb.ShowBridgesRequest) (*pb.ShowBridgesResponse, error) {
	if v.IsWitness {
		return &pb.ShowBridgesResponse{Witness: new(true)}, nil
	}
	resp := &pb.ShowBridgesResponse{}
	for _, s := range append(v.Find().List(), v.ListRemoved()...) {
		one := &pb.Bridge{
			Name: s.Config.Name, Endpoint: s.Config.Address, State: string(s.State), Since: timestamppb.New(s.Since), Node: s.Node,
			Error: s.Error, Waiting: uint64(s.Waiting), MaxWaiting: uint64(max(s.Config.MaxWaiting, 0)),
			SetAside: uint64(s.SetAside), Mountpoint: s.Config.Mountpoint,
		}
		for _, reason := range slices.Sorted(maps.Keys(s.Lost)) {
			one.Dropped += s.Lost[reason]
			one.Losses = append(one.Losses, &pb.BridgeLoss{Reason: reason, Messages: s.Lost[reason]})
		}
		for _, m := range s.Missing {
			one.MissingSubscriptions = append(one.MissingSubscriptions, &pb.BridgeSubscription{Filter: m.Filter, Error: m.Error})
		}
		if s.Error != "" {
			one.ErrorTime = timestamppb.New(s.ErrorAt)
		}
		if one.Node == "" && s.State != bridge.Stopped {
			one.Node = v.Name
		}
		resp.Bridges = append(resp.Bridges, one)
	}
	return resp, nil
}

// StartBridge reconnects a bridge, or all of them if the name is empty.
func (v BridgeService) StartBridge(_ context.Context, req *pb.StartBridgeRequest) (*pb.StartBridgeResponse, error) {
	list, err := v.selectBridges(req.GetName())
	if err == nil && !req.GetDryRun() {
		err = v.Find().Start(req.GetName())
	}
	return &pb.StartBridgeResponse{Effect: newEffect(req, counts{"bridges_started": len(list)})}, err
}

// StopBridge implements pb.BridgeServiceServer.
func (v BridgeService) StopBridge(_ context.Context, req *pb.StopBridgeRequest) (*pb.StopBridgeResponse, error) {
	if req.GetName() == "" {
		return nil, missing("name", "the bridge name is missing")
	}
	list, err := v.selectBridges(req.GetName())
	running := slices.DeleteFunc(list, func(s bridge.Status) bool { return s.State == bridge.Stopped })
	if err == nil && !req.GetDryRun() {
		err = v.Find().Stop(req.GetName())
	}
	return &pb.StopBridgeResponse{Effect: newEffect(req, counts{"bridges_stopped": len(running)})}, err
}

// selectBridges returns the bridge with that name, or all of them if the name is empty.
func (v BridgeService) selectBridges(name string) ([]bridge.Status, error) {
	list := slices.DeleteFunc(v.Find().List(), func(s bridge.Status) bool { return name != "" && s.Config.Name != name })
	if name != "" && len(list) == 0 {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_BRIDGE_UNKNOWN, "there is no bridge "+name+" in this node's configuration", "name", name)
	}
	return list, nil
}
