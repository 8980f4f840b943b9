package broker

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/config"
)

// memoryLimitPoll is the time between two readings of the memory limit.
const memoryLimitPoll = 2 * time.Second

// follow keeps an automatic budget at its share of the memory limit until ctx ends. Docker, systemd and Kubernetes
// can change that limit while the process runs.
func (m *memoryLimits) follow(ctx context.Context, resize func(limit int64)) {
	if m.sys.Root == nil || m.cfg.Bytes("memory_budget") > 0 {
		return
	}
	log := m.log.With("part", "memory")
	for wasRead := true; cadence.Sleep(ctx, memoryLimitPoll); {
		root := &checkedFS{FS: m.sys.Root}
		limit := readMemoryLimit(root)
		if root.err != nil && wasRead {
			log.Warn("could not read the memory limit; memory_budget keeps its value until that works again", "error", root.err)
		}
		wasRead = root.err == nil
		if former, next := m.budget.Bytes(), chooseBudget(m.cfg, limit); wasRead && next != former {
			resize(limit)
			log.Info("memory_budget has changed with the memory limit", "limit", limit, "from", former, "to", next)
		}
	}
}

// resizeBudget derives the budget from a new memory limit, and updates the parts that keep a copy of their share.
func (b *Broker) resizeBudget(limit int64) {
	b.budget.Resize(chooseBudget(b.cfg, limit))
	b.store.Resize(storeCache(b.cfg, limit), b.memory.sizePendingWrites(), b.memory.sizeWindow())
	b.bodies.SetLimit(b.memory.sizeBodyCache())
	b.port.SetBufferSize(b.memory.sizeLinkBuffer())
	b.live.WithConfig(func(c *config.Config) {
		b.settings.routing.Store(b.settings.routerSettings(c))
		b.quotas.SetSettings(b.settings.quotaSettings(c))
	})
}

// checkedFS records a read that may succeed later, as when the process has run out of file descriptors. Without the check,
// such a failure would look like a limit that was removed.
type checkedFS struct {
	fs.FS
	err error
}

// ReadFile implements fs.ReadFileFS.
func (c *checkedFS) ReadFile(name string) ([]byte, error) {
	text, err := fs.ReadFile(c.FS, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
		c.err = err
	}
	return text, err
}
