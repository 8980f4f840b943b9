// Package config defines, parses and validates the settings of the broker. The parser, the commands chkconfig,
// config effective and config describe, shell completion and docs/reference/configuration.md all use one table of
// settings, so they cannot disagree.
package config

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/redact"
)

// Config is one checked set of settings. It is immutable.
type Config struct {
	entries map[string]*entry
	dirs    map[string]string // placeholder → directory
	// home is the directory of the VerneMQ installation that relative paths may refer to; "" without one.
	home      string
	hasFile   bool
	local     bool
	listeners []Listener
	warnings  []Warning
}

// entry is one setting that has a value of its own.
type entry struct {
	key      string // canonical and concrete
	set      *Setting
	value    string // text, after substitution
	parsed   any
	at       Origin
	valueAt  Origin
	expanded bool
	bad      bool   // already reported
	idle     bool   // an option of a listener that is not there
	secret   bool   // holds the value of a secret, or of a file
	readFrom string // the file of $(<file), if the value has one
}

// Default returns the configuration without a file: directories under ./data, MQTT on
// 127.0.0.1:1883, cluster port on 127.0.0.1:44053, HTTP on 127.0.0.1:8888. While every MQTT
// listener is on loopback, anonymous clients may do everything (LocalOnly), so that a first trial
// needs no further settings.
func Default(o Options) (*Config, error) {
	o.defaults()
	b := builder{opts: &o, report: &report{}}
	return b.build(nil, "")
}

// Load reads the file at path with its includes. All errors of a file are returned together, as
// Errors.
func Load(path string, o Options) (*Config, error) {
	o.defaults()
	text, err := (&reader{opts: &o}).read(path)
	if err != nil {
		return nil, Errors{{Msg: err.Error()}} // which names the file
	}
	return Parse(path, text, o)
}

// Parse is Load for a text. name is for error messages, and includes are relative to it.
func Parse(name string, text []byte, o Options) (*Config, error) {
	o.defaults()
	b := builder{opts: &o, report: &report{}}
	r := &reader{opts: &o, report: b.report}
	statements := r.file(name, text)
	return b.build(statements, name)
}

// value returns the value of key: its own, an inherited one, or the default.
func (c *Config) value(key string) (*Setting, any, *entry) {
	key = canonicalKey(key)
	s, ok := lookup(key)
	if !ok {
		panic("config: no setting " + key + " in the table")
	}
	if e := c.entries[key]; e != nil && !(s.Inherits != "" && inherits(e.parsed)) {
		return s, e.parsed, e
	}
	if s.Inherits != "" {
		_, v, e := c.value(bind(s.words, key, s.Inherits))
		return s, v, e
	}
	return s, c.defaultOf(s), nil
}

// inherits reports the schema's -1: as if not set.
func inherits(v any) bool {
	switch v := v.(type) {
	case int:
		return v == -1
	case time.Duration:
		return v == -1
	default:
		return false
	}
}

func (c *Config) defaultOf(s *Setting) any { return c.expandDirectories(s, s.parsedDefault()) }

func (s *Setting) parseDefault() any {
	if s.Default == "" {
		return nil
	}
	v, err := s.parse(s.Default)
	if err != nil {
		panic("config: the default of " + s.Key + " is not " + err.Error())
	}
	return v
}

// expandDirectories replaces placeholders such as <data> with their directories.
func (c *Config) expandDirectories(s *Setting, v any) any {
	path, ok := v.(string)
	if !ok || s.Type != TypeFile && s.Type != TypeDir || !strings.HasPrefix(path, "<") {
		return v
	}
	name, rest, found := strings.Cut(path, ">")
	if dir, known := c.dirs[name+">"]; found && known {
		return filepath.Join(dir, filepath.FromSlash(rest))
	}
	return v
}

// typed returns the value of key as T and panics if the table has another type.
func typed[T any](c *Config, key, want string, allowed ...Type) T {
	s, v, _ := c.value(key)
	for _, t := range allowed {
		if s.Type != t {
			continue
		}
		if v == nil {
			var zero T
			return zero
		}
		return v.(T)
	}
	panic(fmt.Sprintf("config: %s is not %s but %s", key, want, s.typeText()))
}

// Flag returns an on/off setting. Like all getters it panics on a key that is
// not in the table or has another type: that is a programming error.
func (c *Config) Flag(key string) bool { return typed[bool](c, key, "a flag", TypeFlag) }

