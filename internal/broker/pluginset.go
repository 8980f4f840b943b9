package broker

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/plugin"
)

// pluginSet holds the enabled plugins. Each runs in a goroutine, which ends when the plugin is disabled or the broker stops.
type pluginSet struct {
	mu   sync.Mutex // guards the fields below
	list []runningPlugin
	run  func(plugin.Instance) (stop func()) // nil until start
}

// runningPlugin is an enabled plugin.
type runningPlugin struct {
	plugin.Instance
	name string
	stop func() // ends its goroutine; nil before it runs
}

// all returns the plugins in the order in which they were enabled.
func (s *pluginSet) all() []plugin.Instance {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]plugin.Instance, len(s.list))
	for i, p := range s.list {
		out[i] = p.Instance
	}
	return out
}

func (s *pluginSet) add(name string, p plugin.Instance) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := runningPlugin{Instance: p, name: name}
	if s.run != nil {
		r.stop = s.run(p)
	}
	s.list = append(s.list, r)
}

func (s *pluginSet) has(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.list, func(p runningPlugin) bool { return p.name == name })
}

// remove stops a plugin and reports whether it was enabled.
func (s *pluginSet) remove(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.list)
	s.list = slices.DeleteFunc(slices.Clone(s.list), func(p runningPlugin) bool {
		if p.name == name && p.stop != nil {
			p.stop()
		}
		return p.name == name
	})
	return len(s.list) < before
}

// start runs all plugins, including those that are added later, until ctx ends.
func (s *pluginSet) start(ctx context.Context, group *errgroup.Group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.run = func(p plugin.Instance) func() {
		ctx, stop := context.WithCancel(ctx)
		group.Go(func() error { p.Run(ctx); return nil })
		return stop
	}
	for i, p := range s.list {
		s.list[i].stop = s.run(p.Instance)
	}
}
