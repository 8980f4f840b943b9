package luadb

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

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
