package broker

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// everywhere brings this member the settings that were set on every member
// while it was away, before it joined, or by its own former process: the
// metadata keeps them.
type everywhere struct {
	b    *Broker
	news chan struct{} // capacity 1
}

// Apply implements meta.Observer. Changing a setting may take longer than an
// observer may, so run does that.
func (e everywhere) Apply(_ uint64, events []state.Event) {
	for _, ev := range events {
		if _, ok := ev.(state.SettingsChanged); ok {
			latch.Signal(e.news)
		}
	}
}

// Reset implements meta.Observer.
func (e everywhere) Reset(uint64, *state.View) { latch.Signal(e.news) }

// Quorum implements meta.Observer.
func (e everywhere) Quorum(bool) {}

func (e everywhere) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.news:
			e.take()
		}
	}
}

// take puts the cluster's settings in force.
func (e everywhere) take() {
	if err := e.b.live.Share(e.b.meta.View().Settings()); err != nil {
		e.b.log.Error("cannot apply a cluster-wide setting on this node", "error", err)
	}
}
