package config

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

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
