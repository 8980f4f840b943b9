package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Scripts are the Lua scripts that the plugin vmq_diversity of this node runs.
type Scripts interface {
	List(ctx context.Context) ([]*pb.Script, error)
	Load(ctx context.Context, path string) error
	Reload(ctx context.Context, path string) error
	Unload(ctx context.Context, path string) error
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
	return &pb.LoadScriptResponse{}, changeScript(ctx, req.GetPath(), v.s.cfg.Scripts.Load)
}

func (v scriptService) ReloadScript(ctx context.Context, req *pb.ReloadScriptRequest) (*pb.ReloadScriptResponse, error) {
	return &pb.ReloadScriptResponse{}, changeScript(ctx, req.GetPath(), v.s.cfg.Scripts.Reload)
}

func (v scriptService) UnloadScript(ctx context.Context, req *pb.UnloadScriptRequest) (*pb.UnloadScriptResponse, error) {
	return &pb.UnloadScriptResponse{}, changeScript(ctx, req.GetPath(), v.s.cfg.Scripts.Unload)
}

func changeScript(ctx context.Context, path string, change func(context.Context, string) error) error {
	if path == "" {
		return missing("path", "the script path is missing")
	}
	return change(ctx, path)
}
