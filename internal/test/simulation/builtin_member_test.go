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
	node   *simulation.Node
	fails  func(payload string) bool
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex
	history record.Subscriber
}

const builtInName = "sink"

func (w *workload) startBuiltIn(fails func(string) bool) *builtInMember {
	ctx, cancel := context.WithCancel(context.Background())
	b := &builtInMember{w: w, node: w.anyNode(w.source(3)), fails: fails, cancel: cancel}
	b.history = record.Subscriber{Client: record.Client{ID: message.WorkerPrefix + builtInName, Version: 5}, Topics: jobTopics, Group: jobGroup, QoS: 1}
	b.wg.Go(func() {
		for cadence.Pause(ctx, time.Second) {
			b.work(ctx)
		}
	})
	return b
}

// stop does nothing for a nil member.
func (b *builtInMember) stop() {
	if b != nil {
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

	m, err := parts.Workers.Join(ctx, worker.Options{Group: b.w.plan.jobs.rules.Key, Name: builtInName, Window: 8})
	if err != nil {
		return
	}
	defer m.Leave()
	b.change(func(h *record.Subscriber) {
		h.Connections[number].Accepted, h.Connections[number].Subscribed = now(), now()
	})
	for {
		jobs, err := m.Receive(ctx, 1)
		if err != nil {
			return
		}
		r := record.Receipt{Payload: string(simulation.Unpad(jobs[0].Payload)), QoS: 1, At: now(), Completed: now(), Node: c.Node, Connection: number}
		b.w.c.History.Add(b.history.ID, "got %s on %s", r.Payload, c.Node)
		if r.HasFailed = b.fails(r.Payload); r.HasFailed {
			m.Retry(jobs[0], "", worker.Deferral{})
		} else {
			m.Complete(jobs[0])
		}
		b.change(func(h *record.Subscriber) {
			r.Position = len(h.Receipts) + 1
			h.Receipts = append(h.Receipts, r)
		})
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
	return &h
}
