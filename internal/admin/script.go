package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Scripts are the Lua scripts that the plugin vmq_diversity of this node runs.
type Scripts interface {
	List(ctx context.Context) ([]*pb.Script, error)
	Load(ctx context.Context, path string, dryRun bool) error
	Reload(ctx context.Context, path string, dryRun bool) error
	Unload(ctx context.Context, path string, dryRun bool) error
}

type scriptService struct {
	pb.UnsafeScriptServiceServer // a new method must not compile until written
	s                            *Server
}

func (v scriptService) ShowScripts(ctx context.Context, _ *pb.ShowScriptsRequest) (*pb.ShowScriptsResponse, error) {
	list, err := v.s.cfg.Scripts.List(ctx)
	return &pb.ShowScriptsResponse{Scripts: list}, err
}

func (v scriptService) LoadScript(ctx context.Context, req *pb.LoadScriptRequest) (*pb.LoadScriptResponse, error) {
	effect, err := changeScript(ctx, req, v.s.cfg.Scripts.Load, "scripts_loaded")
	return &pb.LoadScriptResponse{Effect: effect}, err
}

func (v scriptService) ReloadScript(ctx context.Context, req *pb.ReloadScriptRequest) (*pb.ReloadScriptResponse, error) {
	effect, err := changeScript(ctx, req, v.s.cfg.Scripts.Reload, "scripts_reloaded")
	return &pb.ReloadScriptResponse{Effect: effect}, err
}

func (v scriptService) UnloadScript(ctx context.Context, req *pb.UnloadScriptRequest) (*pb.UnloadScriptResponse, error) {
	effect, err := changeScript(ctx, req, v.s.cfg.Scripts.Unload, "scripts_unloaded")
	return &pb.UnloadScriptResponse{Effect: effect}, err
}

// scriptRequest is a request about one script.
type scriptRequest interface {
	GetPath() string
	GetDryRun() bool
}

func changeScript(ctx context.Context, req scriptRequest, change func(context.Context, string, bool) error, countKey string) (*pb.Effect, error) {
	if req.GetPath() == "" {
		return nil, missing("path", "the script path is missing")
	}
	return newEffect(req, counts{countKey: 1}), change(ctx, req.GetPath(), req.GetDryRun())
}
