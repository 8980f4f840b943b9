//go:build !mqadmin_minimal

package broker

import (
	"context"
	"errors"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin"
	"github.com/mqadmin/mqadmin/internal/plugin/diversity"
	"github.com/mqadmin/mqadmin/internal/plugin/lua"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/plugin/sink/kafka"
	"github.com/mqadmin/mqadmin/internal/plugin/sink/postgres"
)

// This file connects the plugins and sinks that need large libraries. minimal.go replaces it and console.go.

var openPostgres, openKafka sink.Opener = postgres.New, kafka.New

func newScriptKind(d pluginDeps) plugin.Kind {
	return diversity.Kind(scriptSessions{cluster: d.cluster, sessions: d.sessions})
}

// luaScripts implements admin.Scripts.
type luaScripts struct{ plugins *pluginHost }

func newScripts(plugins *pluginHost) admin.Scripts { return luaScripts{plugins} }

// engine returns the plugin if it is on.
func (a luaScripts) engine() (*lua.Engine, error) {
	if e := findRunning[*lua.Engine](a.plugins); e != nil {
		return e, nil
	}
	return nil, apierror.New(pb.ErrorReason_ERROR_REASON_PLUGIN_OFF, lua.Name+" is turned off", "plugin", lua.Name)
}

// List implements admin.Scripts.
func (a luaScripts) List() ([]*pb.Script, error) {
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
func (a luaScripts) Load(path string, dryRun bool) error {
	return a.change(path, "Can't load script!", lua.ErrLoaded, dryRun, (*lua.Engine).CheckLoad, (*lua.Engine).Load)
}

// Reload implements admin.Scripts.
func (a luaScripts) Reload(path string, dryRun bool) error {
	return a.change(path, "Can't reload script!", nil, dryRun, (*lua.Engine).CheckReload, (*lua.Engine).Reload)
}

// Unload implements admin.Scripts.
func (a luaScripts) Unload(path string, dryRun bool) error {
	return a.change(path, "Can't unload script!", lua.ErrNotLoaded, dryRun, (*lua.Engine).CheckUnload, (*lua.Engine).Unload)
}

// change gives errors their reasons. The texts begin with VerneMQ's words, which programs
// look for. reached is the error which means that the goal is already reached.
func (a luaScripts) change(path, failed string, reached error, dryRun bool, check, do func(*lua.Engine, string) error) error {
	e, err := a.engine()
	if err != nil {
		return err
	}
	if dryRun {
		do = check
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

// scriptSessions implements lua.Sessions.
type scriptSessions struct {
	sessions *session.Manager
	cluster  *cluster.Cluster
}

// Disconnect implements lua.Sessions.
func (s scriptSessions) Disconnect(ctx context.Context, id message.SessionID, cleanup bool) (bool, error) {
	if s.cluster == nil { // scripts are loaded before there are clients
		return false, nil
	}
	r, err := s.cluster.Disconnect(ctx, &pb.DisconnectSessionRequest{ClientId: id.ClientID, Mountpoint: id.Mountpoint, Cleanup: cleanup})
	return r.GetDisconnected() || r.GetCleaned(), err
}

// Reauthorize implements lua.Sessions.
func (s scriptSessions) Reauthorize(ctx context.Context, id message.SessionID, username string) error {
	if s.sessions == nil {
		return nil
	}
	_, _, err := s.sessions.Reauthorize(ctx, id, username)
	if errors.Is(err, queue.ErrNoSession) {
		return nil
	}
	return err
}
