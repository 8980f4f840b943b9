package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// Live holds the settings in force: those of the file, and over them those that were set at
// run time.
type Live struct {
	cfg atomic.Pointer[Config]
	// Check may refuse a change; nil refuses none. It is set before use.
	Check func(before, after *Config) error

	mu        sync.Mutex // serializes changes; guards the fields below
	file      *Config    // without values that were set at run time
	followers []func(before, after *Config)
	// shared are the latest settings of the cluster.
	shared map[string]string
}

// NewLive returns the settings of a file.
func NewLive(c *Config) *Live {
	l := &Live{file: c}
	l.cfg.Store(c)
	return l
}

// Config returns the settings in force.
func (l *Live) Config() *Config { return l.cfg.Load() }

// WithConfig calls fn with the settings in force. No change happens until fn returns, so it may do the work of a follower.
func (l *Live) WithConfig(fn func(*Config)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fn(l.cfg.Load())
}

// Follow calls fn after each change, from the goroutine that made it, one
// change at a time.
func (l *Live) Follow(fn func(before, after *Config)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.followers = append(l.followers, fn)
}

// Set takes all of the values or none. With try nothing changes. It returns the
// settings before and after.
func (l *Live) Set(values []Override, try bool) (before, after *Config, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before = l.cfg.Load()
	after, err = withOverrides(before, values)
	if err == nil && l.Check != nil {
		err = l.Check(before, after)
	}
	if err == nil && !try {
		l.apply(after)
	}
	return before, after, err
}

