package broker

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

func (b *Broker) openDiskMonitor() {
	b.diskMonitor = diskshare.NewMonitor(diskshare.Config{
		Limits: &b.diskLimits, Store: b.store, MeasureOwn: b.holder.MeasureDisk, MeasureHolder: b.replica.MeasureHolder, ChooseReserve: b.settings.chooseReserve,
		Backlogs:  []iter.Seq[diskshare.Backlog]{b.queues.EachBacklog, b.groups.EachBacklog, b.outboxes.EachBacklog},
		Histories: histories{groups: b.groups, meta: b.meta},
		Metrics:   b.metrics, Logger: slog.New(logging.LimitRepeated(b.log.With("part", "msgstore").Handler())),
	})
}

// histories implements diskshare.Histories.
type histories struct {
	groups *group.Manager
	meta   *meta.Store
}

func (h histories) Limit(bytes int64) int64 { return h.groups.LimitHistories(bytes) }

func (h histories) Exist() bool {
	return h.groups.HasHistory() || slices.ContainsFunc(h.meta.Declarations(), (*groupinfo.Declaration).IsHistory)
}

// applyStoredQuota applies user_quota.max_stored_bytes until ctx ends.
func applyStoredQuota(ctx context.Context, queues *queue.Manager, metadata *meta.Store, settings *liveSettings, logger *logging.Logger) {
	const restPerQueue = 20 * time.Microsecond
	log := slog.New(logging.LimitRepeated(logger.With("part", "queue").Handler()))
	findUser := func(id message.SessionID) string {
		if s, ok := metadata.Session(id); ok {
			return s.CountedUser()
		}
		return ""
	}
	for cadence.Sleep(ctx, max(time.Second, time.Duration(queues.Len())*restPerQueue)) {
		for _, user := range queues.ApplyStoredQuota(settings.readStoredQuota(), findUser) {
			log.Warn("the longest queues of a user are full because of user_quota.max_stored_bytes", "user", user)
		}
	}
}
