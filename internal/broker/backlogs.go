package broker

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

func (b *Broker) openDiskMonitor() {
	b.diskMonitor = diskshare.NewMonitor(diskshare.Config{
		Limits: &b.diskLimits, Store: b.store, MeasureOwn: b.holder.MeasureDisk, MeasureHolder: b.replica.MeasureHolder, ChooseReserve: b.settings.chooseReserve,
		Backlogs:  []iter.Seq[diskshare.Backlog]{b.queues.EachBacklog, b.groups.EachBacklog, b.outboxes.EachBacklog},
		Histories: histories{b}, Metrics: b.metrics, Logger: slog.New(logging.LimitRepeated(b.log.With("part", "msgstore").Handler())),
	})
}

// histories implements diskshare.Histories.
type histories struct{ b *Broker }

func (h histories) Limit(bytes int64) int64 { return h.b.groups.LimitHistories(bytes) }

func (h histories) Exist() bool {
	return h.b.groups.HasHistory() || slices.ContainsFunc(h.b.meta.Declarations(), (*groupinfo.Declaration).IsHistory)
}

// listLargeBacklogs returns the largest backlog, if the disks will soon have no room for it.
func (b *Broker) listLargeBacklogs() []*pb.FullLimit {
	s := b.diskMonitor.Status()
	if s.Largest.Bytes == 0 {
		return nil
	}
	kind := pb.FullLimit_KIND_SESSION_BACKLOG
	if s.Largest.Kind == diskshare.Group {
		kind = pb.FullLimit_KIND_GROUP_BACKLOG
	}
	return []*pb.FullLimit{{
		Kind: kind, Name: config.ReservedSpace, Used: s.Used, Limit: s.Total(),
		Consumer: strings.ToValidUTF8(s.Largest.Name, "?"), Mountpoint: s.Largest.Mountpoint, Consumed: s.Largest.Bytes,
	}}
}

// applyStoredQuota applies user_quota.max_stored_bytes until ctx ends.
func (b *Broker) applyStoredQuota(ctx context.Context) {
	const restPerQueue = 20 * time.Microsecond
	log := slog.New(logging.LimitRepeated(b.log.With("part", "queue").Handler()))
	findUser := func(id message.SessionID) string {
		if s, ok := b.meta.Session(id); ok {
			return s.CountedUser()
		}
		return ""
	}
	for cadence.Sleep(ctx, max(time.Second, time.Duration(b.queues.Len())*restPerQueue)) {
		for _, user := range b.queues.ApplyStoredQuota(b.settings.readStoredQuota(), findUser) {
			log.Warn("the longest queues of a user are full because of user_quota.max_stored_bytes", "user", user)
		}
	}
}
