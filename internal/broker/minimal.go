//go:build mqadmin_minimal

package broker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/web"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// This file replaces optional.go and console.go with a plugin, sinks and a console whose errors name the build tag.

const (
	leftOut     = "is not part of this program, because it was built with the tag mqadmin_minimal"
	scriptsName = "vmq_diversity"
)

var openPostgres, openKafka sink.Opener = refuseSink, refuseSink

func refuseSink(_ string, definition groupinfo.Sink) (sink.Target, error) {
	return nil, &groupinfo.FieldError{Field: "type", Rule: definition.Type + " " + leftOut}
}

func newScriptKind(pluginDeps) plugin.Kind {
	refuse := func(*config.Config) error { return errors.New("it " + leftOut) }
	return plugin.Kind{
		Name: scriptsName, CheckSettings: refuse, CheckFiles: refuse, NeedsValidFiles: true,
		Open: func(_ plugin.Env, c *config.Config) (plugin.Instance, error) { return nil, refuse(c) },
	}
}

// missingScripts implements admin.Scripts.
type missingScripts struct{ err error }

func newScripts(*pluginHost) admin.Scripts {
	return missingScripts{apierror.New(pb.ErrorReason_ERROR_REASON_PLUGIN_OFF, scriptsName+" "+leftOut, "plugin", scriptsName)}
}

func (m missingScripts) List() ([]*pb.Script, error) { return nil, m.err }
func (m missingScripts) Load(string, bool) error     { return m.err }
func (m missingScripts) Reload(string, bool) error   { return m.err }
func (m missingScripts) Unload(string, bool) error   { return m.err }

type webConsole struct{}

var errNoConsole = errors.New("the console " + leftOut)

func newWebConsole(consoleDeps) webConsole { return webConsole{} }

func (webConsole) newPages(modules []web.Module) (http.Handler, error) {
	if slices.ContainsFunc(modules, isConsoleModule) {
		return nil, fmt.Errorf("%w; remove it from http_modules", errNoConsole)
	}
	return nil, nil //nolint:nilnil // see web.Config.Console
}

func (webConsole) createLink(admin.Identity, bool) (string, time.Time, error) {
	return "", time.Time{}, errNoConsole
}

func (webConsole) registerGRPC(grpc.ServiceRegistrar) {}

func (webConsole) run(context.Context) {}
