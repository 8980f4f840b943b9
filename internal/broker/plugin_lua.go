package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/clienttls"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/lua"
	"github.com/mqadmin/mqadmin/internal/plugin/luadb"
)

// scriptPlugin is vmq_diversity: Lua scripts, and behind them the logins.
type scriptPlugin struct {
	*loginPlugin
	engine    *lua.Engine
	databases *luadb.Databases
}

func scriptsKind() pluginKind {
	behind := loginsKind()
	return pluginKind{
		name: lua.Name, hooks: (*lua.Engine)(nil),
		open: func(b *Broker, c *config.Config) (plugin, error) {
			l, err := behind.open(b, c)
			if err != nil {
				return nil, err
			}
			databases := scriptDatabases(b)
			p := &scriptPlugin{loginPlugin: l.(*loginPlugin), databases: databases, engine: lua.New(scriptConfig(c), lua.Options{
				Logger: b.log.With("part", "plugin"), Metrics: b.metrics, Rights: b.rights, Sessions: scriptSessions{b},
				Changed: func() { b.hooks.Refresh(lua.Name) }, Modules: databases.Modules(),
			})}
			p.setBehind(c)
			p.load(scriptPaths(c))
			if err := checkLoginModules(c); err != nil {
				b.log.Warn("a Lua module is not used", "plugin", lua.Name, "reason", err)
			}
			return p, nil
		},
		check: func(c *config.Config) error {
			return errors.Join(behind.check(c), checkLoginModules(c), checkScripts(c))
		},
	}
}

// scriptDatabases returns the modules with which scripts query databases. Arguments missing in
// ensure_pool have the values of the settings.
func scriptDatabases(b *Broker) *luadb.Databases {
	return luadb.New(luadb.Options{
		Logger:   b.log.With("part", "plugin"),
		Settings: func(kind string) (dbpool.Settings, error) { return databaseSettings(b.live.Config(), kind) },
		TLS: func(kind string) clienttls.Options {
			if kind == "mysql" || kind == "redis" || kind == "memcached" { // they have no settings for TLS
				return clienttls.Options{SystemCAs: true}
			}
			return databaseTLSOptions(b.live.Config(), "vmq_diversity."+kind+".")
		},
		HashMethod: func(kind string) string {
			return b.live.Config().String("vmq_diversity." + kind + ".password_hash_method")
		},
	})
}

// setBehind has the logins asked if there is a database with users.
func (p *scriptPlugin) setBehind(c *config.Config) {
	var hooks any
	if s, err := loginSettings(c); err == nil && len(s.Databases) > 0 {
		hooks = p.Logins
	}
	p.engine.SetBehind(hooks)
}

func (p *scriptPlugin) load(paths []string) {
	for _, path := range paths {
		switch err := p.engine.Require(path); {
		case err == nil:
			p.broker.log.Info("a script is loaded; unlike in VerneMQ, an error or a timeout in it refuses the operation (see docs/reference/compat.md)",
				"plugin", lua.Name, "script", path)
		case !errors.Is(err, lua.ErrLoaded):
			p.broker.log.Error("a script is not loaded, so clients that reach it are refused: fix it and run mqadmin script reload path="+path,
				"plugin", lua.Name, "error", err)
		}
	}
}

// scriptConfig reads the settings.
func scriptConfig(c *config.Config) lua.Config {
	return lua.Config{
		Folder: c.String("vmq_diversity.script_dir"), States: c.Int("vmq_diversity.nr_lua_states"), KeepState: c.Flag("vmq_diversity.keep_state"),
		Timeout: c.Duration("vmq_diversity.call_timeout"), Waiting: c.Int("vmq_diversity.max_waiting_calls"),
		Memory: c.Bytes("vmq_diversity.max_state_memory"), BcryptCost: c.Int("vmq_bcrypt.default_log_rounds"),
	}
}

// scriptPaths are the scripts of the settings in the order in which they are asked.
func scriptPaths(c *config.Config) []string {
	folder := c.String("vmq_diversity.script_dir")
	out, err := lua.FolderScripts(folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		out = []string{folder} // it may have scripts, so it fails to load in their place
	}
	for _, name := range c.Names("vmq_diversity") {
		key := "vmq_diversity." + name + ".file"
		if s, ok := config.Lookup(key); ok && s.Key == "vmq_diversity.$script.file" && c.IsSet(key) {
			out = append(out, c.String(key))
		}
	}
	for _, database := range loginKinds() {
		if c.Flag("vmq_diversity.auth_" + database + ".enabled") {
			if path := loginScript(c, database); path != "" {
				out = append(out, path)
			}
		}
	}
	unique := out[:0]
	for _, path := range out {
		if !slices.Contains(unique, path) {
			unique = append(unique, path)
		}
	}
	return unique
}

