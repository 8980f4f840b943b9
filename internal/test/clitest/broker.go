package clitest

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// BrokerAPI answers the calls about the broker itself.
type BrokerAPI struct {
	SetSettingsFunc            func(*pb.SetSettingsRequest) (*pb.SetSettingsResponse, error)
	ResetSettingsFunc          func(*pb.ResetSettingsRequest) (*pb.ResetSettingsResponse, error)
	ShowSettingsFunc           func(*pb.ShowSettingsRequest) (*pb.ShowSettingsResponse, error)
	DescribeSettingsFunc       func(*pb.DescribeSettingsRequest) (*pb.DescribeSettingsResponse, error)
	ShowListenersFunc          func(*pb.ShowListenersRequest) (*pb.ShowListenersResponse, error)
	StartListenerFunc          func(*pb.StartListenerRequest) (*pb.StartListenerResponse, error)
	StopListenerFunc           func(*pb.StopListenerRequest) (*pb.StopListenerResponse, error)
	RestartListenerFunc        func(*pb.RestartListenerRequest) (*pb.RestartListenerResponse, error)
	DeleteListenerFunc         func(*pb.DeleteListenerRequest) (*pb.DeleteListenerResponse, error)
	ShowPluginsFunc            func(*pb.ShowPluginsRequest) (*pb.ShowPluginsResponse, error)
	EnablePluginFunc           func(*pb.EnablePluginRequest) (*pb.EnablePluginResponse, error)
	DisablePluginFunc          func(*pb.DisablePluginRequest) (*pb.DisablePluginResponse, error)
	ShowBridgesFunc            func(*pb.ShowBridgesRequest) (*pb.ShowBridgesResponse, error)
	StartBridgeFunc            func(*pb.StartBridgeRequest) (*pb.StartBridgeResponse, error)
	StopBridgeFunc             func(*pb.StopBridgeRequest) (*pb.StopBridgeResponse, error)
	ShowLoggersFunc            func(*pb.ShowLoggersRequest) (*pb.ShowLoggersResponse, error)
	SetLogLevelFunc            func(*pb.SetLogLevelRequest) (*pb.SetLogLevelResponse, error)
	ShowCertificatesFunc       func(*pb.ShowCertificatesRequest) (*pb.ShowCertificatesResponse, error)
	ReloadCertificatesFunc     func(*pb.ReloadCertificatesRequest) (*pb.ReloadCertificatesResponse, error)
	StopTracesFunc             func(*pb.StopTracesRequest) (*pb.StopTracesResponse, error)
	TraceClientFunc            func(*pb.TraceClientRequest, func(*pb.TraceClientResponse)) error
	ShowWebhooksFunc           func(*pb.ShowWebhooksRequest) (*pb.ShowWebhooksResponse, error)
	RegisterWebhookFunc        func(*pb.RegisterWebhookRequest) (*pb.RegisterWebhookResponse, error)
	DeregisterWebhookFunc      func(*pb.DeregisterWebhookRequest) (*pb.DeregisterWebhookResponse, error)
	ShowWebhookCacheFunc       func(*pb.ShowWebhookCacheRequest) (*pb.ShowWebhookCacheResponse, error)
	ResetWebhookCacheStatsFunc func(*pb.ResetWebhookCacheStatsRequest) (*pb.ResetWebhookCacheStatsResponse, error)
	ClearWebhookCacheFunc      func(*pb.ClearWebhookCacheRequest) (*pb.ClearWebhookCacheResponse, error)
	StopNodeFunc               func(*pb.StopNodeRequest) (*pb.StopNodeResponse, error)
	ProfileNodeFunc            func(*pb.ProfileNodeRequest, func(*pb.ProfileNodeResponse)) error
	ReportNodeFunc             func(*pb.ReportNodeRequest, func(*pb.ReportNodeResponse)) error
	ShowScriptsFunc            func(*pb.ShowScriptsRequest) (*pb.ShowScriptsResponse, error)
	LoadScriptFunc             func(*pb.LoadScriptRequest) (*pb.LoadScriptResponse, error)
	ReloadScriptFunc           func(*pb.ReloadScriptRequest) (*pb.ReloadScriptResponse, error)
	UnloadScriptFunc           func(*pb.UnloadScriptRequest) (*pb.UnloadScriptResponse, error)
}

// unary calls fn, or without it none, which answers "unimplemented".
func unary[Q, A any](ctx context.Context, r Q, fn func(Q) (A, error), none func(context.Context, Q) (A, error)) (A, error) {
	if fn == nil {
		return none(ctx, r)
	}
	return fn(r)
}

// stream is unary for calls that are answered with several messages.
func stream[Q, A any](r *Q, st grpc.ServerStreamingServer[A], fn func(*Q, func(*A)) error, none func(*Q, grpc.ServerStreamingServer[A]) error) error {
	if fn == nil {
		return none(r, st)
	}
	return fn(r, func(m *A) { _ = st.Send(m) })
}

func (s nodeServer) StopNode(ctx context.Context, r *pb.StopNodeRequest) (*pb.StopNodeResponse, error) {
	return unary(ctx, r, s.api.StopNodeFunc, s.UnimplementedNodeServiceServer.StopNode)
}