func withOverrides(c *Config, values []Override) (*Config, error) {
	for _, o := range values {
		var err error
		if c, err = c.With(o.Key, o.Value, o.Everywhere); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Reset removes the values that drop selects. Without the value of this member that of the cluster
// applies, if there is one. With try nothing changes.
func (l *Live) Reset(drop func(Override) bool, try bool) (before, after *Config, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before = l.cfg.Load()
	var values []Override
	for _, o := range before.Overrides() {
		shared, has := l.shared[o.Key]
		cluster := Override{Key: o.Key, Value: shared, Everywhere: true}
		switch {
		case !drop(o):
			values = append(values, o)
		case has && !o.Everywhere && !drop(cluster):
			values = append(values, cluster)
		}
	}
	after, err = withOverrides(l.file, values)
	if err == nil && !try {
		l.apply(after)
	}
	return before, after, err
}

// Share applies the cluster's settings, as far as they differ from those of the last call, so newer
// values of this node stay. It returns the errors of the settings that it did not apply, such as
// those that only a newer version knows.
func (l *Live) Share(all map[string]string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.cfg.Load()
	after, errs := before, []error(nil)
	if gone := func(o Override) bool {
		_, had := l.shared[o.Key]
		_, has := all[o.Key]
		return o.Everywhere && had && !has
	}; slices.ContainsFunc(before.Overrides(), gone) {
		c, err := withOverrides(l.file, slices.DeleteFunc(before.Overrides(), gone))
		if err != nil {
			return err
		}
		after = c
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if old, had := l.shared[key]; had && old == all[key] {
			continue
		}
		c, err := after.With(key, convertStored(key, all[key]), true)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		after = c
	}
	l.shared = all
	if after != before {
		l.apply(after)
	}
	return errors.Join(errs...)
}

// Reread applies a file that was read again, and returns the changed settings that need a restart.
// Values set at run time stay.
func (l *Live) Reread(next *Config) (restart []string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	file, restart := l.file.Reread(next)
	after, err := withOverrides(file, l.cfg.Load().Overrides())
	if err != nil {
		return nil, err
	}
	l.file = file
	l.apply(after)
	return restart, nil
}

// apply requires that the caller has locked mu.
func (l *Live) apply(c *Config) {
	before := l.cfg.Swap(c)
	for _, fn := range l.followers {
		fn(before, c)
	}
}

// convertStored returns a value with the meaning that it had when the cluster stored it, in a spelling that is still accepted.
func convertStored(key, value string) string {
	switch s, ok := lookup(canonicalKey(key)); {
	case !ok:
	case (&entry{set: s, value: value}).checkUnit() != nil:
		return value + "s"
	case s.Form == fixedPatterns && slices.ContainsFunc(textfile.SplitList(value), isMistakenFilter):
		return strings.Join(slices.DeleteFunc(textfile.SplitList(value), isMistakenFilter), ", ")
	}
	return value
}

// CookieKey is the setting with the secret that all nodes share. A reload does not apply it, because all nodes must change it together.
const CookieKey = "distributed_cookie"

// CookieSource tells an operator where the cookie is set.
func (c *Config) CookieSource() string {
	switch e := c.entries[CookieKey]; {
	case e == nil:
		return "not set"
	case e.readFrom != "":
		return e.readFrom
	default:
		return e.at.String()
	}
}

// AdoptCookie records that the node now uses the cookie of next, a file that was read again.
func (l *Live) AdoptCookie(next *Config) {
	adopt := func(c *Config) *Config {
		c = c.clone()
		delete(c.entries, CookieKey)
		if e := next.entries[CookieKey]; e != nil {
			c.entries[CookieKey] = e
		}
		return c
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file = adopt(l.file)
	l.apply(adopt(l.cfg.Load()))
}

// Why a value is not taken at run time; each comes wrapped in text that names
// the setting.
var (
	// ErrUnknown: no such setting.
	ErrUnknown = errors.New("unknown setting")
	// ErrRestart: a change of the setting needs a restart.
	ErrRestart = errors.New("takes effect only after a restart")
	// ErrValue: the setting has no such value.
	ErrValue = errors.New("bad value")
)

// runtimeError is one sentence for the operator and one of the errors above
// for the program.
type runtimeError struct {
	text string
	kind error
}

func (e *runtimeError) Error() string { return e.text }

func (e *runtimeError) Unwrap() []error { return []error{e.kind, ErrConfig} }

// With returns a copy in which key, which must be settable at run time, has
// another value, checked as a line of the file is. everywhere says that every
// member gets it.
func (c *Config) With(key, value string, everywhere bool) (*Config, error) {
	key = canonicalKey(key)
	s, ok := lookup(key)
	switch {
	case !ok:
		return nil, newUnknownError(key)
	case !s.Runtime:
		return nil, &runtimeError{key + " takes effect only after a restart", ErrRestart}
	case (s.Secret || strings.Contains(value, "://")) && redact.IsMasked(value):
		return nil, &runtimeError{key + " " + redact.MaskedRule, ErrValue}
	}
	at := Origin{Kind: FromRuntime, Everywhere: everywhere}
	d := c.clone()
	d.entries[key] = &entry{key: key, set: s, value: value, at: at, valueAt: at, expanded: true}
	b := builder{opts: &Options{}, report: &report{}, c: d}
	b.opts.defaults()
	b.parse(d.entries[key])
	b.applyStatus(d.entries[key])
	if err := b.report.err(); err != nil {
		var lines []string
		for _, e := range b.report.errs {
			lines = append(lines, e.Msg)
		}
		return nil, &runtimeError{strings.Join(lines, "; "), ErrValue}
	}
	return d, nil
}

func newUnknownError(key string) error {
	return &runtimeError{fmt.Sprintf("unknown setting %q%s", redact.Key(key), didYouMean(key)), ErrUnknown}
}

func (c *Config) clone() *Config {
	d := *c
	d.entries = maps.Clone(c.entries)
	return &d
}

// Overrides returns the settings that were set at run time, as With takes
// them.
func (c *Config) Overrides() []Override {
	var out []Override
	for _, key := range sorted(maps.Keys(c.entries)) {
		if e := c.entries[key]; e.at.Kind == FromRuntime {
			out = append(out, Override{Key: key, Value: e.value, Everywhere: e.at.Everywhere})
		}
	}
	return out
}

// Override is one value that was set at run time.
type Override struct {
	Key, Value string
	Everywhere bool
}

// Reread returns the settings of now with those of next that need no restart, and the keys of the
// other changed ones. next is a file that was read again, without the values set at run time.
func (c *Config) Reread(next *Config) (merged *Config, restart []string) {
	merged = c.clone()
	keys := maps.Clone(c.entries)
	maps.Copy(keys, next.entries)
	for _, key := range sorted(maps.Keys(keys)) {
		s := keys[key].set
		e := next.entries[key]
		switch {
		case !s.Runtime:
			if c.String(key) != next.String(key) {
				restart = append(restart, key)
			}
		case e == nil:
			delete(merged.entries, key)
		default:
			merged.entries[key] = e
		}
	}
	return merged, restart
}

// CanonicalKey returns the key that key, perhaps an alias, stands for, or says
// which ones were perhaps meant.
func CanonicalKey(key string) (string, error) {
	k := canonicalKey(key)
	if _, ok := lookup(k); !ok || strings.Contains(k, "$") {
		return "", newUnknownError(key)
	}
	return k, nil
}

// App returns the plugin that a setting belongs to, in VerneMQ's words, and
// vmq_server for those of the broker itself.
func App(key string) string {
	for _, app := range Apps()[1:] {
		if strings.HasPrefix(key, app+".") {
			return app
		}
	}
	return Apps()[0]
}

// Apps are the values of App.
func Apps() []string {
	return []string{"vmq_server", "vmq_acl", "vmq_passwd", "vmq_webhooks", "vmq_bridge", "vmq_diversity", "vmq_http_pub"}
}
