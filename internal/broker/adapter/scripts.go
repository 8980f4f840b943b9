//go:build !mqadmin_minimal

package adapter

import (
	"context"
	"errors"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/plugin/lua"
)

// Scripts implements admin.Scripts.
type Scripts struct {
	// Find returns the plugin that runs them, nil while it is off.
	Find func() *lua.Engine
}

// engine returns the plugin if it is on.
func (a Scripts) engine() (*lua.Engine, error) {
	if e := a.Find(); e != nil {
		return e, nil
	}
	return nil, apierror.New(pb.ErrorReason_ERROR_REASON_PLUGIN_OFF, lua.Name+" is turned off", "plugin", lua.Name)
}

// List implements admin.Scripts.
func (a Scripts) List(context.Context) ([]*pb.Script, error) {
	e, err := a.engine()
	if err != nil {
		return nil, err
	}
	var out []*pb.Script
	for _, s := range e.Scripts() {
		script := &pb.Script{Path: s.Path}
		for _, h := range s.Hooks {
			script.Hooks = append(script.Hooks, &pb.ScriptHook{Hook: h.Name, Mean: durationpb.New(h.Mean)})
		}
		out = append(out, script)
	}
	return out, nil
}

// Load implements admin.Scripts.
func (a Scripts) Load(_ context.Context, path string, dryRun bool) error {
	return a.change(path, "Can't load script!", lua.ErrLoaded, choose(dryRun, (*lua.Engine).CheckLoad, (*lua.Engine).Load))
}

// Reload implements admin.Scripts.
func (a Scripts) Reload(_ context.Context, path string, dryRun bool) error {
	return a.change(path, "Can't reload script!", nil, choose(dryRun, (*lua.Engine).CheckReload, (*lua.Engine).Reload))
}

// Unload implements admin.Scripts.
func (a Scripts) Unload(_ context.Context, path string, dryRun bool) error {
	return a.change(path, "Can't unload script!", lua.ErrNotLoaded, choose(dryRun, (*lua.Engine).CheckUnload, (*lua.Engine).Unload))
}

// change gives errors their reasons. The texts begin with VerneMQ's words, which programs
// look for. reached is the error which means that the goal is already reached.
func (a Scripts) change(path, failed string, reached error, do func(*lua.Engine, string) error) error {
	e, err := a.engine()
	if err != nil {
		return err
	}
	err = do(e, path)
	if err == nil {
		return nil
	}
	reason := pb.ErrorReason_ERROR_REASON_SCRIPT_FAILED
	switch {
	case errors.Is(err, lua.ErrLoaded):
		reason = pb.ErrorReason_ERROR_REASON_SCRIPT_LOADED
	case errors.Is(err, lua.ErrNotLoaded):
		reason = pb.ErrorReason_ERROR_REASON_SCRIPT_UNKNOWN
	}
	failure := apierror.New(reason, failed+" "+err.Error(), "path", path)
	if errors.Is(err, reached) {
		return failure.MarkGoalReached()
	}
	return failure
}
