// Package diversity is the plugin vmq_diversity. It reads the settings vmq_diversity.* and combines Lua scripts
// (packages lua and luadb) with the built-in database logins (package logins). The scripts are called first.
package diversity

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/plugin"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/logins"
	"github.com/mqadmin/mqadmin/internal/plugin/lua"
	"github.com/mqadmin/mqadmin/internal/plugin/luadb"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

// Kind describes the plugin. Scripts disconnect and reauthorize clients through sessions.
func Kind(sessions lua.Sessions) plugin.Kind {
	cache := sync.OnceValue(rights.New) // connected clients keep their permissions while the plugin is disabled
	return plugin.Kind{
		Name: lua.Name, Hooks: (*lua.Engine)(nil),
		Open: func(env plugin.Env, c *config.Config) (plugin.Instance, error) {
			return open(env, c, sessions, cache())
		},
		CheckSettings: checkSettings,
		CheckFiles:    func(c *config.Config) error { return errors.Join(checkLoginModules(c), checkScripts(c)) },
	}
}

func checkSettings(c *config.Config) error {
	_, err := loginSettings(c)
	return err
}

// Plugin is the enabled plugin.
type Plugin struct {
	Engine *lua.Engine
	Logins *logins.Logins

	env       plugin.Env
	databases *luadb.Databases
	files     atomic.Pointer[[]string]
}

func open(env plugin.Env, c *config.Config, sessions lua.Sessions, cache *rights.Cache) (plugin.Instance, error) {
	s, err := loginSettings(c)
	if err != nil {
		return nil, err
	}
	l, err := logins.New(logins.Options{Logger: env.Logger.With("part", "auth"), Metrics: env.Metrics, Rights: cache}, s)
	if err != nil {
		return nil, err
	}
	if len(s.Databases) > 0 && c.Flag("allow_anonymous") {
		env.Logger.Warn("allow_anonymous = on: clients are not looked up in the database, so they get no permissions from the database; "+
			"set allow_anonymous to off", "plugin", lua.Name)
	}
	p := &Plugin{Logins: l, env: env, databases: newScriptDatabases(env)}
	p.files.Store(new(loginFiles(c)))
	p.Engine = lua.New(scriptConfig(c), lua.Options{
		Logger: env.Logger.With("part", "plugin"), Metrics: env.Metrics, Rights: cache, Sessions: sessions,
		Changed: env.OnHooksChanged, Modules: p.databases.Modules(),
	})
	p.chainLogins(c)
	p.loadScripts(scriptPaths(c))
	if err := checkLoginModules(c); err != nil {
		env.Logger.Warn("the broker ignores a Lua module", "plugin", lua.Name, "reason", err)
	}
	return p, nil
}

// newScriptDatabases returns the modules with which scripts query databases. The settings provide the defaults for
// the arguments of ensure_pool.
func newScriptDatabases(env plugin.Env) *luadb.Databases {
	return luadb.New(luadb.Options{
		Logger:   env.Logger.With("part", "plugin"),
		Settings: func(kind string) (dbpool.Settings, error) { return databaseSettings(env.Config(), kind) },
		TLS: func(kind string) outbound.TLS {
			if kind == "mysql" || kind == "redis" || kind == "memcached" { // they have no TLS settings
				return outbound.TLS{SystemCAs: true}
			}
			return databaseTLSOptions(env.Config(), "vmq_diversity."+kind+".")
		},
		HashMethod: func(kind string) string {
			return env.Config().String("vmq_diversity." + kind + ".password_hash_method")
		},
	})
}

// chainLogins makes the engine call the built-in logins after the scripts, if a database with users is configured.
func (p *Plugin) chainLogins(c *config.Config) {
	var hooks any
	if s, err := loginSettings(c); err == nil && len(s.Databases) > 0 {
		hooks = p.Logins
	}
	p.Engine.SetBehind(hooks)
}

func (p *Plugin) loadScripts(paths []string) {
	for _, path := range paths {
		switch err := p.Engine.Require(path); {
		case err == nil:
			p.env.Logger.Info("loaded a script; unlike in VerneMQ, an error or a timeout in a script causes the client's request to "+
				"be refused (see docs/reference/compat.md#lua-scripts)",
				"plugin", lua.Name, "script", path)
		case !errors.Is(err, lua.ErrLoaded):
			p.env.Logger.Error("a script failed to load, so clients that need it are refused: fix the script and run mqadmin script reload path="+path,
				"plugin", lua.Name, "error", err)
		}
	}
}

// Hooks implements plugin.Instance.
func (p *Plugin) Hooks() any { return p.Engine }

// Run implements plugin.Instance.
func (p *Plugin) Run(ctx context.Context) {
	<-ctx.Done()
	p.Logins.Close()
	p.Engine.Close()
	p.databases.Close()
}

// Files implements plugin.Instance.
func (p *Plugin) Files() []string { return *p.files.Load() }

// Reload implements plugin.Instance. New database connections use the reloaded certificates.
func (p *Plugin) Reload() error {
	err := p.configureLogins(p.env.Config())
	if err != nil {
		p.env.Logger.Error("cannot load the certificates for a database; the last valid certificates remain in use", "plugin", lua.Name, "error", err)
	}
	return err
}

// Check implements plugin.Instance.
func (p *Plugin) Check(_, after *config.Config) error { return checkSettings(after) }

// Configure implements plugin.Instance. It loads the scripts that were added to the settings and unloads those that
// were removed.
func (p *Plugin) Configure(before, after *config.Config) {
	if err := p.configureLogins(after); err != nil {
		p.env.Logger.Error("the new database settings cannot be used; the previous settings remain in use", "plugin", lua.Name, "error", err)
	} else {
		p.files.Store(new(loginFiles(after)))
	}
	p.Engine.Configure(scriptConfig(after))
	old, current := scriptPaths(before), scriptPaths(after)
	for _, path := range old {
		if !slices.Contains(current, path) {
			_ = p.Engine.Unload(path) // an operator may have unloaded it already
		}
	}
	p.loadScripts(slices.DeleteFunc(current, func(path string) bool { return slices.Contains(old, path) }))
	p.chainLogins(after)
}

func (p *Plugin) configureLogins(c *config.Config) error {
	s, err := loginSettings(c)
	if err != nil {
		return err
	}
	return p.Logins.Configure(s)
}