// Int returns an integer or a percentage; Infinity for "infinity", 0 for
// other words.
func (c *Config) Int(key string) int { return typed[int](c, key, "an integer", TypeInt, TypePercent) }

// Bytes returns a size in bytes; Infinity for "infinity", 0 for other words.
func (c *Config) Bytes(key string) int64 { return typed[int64](c, key, "a size", TypeBytes) }

// Duration returns a time span; Never for "never", "client" and "infinity",
// 0 for "off".
func (c *Config) Duration(key string) time.Duration {
	return typed[time.Duration](c, key, "a duration", TypeDuration, TypePeriod)
}

// Enum returns one word out of the setting's list.
func (c *Config) Enum(key string) string { return typed[string](c, key, "an enumeration", TypeEnum) }

// List returns the elements of a list.
func (c *Config) List(key string) []string { return typed[[]string](c, key, "a list", TypeList) }

// Address returns where to listen; the zero Address if the setting has none.
func (c *Config) Address(key string) Address {
	return typed[Address](c, key, "an address", TypeAddress)
}

// String returns a string or path, and any other setting as its text
// in the file, or its default.
func (c *Config) String(key string) string {
	s, v, e := c.value(key)
	if text, ok := v.(string); ok {
		return text
	}
	if e != nil {
		return e.value
	}
	for s.Default == "" && s.Inherits != "" {
		s, _ = lookup(s.Inherits)
	}
	return s.Default
}

// Secret returns a setting that must not be shown.
func (c *Config) Secret(key string) redact.Secret { return redact.Secret(c.String(key)) }

// Origin says where the value of key comes from.
func (c *Config) Origin(key string) Origin {
	if _, _, e := c.value(key); e != nil {
		return e.at
	}
	return Origin{}
}

// IsSet reports whether the file, the environment, the command line or a
// person at run time gave key.
func (c *Config) IsSet(key string) bool {
	return c.Origin(key).Kind != FromDefault
}

// LocalOnly reports that there is no file and no MQTT listener off loopback,
// so that anonymous clients were allowed by default.
func (c *Config) LocalOnly() bool { return c.local }

// Names returns the free names that the settings give under a prefix such as
// "plugins" or "http_module", sorted.
func (c *Config) Names(prefix string) []string {
	words := splitKey(prefix)
	found := map[string]bool{}
	for key := range c.entries {
		k := splitKey(key)
		if len(k) > len(words) && strings.HasPrefix(key, prefix+".") {
			found[unescape(k[len(words)])] = true
		}
	}
	return sorted(maps.Keys(found))
}

// IsWitness reports whether the node only votes, and serves no clients.
func (c *Config) IsWitness() bool { return c.Enum("cluster.role") == "witness" }

const (
	// Auto is the value of a limit that follows the room on the disks and in memory.
	Auto = "auto"
	// ReservedSpace is the key of the disk space that is kept for short queues.
	ReservedSpace = "message_store.reserved_space"
	// autoQueueLimit applies to QoS 0 messages, whose publishers cannot be refused.
	autoQueueLimit = 1000
)

// IsAuto reports whether a limit follows the available room.
func (c *Config) IsAuto(key string) bool { return c.String(key) == Auto }

// QueueLimit returns a number of messages. For Auto it is the limit for QoS 0.
func (c *Config) QueueLimit(key string) int {
	if c.IsAuto(key) {
		return autoQueueLimit
	}
	return c.Int(key)
}

// OriginKind is the kind of place a value comes from.
type OriginKind uint8

// The kinds of origins, weakest first.
const (
	FromDefault OriginKind = iota
	FromFile
	FromEnvironment
	FromFlag
	// FromRuntime is a value that was set while the broker runs.
	FromRuntime
)

// Origin says where a value comes from.
type Origin struct {
	Kind   OriginKind
	File   string
	Line   int    // 1-based
	Column int    // 1-based, in characters
	Name   string // environment variable
	// Everywhere: set at run time on every member.
	Everywhere bool
}

// String gives "default", "file:line", "environment BROKER_X",
// "command line" or "set at run time".
func (o Origin) String() string {
	if o.Kind == FromFile {
		return fmt.Sprintf("%s:%d", o.File, o.Line)
	}
	return o.place()
}

// place names the origin without the line.
func (o Origin) place() string {
	switch o.Kind {
	case FromFile:
		return o.File
	case FromEnvironment:
		return "environment " + o.Name
	case FromFlag:
		return "command line"
	case FromRuntime:
		if o.Everywhere {
			return "set at run time on every member"
		}
		return "set at run time"
	default:
		return "default"
	}
}