// loginScript returns the script that checks the users of a database, "" if the broker does that itself. People edit
// VerneMQ's login scripts in place, so such a file is used wherever VerneMQ would have it.
func loginScript(c *config.Config, database string) string {
	key, file := "vmq_diversity.auth_"+database+".script", filepath.Join("auth", database+".lua")
	path := c.String(key)
	if inFolder := filepath.Join(c.String("vmq_diversity.script_dir"), file); !c.IsSet(key) && mayExist(inFolder) {
		return inFolder
	}
	if !mayExist(path) && strings.HasSuffix(string(filepath.Separator)+filepath.Clean(path), string(filepath.Separator)+file) {
		return ""
	}
	return path
}

// mayExist is also true for a file that cannot be examined, so that a script is never skipped for lack of permission.
func mayExist(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// checkLoginModules returns an error for each module of VerneMQ's login scripts that has no effect on a login, because
// the broker checks the users of that database itself.
func checkLoginModules(c *config.Config) error {
	var errs []error
	folder := filepath.Join(c.String("vmq_diversity.script_dir"), "auth")
	for _, database := range loginKinds() {
		if !c.Flag("vmq_diversity.auth_"+database+".enabled") || loginScript(c, database) != "" {
			continue
		}
		modules := []string{"auth_commons.lua"}
		if database == "postgres" || database == "cockroachdb" {
			modules = append(modules, "postgres_cockroach_commons.lua")
		}
		for _, name := range modules {
			if path := filepath.Join(folder, name); mayExist(path) {
				errs = append(errs, fmt.Errorf("%s has no effect on the built-in login for %s: copy VerneMQ's %s.lua to %s to use it", path, database, database, folder))
			}
		}
	}
	return errors.Join(errs...)
}

// checkScripts returns the errors of scripts that cannot be read or have a syntax error. The broker starts with them,
// but refuses the clients that reach them.
func checkScripts(c *config.Config) error {
	var errs []error
	for _, path := range scriptPaths(c) {
		if err := lua.Check(path); err != nil {
			errs = append(errs, configError{fmt.Errorf("a Lua script cannot be loaded, so clients would be refused: %w", err)})
		}
	}
	return errors.Join(errs...)
}

// Hooks implements plugin.
func (p *scriptPlugin) Hooks() any { return p.engine }

// Run implements plugin.
func (p *scriptPlugin) Run(ctx context.Context) {
	p.loginPlugin.Run(ctx)
	p.engine.Close()
	p.databases.Close()
}

// Configure implements plugin. Scripts that the settings name come and go with them.
func (p *scriptPlugin) Configure(before, after *config.Config) {
	p.loginPlugin.Configure(before, after)
	p.engine.Configure(scriptConfig(after))
	was, is := scriptPaths(before), scriptPaths(after)
	for _, path := range was {
		if !slices.Contains(is, path) {
			_ = p.engine.Unload(path) // it may not be there
		}
	}
	p.load(slices.DeleteFunc(is, func(path string) bool { return slices.Contains(was, path) }))
	p.setBehind(after)
}

// scriptSessions implements lua.Sessions.
type scriptSessions struct{ b *Broker }

// Disconnect implements lua.Sessions.
func (s scriptSessions) Disconnect(ctx context.Context, id message.SessionID, cleanup bool) (bool, error) {
	if s.b.cluster == nil { // scripts are loaded before there are clients
		return false, nil
	}
	r, err := s.b.cluster.Disconnect(ctx, &pb.DisconnectSessionRequest{ClientId: id.ClientID, Mountpoint: id.Mountpoint, Cleanup: cleanup})
	return r.GetDisconnected() || r.GetCleaned(), err
}

// Reauthorize implements lua.Sessions.
func (s scriptSessions) Reauthorize(ctx context.Context, id message.SessionID, username string) error {
	if s.b.sessions == nil {
		return nil
	}
	_, _, err := s.b.sessions.Reauthorize(ctx, id, username)
	if errors.Is(err, queue.ErrNoSession) {
		return nil
	}
	return err
}
