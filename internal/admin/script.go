package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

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
