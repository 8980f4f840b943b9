package broker

import (
	"context"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// settingsSync applies the cluster-wide settings from the metadata to this node. They include those that were set while
// the node was down, or before it joined.
type settingsSync struct {
	live    *config.Live
	log     *logging.Logger
	meta    *meta.Store
	changed chan struct{} // capacity 1
	turn    *sync.Mutex   // keeps an older view from being applied after a newer one
}

// Apply implements meta.Observer. Changing a setting may take longer than an
// observer may, so run does that.
func (e settingsSync) Apply(_ uint64, events []state.Event) {
	for _, ev := range events {
		if _, ok := ev.(state.SettingsChanged); ok {
			latch.Signal(e.changed)
		}
	}
}

// Reset implements meta.Observer.
func (e settingsSync) Reset(uint64, *state.View) { latch.Signal(e.changed) }

// Quorum implements meta.Observer.
func (e settingsSync) Quorum(bool) {}

func (e settingsSync) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.changed:
			e.applySettings()
		}
	}
}

// applySettings makes the cluster-wide settings take effect on this node.
func (e settingsSync) applySettings() {
	e.turn.Lock()
	defer e.turn.Unlock()
	if err := e.live.Share(e.meta.View().Settings()); err != nil {
		e.log.Error("cannot apply a cluster-wide setting on this node", "error", err)
	}
}
