//go:build !mqadmin_minimal

package broker

import (
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/broker/adapter"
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

func adaptScripts(plugins *pluginHost) admin.Scripts {
	return adapter.Scripts{Find: func() *lua.Engine { return findRunning[*lua.Engine](plugins) }}
}
