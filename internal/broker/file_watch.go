package broker

import (
	"context"
	"log/slog"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/base/watch"
)

// fileWatch reloads files when they change.
type fileWatch struct {
	watcher atomic.Pointer[watch.Watcher] // nil until start
}

// start watches the files of list until ctx ends.
func (f *fileWatch) start(ctx context.Context, group *errgroup.Group, list func() []watch.Source, log *slog.Logger) {
	f.watcher.Store(watch.New(list, log))
	for _, s := range list() { // changed after they were read and before they were watched
		s.Reload()
	}
	group.Go(func() error { f.watcher.Load().Run(ctx); return nil })
}

// refresh updates the watched files after plugins or listeners have changed.
func (f *fileWatch) refresh() {
	if w := f.watcher.Load(); w != nil {
		w.Refresh()
	}
}
