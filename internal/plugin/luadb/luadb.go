// Package luadb provides VerneMQ's database modules to Lua scripts: mysql, mysql2, postgres, cockroachdb, mongodb, redis
// and memcached. The modules are gopher-lua loaders, so they do not depend on the plugin that runs the scripts. All
// scripts share the connection pools; the first ensure_pool call with a new name opens one.
package luadb

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// Options are the settings and collaborators of the modules.
type Options struct {
	Logger *slog.Logger
	// Settings returns the configured settings of a kind of database. They are the defaults for the keys of ensure_pool.
	Settings func(kind string) (dbpool.Settings, error)
	// TLS returns the settings for TLS, whether they are in use or not. ensure_pool can turn TLS on and replace them.
	TLS func(kind string) outbound.TLS
	// HashMethod returns the setting password_hash_method.
	HashMethod func(kind string) string
}

// Databases has the pools of all scripts.
type Databases struct {
	o Options

	mu    sync.Mutex // guards pools
	pools map[string]closer
}

type closer interface{ Close() }

// New returns Databases without pools.
func New(o Options) *Databases {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return &Databases{o: o, pools: map[string]closer{}}
}

// Close ends all connections.
func (d *Databases) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range d.pools {
		p.Close()
	}
	d.pools = map[string]closer{}
}

// Modules returns the loaders by the names of their modules.
func (d *Databases) Modules() map[string]lua.LGFunction {
	out := map[string]lua.LGFunction{}
	for name, functions := range map[string]map[string]lua.LGFunction{
		"postgres": d.sql("postgres", dbpool.OpenPostgres), "cockroachdb": d.sql("cockroachdb", dbpool.OpenPostgres),
		"mysql": d.sql("mysql", dbpool.OpenMySQL), "mysql2": d.sql("mysql2", dbpool.OpenMySQL),
		"mongodb": d.mongodb(), "redis": d.redis(), "memcached": d.memcached(),
	} {
		out[name] = func(l *lua.LState) int {
			l.Push(l.SetFuncs(l.NewTable(), functions))
			return 1
		}
	}
	return out
}

// ensure is ensure_pool{…}: it opens the pool if there is none of that name. It does not
// connect, so only the first query shows whether the server is reachable.
func (d *Databases) ensure(kind string, open func(dbpool.Settings) (closer, error)) lua.LGFunction {
	return func(l *lua.LState) int {
		t := l.OptTable(1, l.NewTable())
		name := poolName(kind, t.RawGetString("pool_id"))
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.pools[name] == nil {
			s, err := d.settings(kind, t)
			if err == nil {
				d.pools[name], err = open(s)
			}
			if err != nil {
				delete(d.pools, name)
				l.RaiseError("%s.ensure_pool: %s", kind, err.Error())
			}
		}
		l.Push(lua.LTrue)
		return 1
	}
}

// poolName keeps pools of different kinds apart that have the same name.
func poolName(kind string, id lua.LValue) string {
	if id == lua.LNil {
		id = lua.LString("pool_" + kind)
	}
	return kind + " " + id.String()
}

// pool returns the one that a script names, and raises if there is none.
func pool[T closer](d *Databases, l *lua.LState, kind string) T {
	d.mu.Lock()
	defer d.mu.Unlock()
	p, ok := d.pools[poolName(kind, l.CheckAny(1))].(T)
	if !ok {
		l.RaiseError("%s: there is no pool %q: call ensure_pool at the top of the script", kind, l.Get(1).String())
	}
	return p
}

// fail raises an error that ends the call unless the script catches it.
func fail(l *lua.LState, kind string, err error) { l.RaiseError("%s", fmt.Sprintf("%s %v", kind, err)) }

// contextOf is that of the call, which ends when its time is over.
func contextOf(l *lua.LState) context.Context {
	if ctx := l.Context(); ctx != nil {
		return ctx
	}
	return context.Background() // while a script is loaded
}

// poolOptions reads the table of ensure_pool. Its methods leave their target unchanged if the key is missing.
type poolOptions struct {
	table *lua.LTable
	errs  []error
}

func (o *poolOptions) readText(key string, to *string) {
	if v := o.table.RawGetString(key); v != lua.LNil {
		*to = value.Text(v)
	}
}

func (o *poolOptions) readNumber(key string, to *int) {
	v := o.table.RawGetString(key)
	if n, ok := value.ToNumber(v); ok {
		*to = int(n.Float)
	} else if v != lua.LNil {
		o.errs = append(o.errs, fmt.Errorf("%s must be a number", key))
	}
}

func (o *poolOptions) readFlag(key string, to *bool) {
	switch value.Text(o.table.RawGetString(key)) {
	case "true":
		*to = true
	case "false":
		*to = false
	case "nil":
	default:
		o.errs = append(o.errs, fmt.Errorf("%s must be true or false", key))
	}
}

// readChoice sets to by whether the key has that value.
func (o *poolOptions) readChoice(key string, choice lua.LValue, to *bool) {
	if v := o.table.RawGetString(key); v != lua.LNil {
		*to = v == choice
	}
}

// settings returns those of the configuration, with the keys of the table in their place.
func (d *Databases) settings(kind string, t *lua.LTable) (dbpool.Settings, error) {
	s, err := d.o.Settings(kind)
	o := &poolOptions{table: t, errs: []error{err}}
	o.readText("host", &s.Host)
	o.readNumber("port", &s.Port)
	o.readText("user", &s.User)
	o.readText("login", &s.User)
	o.readText("password", (*string)(&s.Password))
	o.readText("database", &s.Database)
	o.readNumber("size", &s.PoolSize)
	o.readText("auth_source", &s.Mongo.AuthSource)
	o.readText("srv", &s.Mongo.SRV)
	o.readChoice("w_mode", lua.LString("unsafe"), &s.Mongo.Unsafe)
	encrypted := s.TLS != nil
	o.readFlag("ssl", &encrypted)
	o.readChoice("ssl", lua.LFalse, &s.Mongo.PlainSRV)
	if s.TLS = nil; encrypted {
		s.TLS = d.readTLS(kind, o)
	}
	log := d.o.Logger.With("plugin", "vmq_diversity", "database", kind, "address", s.Address())
	if encoding := lua.LVAsString(t.RawGetString("encoding")); encoding != "" && !strings.HasPrefix(encoding, "utf8") {
		log.Warn("ensure_pool: encoding has no effect; text is always sent and returned as UTF-8", "encoding", encoding)
	}
	s.OnChange = func(err error) {
		if err != nil {
			log.Error("a database used by Lua scripts is unreachable", "error", err)
			return
		}
		log.Info("a database used by Lua scripts is available again")
	}
	return s, errors.Join(o.errs...)
}

func (d *Databases) readTLS(kind string, o *poolOptions) *tls.Config {
	c := d.o.TLS(kind)
	var cert, key string
	o.readText("certfile", &cert)
	o.readText("keyfile", &key)
	c.CertFile, c.KeyFile = cmp.Or(cert, c.CertFile, key), cmp.Or(key, cert, c.KeyFile) // one file may have both
	o.readText("cacertfile", &c.CAFile)
	o.readText("sni", &c.ServerName)
	o.readNumber("depth", &c.MaxIntermediates)
	o.readFlag("use_system_cas", &c.SystemCAs)
	o.readChoice("verify", lua.LString("verify_none"), &c.Insecure)
	if c.CAFile == "" && !c.SystemCAs && !c.Insecure {
		o.errs = append(o.errs, errors.New("no CA is trusted: set cacertfile, or set use_system_cas to true"))
	}
	config, err := c.Config()
	o.errs = append(o.errs, err)
	return config
}
