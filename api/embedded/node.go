package embedded

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// This file has the life of the node. A node that repairs its data closes its broker.Broker and opens another one, so a
// Server has a sequence of runs, between which its methods wait.

// phase is the state of a node.
type phase uint8

const (
	unstarted phase = iota
	launched        // the owner of the Brokers calls Server.release after the last one
	abandoned       // Close came before the start, and calls Server.release itself
)

// node gives the methods of a Server the current run.
type node struct {
	// wanted ends when the node has to stop, and alive when it serves no call any more.
	wanted, alive context.Context
	stop, end     context.CancelFunc
	done          chan struct{} // closed when everything has ended
	result        error         // set before done is closed
	// isAborted is set by a simulated crash, after which no call may report a success.
	isAborted atomic.Bool

	mu       sync.Mutex // guards the fields below
	phase    phase
	current  *run
	changed  chan struct{} // closed and replaced when there is a new run
	patience time.Duration // for the goroutines of the program at the end
}

// run is the time in which one Broker serves.
type run struct {
	broker *broker.Broker
	admin  grpc.ClientConnInterface
	ctx    context.Context
	cancel context.CancelFunc
	// Calls that need the message store lock use for reading. They return when ctx ends.
	use sync.RWMutex
}

func newNode() *node {
	n := &node{done: make(chan struct{}), changed: make(chan struct{}), patience: time.Second}
	n.wanted, n.stop = context.WithCancel(context.Background())
	n.alive, n.end = context.WithCancel(context.Background())
	return n
}

// markLaunched reports whether the node may start.
func (n *node) markLaunched() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.phase == unstarted {
		n.phase = launched
	}
	return n.phase == launched
}

// requestStop returns true once if the node was never launched.
func (n *node) requestStop() (neverRan bool) {
	n.stop()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.phase != unstarted {
		return false
	}
	n.phase = abandoned
	return true
}

// findRun returns nil while no Broker serves.
func (n *node) findRun() *run {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.current
}

// awaitRun starts the node if that is necessary, and returns when a Broker serves.
func (s *Server) awaitRun(ctx context.Context) (*run, error) {
	if err := s.start(); err != nil {
		return nil, err
	}
	n := s.node
	for {
		n.mu.Lock()
		r, changed := n.current, n.changed
		n.mu.Unlock()
		if r != nil && r.ctx.Err() == nil {
			return r, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-n.alive.Done():
			return nil, n.explainEnd()
		}
	}
}

func (n *node) explainEnd() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.result != nil {
		return fmt.Errorf("%w: %w", ErrClosed, n.result)
	}
	return ErrClosed
}

// start starts the node once. The Init of a hook in Options.Hooks may call it, so it must not wait for those hooks then.
func (s *Server) start() error {
	if !s.isAddingHooks.Load() {
		if err := s.addOptionHooks(); err != nil {
			return err
		}
	}
	return s.startOnce()
}

func (s *Server) startNode() error {
	if s.node.wanted.Err() != nil {
		return ErrClosed
	}
	if err := checkCapabilities(s.Options.Capabilities); err != nil {
		return err
	}
	if err := s.hooks.findRefusal(); err != nil {
		return err
	}
	if s.Options.Capabilities.Compatibilities.PassiveClientDisconnect {
		s.Log.Warn("Compatibilities.PassiveClientDisconnect has no effect: the node closes a connection after DISCONNECT, " +
			"because its session may continue on another node")
	}
	s.plugin.maxExpiry = readMaxExpiry(s.Options.Capabilities)
	return s.launch()
}

// release ends everything that outlives a Broker. cause is the error of the last one.
func (s *Server) release(cause error) {
	n := s.node
	n.mu.Lock()
	n.result = cause
	patience := n.patience
	n.mu.Unlock()
	n.stop()
	n.end()
	s.closeListeners()
	err := errors.Join(cause, s.tasks.await(patience), s.stopHooks())
	n.mu.Lock()
	n.result = err
	n.mu.Unlock()
	close(n.done)
}

func (s *Server) stopHooks() error {
	errs := []error{s.guard("OnStopped", s.hooks.OnStopped)}
	for _, h := range s.hooks.GetAll() {
		errs = append(errs, s.guard("Stop", func() {
			if err := h.Stop(); err != nil {
				s.Log.Warn("a hook did not stop cleanly", "hook", h.ID(), "error", err)
			}
		}))
	}
	return errors.Join(errs...)
}

// guard calls the program's code, and turns its panic into an error. It also logs the stack, which the error does not have.
func (s *Server) guard(method string, call func()) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("%s panicked: %v", method, v)
			s.Log.Error("the program's code panicked", "method", method, "panic", fmt.Sprint(v), "stack", string(debug.Stack()))
		}
	}()
	call()
	return nil
}

// extension implements broker.Extension, whose methods must not be part of the public Server.
type extension struct{ s *Server }

func (x extension) Hooks() hook.Interceptor { return x.s.plugin }

func (x extension) OnServing(b *broker.Broker) error {
	if err := x.s.external.moveTo(b); err != nil {
		return err
	}
	n := x.s.node
	r := &run{broker: b, admin: connectAdmin(b)}
	r.ctx, r.cancel = context.WithCancel(n.alive)
	n.mu.Lock()
	defer n.mu.Unlock()
	b.RefreshExtension() // AddHook may have found no run meanwhile
	n.current, n.patience = r, b.ShutdownTimeout()/6
	close(n.changed)
	n.changed = make(chan struct{})
	return nil
}

func (x extension) HasSubscriptions() bool {
	_, isRunning := x.s.common.count()
	return isRunning || x.s.subscriptions.count() > 0
}

func (x extension) CloseSubscriptions(ctx context.Context) {
	x.s.subscriptions.closeAll()
	if !cadence.Await(ctx, taskPoll, func() bool { return !x.HasSubscriptions() }) {
		x.s.Log.Warn("some handlers did not finish their messages within half of shutdown_timeout")
	}
}

func (x extension) OnStop() {
	n := x.s.node
	n.mu.Lock()
	r := n.current
	n.current = nil
	n.mu.Unlock()
	x.s.external.leaveBroker()
	if r != nil {
		r.cancel()
		r.use.Lock()
		defer r.use.Unlock()
	}
}

const taskPoll = 2 * time.Millisecond

// taskCounter counts the goroutines that run the program's code. Unlike with a WaitGroup, the wait for them can give up.
type taskCounter struct{ running atomic.Int64 }

func (t *taskCounter) spawn(task func()) {
	t.running.Add(1)
	go func() {
		defer t.running.Add(-1)
		task()
	}()
}

func (t *taskCounter) await(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if cadence.Await(ctx, taskPoll, func() bool { return t.running.Load() == 0 }) {
		return nil
	}
	return fmt.Errorf("%d calls of hooks, handlers or listeners have not returned", t.running.Load())
}
