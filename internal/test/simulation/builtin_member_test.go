package simulation_test

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// builtInMember works in the group of the job plan as a sink does. The checker sees it as a clean subscriber.
type builtInMember struct {
	w      *workload
	name   string
	node   *simulation.Node
	fails  func(payload string) bool
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex
	history record.Subscriber
}

// startBuiltIn adds a member that needs workTime for each job.
func (w *workload) startBuiltIn(name string, n *simulation.Node, workTime time.Duration, fails func(string) bool) {
	ctx, cancel := context.WithCancel(context.Background())
	b := &builtInMember{w: w, name: name, node: n, fails: fails, cancel: cancel}
	b.history = record.Subscriber{Client: record.Client{ID: message.WorkerPrefix + name, Version: 5}, Group: jobGroup, QoS: 1, Work: workTime}
	b.wg.Go(func() {
		for cadence.Pause(ctx, time.Second) {
			b.work(ctx)
		}
	})
	w.builtIns = append(w.builtIns, b)
}

func (w *workload) stopBuiltIns() {
	for _, b := range w.builtIns {
		b.cancel()
		b.wg.Wait()
	}
}

// work returns when the membership ends.
func (b *builtInMember) work(ctx context.Context) {
	parts, ok := b.node.Inspect()
	if !ok {
		return
	}
	now := b.w.c.History.Now
	b.mu.Lock()
	number := len(b.history.Connections)
	c := record.Connection{Interval: record.Interval{From: now(), To: record.Never}, Node: b.node.Name, Accepted: record.Never, Subscribed: record.Never}
	b.history.Connections = append(b.history.Connections, c)
	b.mu.Unlock()
	defer b.change(func(h *record.Subscriber) { h.Connections[number].To = now() })

	m, err := parts.Workers.Join(ctx, worker.Options{Group: b.w.plan.jobs.rules.Key, Name: b.name, Window: 8})
	if err != nil {
		return
	}
	defer m.Leave()
	b.change(func(h *record.Subscriber) {
		h.Connections[number].Accepted, h.Connections[number].Subscribed = now(), now()
	})
	for {
		jobs, err := m.Receive(ctx, 1)
		present, isRunning := b.node.Inspect()
		isKilled := !isRunning || present.Workers != parts.Workers // a killed process runs on for a moment, even beside its successor
		if err != nil || isKilled {
			return
		}
		r := record.Receipt{Payload: string(simulation.Unpad(jobs[0].Payload)), QoS: 1, At: now(), Node: c.Node, Connection: number}
		r.Completed, r.HasFailed = r.At+b.history.Work, b.fails(r.Payload)
		b.w.c.History.Add(b.history.ID, "got %s on %s", r.Payload, c.Node)
		b.change(func(h *record.Subscriber) {
			r.Position = len(h.Receipts) + 1
			h.Receipts = append(h.Receipts, r)
		})
		b.w.builtInJobs.Add(1)
		time.Sleep(b.history.Work)
		if r.HasFailed {
			m.Retry(jobs[0], "", worker.Deferral{})
		} else {
			m.Complete(jobs[0])
		}
	}
}

func (b *builtInMember) change(fn func(*record.Subscriber)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	fn(&b.history)
}

func (b *builtInMember) recordHistory() *record.Subscriber {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.history
	h.Connections, h.Receipts = slices.Clone(h.Connections), slices.Clone(h.Receipts)
	h.Topics = b.w.listJobTopics()
	return &h
}
