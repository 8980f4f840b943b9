package bridge

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// ErrUnknown says that there is no bridge of that name.
var ErrUnknown = errors.New("no such bridge")

// Set has the bridges that this node knows, each in a goroutine of its own.
type Set struct {
	broker  Broker
	log     *slog.Logger
	metrics *metrics.Registry
	losses  *Losses

	mu     sync.Mutex // guards the fields below
	ctx    context.Context
	all    []*running // in the order of the names
	halted map[string]bool
}

// running is a bridge with a goroutine, unless it is stopped.
type running struct {
	*bridge
	stop func() // ends it and waits
}

// NewSet returns a Set without bridges, which start with Run. losses counts the messages that do
// not cross.
func NewSet(b Broker, log *slog.Logger, m *metrics.Registry, losses *Losses) *Set {
	return &Set{broker: b, log: log, metrics: m, losses: losses, halted: map[string]bool{}}
}

// Run keeps the bridges at work until ctx ends.
func (s *Set) Run(ctx context.Context) {
	s.mu.Lock()
	s.ctx = ctx
	for _, r := range s.all {
		s.start(r)
	}
	s.mu.Unlock()
	<-ctx.Done()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.all {
		r.stop()
	}
	s.ctx = nil
}

// start begins the work of a bridge. The caller has locked s.mu.
func (s *Set) start(r *running) {
	r.stop = func() {}
	if s.halted[r.cfg.Name] {
		r.setState(Stopped, "")
		return
	}
	r.setState(Connecting, "")
	if s.ctx == nil {
		return
	}
	ctx, cancel := context.WithCancel(s.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.run(ctx)
	}()
	r.stop = func() {
		cancel()
		<-done
	}
}

// Configure makes the bridges those of the list. One that did not change goes on undisturbed.
func (s *Set) Configure(list []*Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var next []*running
	for _, c := range list {
		if i := s.find(c.Name); i >= 0 && reflect.DeepEqual(s.all[i].cfg, c) {
			next = append(next, s.all[i])
			s.all = slices.Delete(s.all, i, i+1)
			continue
		}
		b := &bridge{
			cfg: c, broker: s.broker, log: s.log.With("bridge", c.Name), losses: s.losses, count: newCounters(s.metrics, c.Name),
			subscribed: make(chan struct{}),
		}
		s.losses.setMetric(c.Session(), b.count.dropped)
		next = append(next, &running{bridge: b})
	}
	for _, r := range s.all { // the changed ones before they begin again
		r.stop()
	}
	s.all = next
	slices.SortFunc(s.all, func(a, b *running) int { return strings.Compare(a.cfg.Name, b.cfg.Name) })
	s.warnOfTwins()
	for _, r := range s.all {
		if r.stop == nil {
			s.start(r)
		}
	}
}

// warnOfTwins logs bridges with the same client id at one remote broker, which ends the connection
// of one when the other connects.
func (s *Set) warnOfTwins() {
	for i, a := range s.all {
		for _, b := range s.all[:i] {
			if a.cfg.ClientID != "" && a.cfg.ClientID == b.cfg.ClientID && a.cfg.Address == b.cfg.Address {
				a.log.Warn("two bridges use the same client id at the same remote broker and will disconnect each other; "+
					"give one of the bridges a different client_id",
					"remote", a.cfg.Address, "client_id", a.cfg.ClientID, "other", b.cfg.Name)
			}
		}
	}
}

func (s *Set) find(name string) int {
	return slices.IndexFunc(s.all, func(r *running) bool { return r.cfg.Name == name })
}

// AwaitSubscribed returns when the bridges are subscribed at this broker, or when ctx ends. Earlier
// messages would not be forwarded.
func (s *Set) AwaitSubscribed(ctx context.Context) {
	s.mu.Lock()
	all := slices.Clone(s.all)
	halted := maps.Clone(s.halted)
	s.mu.Unlock()
	for _, r := range all {
		if halted[r.cfg.Name] {
			continue
		}
		select {
		case <-r.subscribed:
		case <-ctx.Done():
		}
	}
}

// Stop ends a bridge on this node until Start: another one may take it.
func (s *Set) Stop(name string) error { return s.setHalted(name, true) }

// Start lets a bridge connect again. An empty name selects all bridges.
func (s *Set) Start(name string) error { return s.setHalted(name, false) }

func (s *Set) setHalted(name string, halt bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if name != "" && s.find(name) < 0 {
		return fmt.Errorf("%s: %w", name, ErrUnknown)
	}
	for _, r := range s.all {
		if name == "" || r.cfg.Name == name {
			r.stop()
			s.halted[r.cfg.Name] = halt
			s.start(r)
		}
	}
	return nil
}

// List describes the bridges.
func (s *Set) List() []Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]Status, len(s.all))
	for i, r := range s.all {
		out[i] = r.info()
	}
	return out
}
