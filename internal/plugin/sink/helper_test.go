package sink

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

// fakeGroup is a group in which, by default, a job that fails ends, so that a test can count it.
type fakeGroup struct {
	mu           sync.Mutex // guards the fields below, and those of the members
	changed      latch.Broadcast
	declaration  *groupinfo.Declaration
	joinErr      error
	waiting      []*Job
	members      []*fakeMember
	ended        map[string]string // by ID
	added        int
	mostInFlight int
	// retries makes a failed job return after a pause, until its 20th attempt.
	retries     bool
	hasNodeDown atomic.Bool
}

func newGroup(batch, parallel int) *fakeGroup {
	d := groupinfo.NewDeclaration(groupinfo.Key{Name: "s", Filter: "t"})
	d.Sink = groupinfo.Sink{Type: "fake", Timeout: 30 * time.Second, Batch: batch, Parallel: parallel}
	return &fakeGroup{declaration: &d, ended: map[string]string{}}
}

func (g *fakeGroup) change(fn func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	fn()
	g.changed.Wake()
}

func (g *fakeGroup) addJobs(count int, payload []byte) {
	g.change(func() {
		for range count {
			g.waiting = append(g.waiting, &Job{ID: fmt.Sprint(g.added), Payload: payload})
			g.added++
		}
	})
}

// publish adds one job.
func (g *fakeGroup) publish(topic, payload string) {
	g.change(func() {
		g.waiting = append(g.waiting, &Job{ID: fmt.Sprint(g.added), Topic: topic, Payload: []byte(payload), ReceivedAt: time.Now(), Attempt: 1})
		g.added++
	})
}

// countEnds returns the number of jobs by their end, and of those that no member holds as "waiting".
func (g *fakeGroup) countEnds() map[string]int {
	synctest.Wait()
	counts := map[string]int{}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, end := range g.ended {
		counts[end]++
	}
	if len(g.waiting) > 0 {
		counts["waiting"] = len(g.waiting)
	}
	return counts
}

type fakeMember struct {
	g        *fakeGroup
	window   int
	inFlight []*Job
	hasLeft  bool
}

func (g *fakeGroup) join(_ context.Context, o worker.Options) (_ Member, err error) {
	m := &fakeMember{g: g, window: o.Window}
	g.change(func() { g.members, err = append(g.members, m), g.joinErr })
	return m, err
}

func (m *fakeMember) Receive(ctx context.Context, limit int) ([]*Job, error) {
	for g := m.g; ctx.Err() == nil; {
		g.mu.Lock()
		if m.hasLeft {
			g.mu.Unlock()
			return nil, errors.New("the membership has ended")
		}
		n, changed := min(limit, len(g.waiting), m.window-len(m.inFlight)), g.changed.Next()
		jobs := slices.Clone(g.waiting[:n])
		g.waiting, m.inFlight = g.waiting[n:], append(m.inFlight, jobs...)
		g.mostInFlight = max(g.mostInFlight, len(m.inFlight))
		g.mu.Unlock()
		if n > 0 {
			return jobs, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil, ctx.Err()
}

func (m *fakeMember) endJobs(end string, jobs ...*Job) {
	m.g.change(func() {
		for _, job := range jobs {
			if i := slices.Index(m.inFlight, job); i >= 0 {
				m.inFlight, m.g.ended[job.ID] = slices.Delete(m.inFlight, i, i+1), end
			}
		}
	})
}

func (m *fakeMember) Complete(jobs ...*Job)          { m.endJobs("completed", jobs...) }
func (m *fakeMember) Reject(job *Job, reason string) { m.endJobs("rejected: "+reason, job) }

func (*fakeMember) ReportFailure(*Job, string) {}

func (m *fakeMember) Retry(job *Job, reason string, d worker.Deferral) {
	if !m.g.retries || job.Attempt == groupinfo.DefaultDeliveryLimit {
		m.endJobs("failed: "+reason, job)
		return
	}
	d.Pause = max(d.Pause, m.g.declaration.PauseAfter(job.Attempt))
	job.Attempt++
	m.Return(job, d)
}

func (m *fakeMember) Return(job *Job, d worker.Deferral) {
	g := m.g
	addFirst := func() { g.waiting = slices.Insert(g.waiting, 0, job) }
	g.change(func() {
		m.inFlight = slices.DeleteFunc(m.inFlight, func(other *Job) bool { return other == job })
		switch {
		case d.Pause > 0:
			time.AfterFunc(d.Pause, func() { g.change(addFirst) })
		case d.GoesLast:
			g.waiting = append(g.waiting, job)
		default:
			addFirst()
		}
	})
}

func (m *fakeMember) DeleteEnded(jobs []*Job) (held []*Job) {
	m.g.change(func() {
		held = slices.DeleteFunc(jobs, func(job *Job) bool { return !slices.Contains(m.inFlight, job) })
	})
	return held
}

func (m *fakeMember) Leave() {
	m.g.change(func() { m.g.waiting, m.inFlight, m.hasLeft = slices.Concat(m.inFlight, m.g.waiting), nil, true })
}

// fakeTarget takes 10 ms for a write, and gives all its jobs the outcome of answer.
type fakeTarget struct {
	answer func(ctx context.Context, jobs []Job) Outcome
	test   func() error
	open   func() error
}

func (f fakeTarget) Write(ctx context.Context, jobs []Job) []Outcome {
	time.Sleep(10 * time.Millisecond)
	return slices.Repeat([]Outcome{f.answer(ctx, jobs)}, len(jobs))
}

func (f fakeTarget) Test(context.Context) (string, error) {
	if f.test == nil {
		return "fine", nil
	}
	return "", f.test()
}

func (fakeTarget) Close() {}

func storeAll(context.Context, []Job) Outcome { return Outcome{Verdict: Stored} }

// startNode runs a Set until the end of the test.
func startNode(t *testing.T, g *fakeGroup, target fakeTarget) *Set {
	s := NewSet(Config{
		Join: g.join, Log: slog.New(slog.DiscardHandler), Metrics: metrics.New(),
		AreAllNodesUp: func() bool { return !g.hasNodeDown.Load() },
		Declarations: func() (all []*groupinfo.Declaration) {
			g.change(func() { all = append(all, g.declaration) })
			return all
		},
		Openers: map[string]Opener{"fake": func(string, groupinfo.Sink) (Target, error) {
			if target.open != nil {
				return target, target.open()
			}
			return target, nil
		}},
	})
	var running sync.WaitGroup
	running.Go(func() { s.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return s
}
