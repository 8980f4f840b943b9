package sink

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

// Member is a membership in a group. *worker.Member implements it.
type Member interface {
	Receive(ctx context.Context, limit int) ([]*Job, error)
	worker.Holder
	Leave()
}

// Config has the collaborators of a Set. All fields are required.
type Config struct {
	Declarations func() []*groupinfo.Declaration
	Join         func(context.Context, worker.Options) (Member, error)
	// AreAllNodesUp reports whether this node has a link to every other node that can have jobs.
	AreAllNodesUp func() bool
	// Openers has the targets by their type.
	Openers map[string]Opener
	Log     *slog.Logger
	Metrics *metrics.Registry
}

// Set runs the sinks of the cluster on one node.
type Set struct {
	cfg     Config
	changed chan struct{} // capacity 1

	// runMu is locked while runners start or stop, which can take as long as a write.
	runMu     sync.Mutex
	runners   map[groupinfo.Key]*runner
	isStopped bool

	mu       sync.Mutex // guards statuses
	statuses map[groupinfo.Key]*status
}

// changeGrace is the time that the writes of a sink get to finish when it is changed, paused or deleted.
const changeGrace = 5 * time.Second

// memberPrefix begins the name of each member that a sink adds to its group.
const memberPrefix = "sink/"

// IsMember reports whether a client id belongs to a sink.
func IsMember(clientID string) bool {
	return strings.HasPrefix(clientID, message.WorkerPrefix+memberPrefix)
}

// NewSet returns a Set that runs no sink yet.
func NewSet(cfg Config) *Set {
	return &Set{cfg: cfg, changed: make(chan struct{}, 1), runners: map[groupinfo.Key]*runner{}, statuses: map[groupinfo.Key]*status{}}
}

// Wake reports that the declarations may have changed. It does not block.
func (s *Set) Wake() { latch.Signal(s.changed) }

// Run follows the declarations until ctx ends, and then stops all sinks without waiting for their targets.
func (s *Set) Run(ctx context.Context) {
	defer s.Stop(ctx)
	for {
		s.followDeclarations(ctx)
		select {
		case <-s.changed:
		case <-ctx.Done():
			return
		}
	}
}

// Stop ends all sinks for good. Their writes may finish until ctx ends. All other jobs return without a failed attempt.
func (s *Set) Stop(ctx context.Context) {
	s.runMu.Lock()
	defer s.runMu.Unlock()
	s.isStopped = true
	s.stopRunners(ctx, func(*runner) bool { return true })
}

func (s *Set) followDeclarations(ctx context.Context) {
	s.runMu.Lock()
	defer s.runMu.Unlock()
	if s.isStopped {
		return
	}
	sinks := map[groupinfo.Key]*groupinfo.Declaration{}
	for _, d := range s.cfg.Declarations() {
		if d.IsSink() {
			sinks[d.Key] = d
		}
	}
	grace, cancel := context.WithTimeout(ctx, changeGrace)
	defer cancel()
	s.stopRunners(grace, func(r *runner) bool {
		d := sinks[r.key]
		return d == nil || d.Paused || d.Sink != r.definition || d.IsOrderedSink() != r.isOrdered
	})
	s.removeStatuses(sinks)
	for key, d := range sinks {
		switch st := s.openStatus(key); {
		case d.Paused:
			st.setState(groupinfo.SinkPaused)
		case s.runners[key] == nil:
			s.runners[key] = startRunner(s, d, st)
		}
	}
}

// stopRunners requires that the caller has locked s.runMu.
func (s *Set) stopRunners(ctx context.Context, isSelected func(*runner) bool) {
	var stopping sync.WaitGroup
	for key, r := range s.runners {
		if isSelected(r) {
			stopping.Go(func() { r.stop(ctx) })
			delete(s.runners, key)
		}
	}
	stopping.Wait()
}

func (s *Set) openStatus(key groupinfo.Key) *status {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.statuses[key] == nil {
		s.statuses[key] = newStatus(key, s.cfg.Metrics)
	}
	return s.statuses[key]
}

// removeStatuses forgets the sinks that were deleted.
func (s *Set) removeStatuses(remaining map[groupinfo.Key]*groupinfo.Declaration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, st := range s.statuses {
		if remaining[key] == nil {
			st.removeMetrics()
			delete(s.statuses, key)
		}
	}
}

// Report returns the state of a sink on this node.
func (s *Set) Report(key groupinfo.Key) groupinfo.SinkReport {
	s.mu.Lock()
	st := s.statuses[key]
	s.mu.Unlock()
	if st == nil {
		return groupinfo.SinkReport{State: groupinfo.SinkStarting}
	}
	return st.read()
}

// Check returns a *groupinfo.FieldError if the target refuses a definition. It opens no connection.
func (s *Set) Check(d *groupinfo.Declaration) error {
	target, err := s.openTarget(d.Name, d.Sink)
	if err != nil {
		return err
	}
	target.Close()
	return nil
}

// TestResult is the result of Set.Test.
type TestResult struct {
	HasPassed bool
	// DeliveriesFail: the test has passed, but the last try of the sink itself has failed.
	DeliveriesFail bool
	// Text says what the test has verified, or why it has failed.
	Text   string
	Values []Value
}

// Test tries a sink on new connections, without storing anything. sample may be nil, and is ignored unless the target is a Sampler.
func (s *Set) Test(ctx context.Context, d *groupinfo.Declaration, sample *Job) (r TestResult) {
	target, err := s.openTarget(d.Name, d.Sink)
	if err != nil {
		return TestResult{Text: describeError(err)}
	}
	defer target.Close()
	ctx, cancel := context.WithTimeout(ctx, d.Sink.Timeout)
	defer cancel()
	if sampler, ok := target.(Sampler); ok && sample != nil {
		r.Text, r.Values, err = sampler.TestSample(ctx, sample)
	} else if rehearser, ok := target.(Rehearser); ok {
		r.Text, err = rehearser.Rehearse(ctx)
	} else {
		r.Text, err = target.Test(ctx)
	}
	r.HasPassed = err == nil
	if err != nil {
		r.Text = describeError(err)
	} else if report := s.Report(d.Key); report.State == groupinfo.SinkUnavailable {
		r.DeliveriesFail = true
		r.Text += " However, the sink's last try has failed: " + report.Error
	}
	return r
}

func (s *Set) openTarget(name string, definition groupinfo.Sink) (Target, error) {
	open := s.cfg.Openers[definition.Type]
	if open == nil {
		return nil, &groupinfo.FieldError{Field: "type", Rule: "must be one of " + strings.Join(slices.Sorted(maps.Keys(s.cfg.Openers)), ", ")}
	}
	return open(name, definition)
}
