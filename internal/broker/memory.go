package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/bodycache"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// autoBudgetPercent leaves room for the program's code, the kernel's socket buffers and short peaks.
const autoBudgetPercent = 80

// configuredMemoryLimit is GOMEMLIMIT. It is read before any broker in this process has lowered the limit to its own budget.
var configuredMemoryLimit = debug.SetMemoryLimit(-1)

// chooseBudget returns memory_budget in bytes. limit is the result of readMemoryLimit.
func chooseBudget(c *config.Config, limit int64) int64 {
	if n := c.Bytes("memory_budget"); n > 0 {
		return min(n, budget.Unlimited)
	}
	return max(min(limit, configuredMemoryLimit)*autoBudgetPercent/100, config.MinMemoryBudget)
}

// memoryLimits derives the sizes of buffers from memory_budget, and keeps the budget applied and current.
type memoryLimits struct {
	cfg    *config.Config
	log    *logging.Logger
	sys    *System
	budget *budget.Budget
	// atStart is the memory that the process could use when it started.
	atStart int64
}

func (b *Broker) openBudget() {
	atStart := readMemoryLimit(cmp.Or(b.sys.Root, os.DirFS("/")))
	b.budget = budget.New(chooseBudget(b.cfg, atStart))
	b.memory = &memoryLimits{cfg: b.cfg, log: b.log, sys: b.sys, budget: b.budget, atStart: atStart}
	if b.sys.Heap != nil {
		b.onClose(b.budget.LimitStart(b.sys.Heap))
	}
	b.metrics.Gauge("memory_budget_bytes", "The value of memory_budget, in bytes.", b.budget.Bytes)
	b.metrics.Gauge("memory_used_bytes", "Memory that counts against memory_budget, in bytes. It is measured at each garbage collection.", b.budget.Used)
	b.metrics.Gauge("memory_pressure", "How close the node is to memory_budget: 0 is normal, 1 is a warning, at 2 the largest queues stop growing, "+
		"and at 3 the node also refuses new sessions and large messages.", func() int64 { return int64(b.budget.Pressure()) })
}

// sizeBuffer returns the value of a setting that limits a buffer. Its default is lowered to its share of a small budget.
func (m *memoryLimits) sizeBuffer(key string, share int64) int64 {
	if m.cfg.IsSet(key) {
		return m.cfg.Bytes(key)
	}
	return min(m.cfg.Bytes(key), share)
}

func (m *memoryLimits) sizePendingWrites() int64 {
	return pendingBytes(m.sizeBuffer("message_store.max_pending_bytes", m.budget.BufferBytes()))
}

func (m *memoryLimits) sizeWindow() int64 {
	return min(cmp.Or(m.sys.MaxWindowBytes, msgstore.DefaultWindowBytes), m.budget.BufferBytes())
}

func (m *memoryLimits) sizeBodyCache() int64 { return min(bodycache.MaxBytes, m.budget.BufferBytes()) }

func (m *memoryLimits) sizeLinkBuffer() int {
	return int(m.sizeBuffer("outgoing_clustering_buffer_size", m.budget.LinkBytes()))
}

// readShare returns the value of a setting that is a size, auto for the given share of the budget, or infinity for 0.
func readShare(c *config.Config, key string, share int64) int64 {
	if n := c.Bytes(key); n > 0 || n == config.Infinity {
		return unlimited(n)
	}
	return share
}

// ownHeap is the heap of a broker that has the process to itself.
type ownHeap struct{ budget.ProcessHeap }

// ProgramBytes implements budget.Program. It returns 0 on other systems than Linux.
func (ownHeap) ProgramBytes() int64 {
	text, _ := os.ReadFile("/proc/self/statm")
	var total, resident, ofFiles int64
	_, _ = fmt.Sscan(string(text), &total, &resident, &ofFiles)
	return ofFiles * int64(os.Getpagesize())
}

// watch applies the budget until ctx ends.
func (m *memoryLimits) watch(ctx context.Context, queues *queue.Manager) {
	if m.sys.Heap != nil {
		m.budget.Watch(ctx, m.sys.Heap, queues, slog.New(logging.LimitRepeated(m.log.With("part", "memory").Handler())))
	}
}

// listCgroupLimits returns the files that may limit the memory of this process. A container has them at the top, and a
// service of systemd in its own group or a parent. memory.high counts too, because the kernel throttles a group above it.
func listCgroupLimits(root fs.FS) (files []string) {
	v1, v2 := readCgroups(root)
	for _, dir := range listGroupAndParents("sys/fs/cgroup/memory", v1) {
		files = append(files, path.Join(dir, "memory.limit_in_bytes"))
	}
	for _, dir := range listGroupAndParents("sys/fs/cgroup", v2) {
		files = append(files, path.Join(dir, "memory.max"), path.Join(dir, "memory.high"))
	}
	return files
}

// readCgroups returns the groups of this process for the memory controller of cgroup v1, and for cgroup v2. An unknown
// group is empty.
func readCgroups(root fs.FS) (v1, v2 string) {
	text, _ := fs.ReadFile(root, "proc/self/cgroup") // only Linux has it
	for line := range strings.Lines(string(text)) {
		hierarchy, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		switch {
		case hierarchy == "0":
			v2 = group
		case slices.Contains(strings.Split(controllers, ","), "memory"):
			v1 = group
		}
	}
	return v1, v2
}

// listGroupAndParents returns the directories of a group and of all groups above it in the hierarchy at mount.
func listGroupAndParents(mount, group string) []string {
	dirs := []string{mount}
	for ; len(group) > 1; group = path.Dir(group) {
		dirs = append(dirs, path.Join(mount, group))
	}
	return dirs
}

// readMemoryLimit returns the bytes of memory that this process may use: those of the machine, or the limit of its
// container if that is lower. It assumes 4 GiB if the system reports neither.
func readMemoryLimit(root fs.FS) int64 {
	limit := cmp.Or(readMachineMemory(), 4<<30)
	if kib, ok := scanNumber(root, "proc/meminfo", "MemTotal: %d kB"); ok {
		limit = kib << 10
	}
	for _, file := range listCgroupLimits(root) {
		if bytes, ok := scanNumber(root, file, "%d"); ok { // without a limit, v2 has the word "max"
			limit = min(limit, bytes)
		}
	}
	return limit
}

func scanNumber(root fs.FS, file, format string) (n int64, ok bool) {
	text, err := fs.ReadFile(root, file)
	if err == nil {
		_, err = fmt.Sscanf(string(text), format, &n)
	}
	return n, err == nil && n > 0
}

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
