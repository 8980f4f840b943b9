package broker

import (
	"fmt"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/quota"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// limitReport finds the limits that are nearly reached, for doctor.
type limitReport struct {
	quotas      *quota.Keeper
	meta        *meta.Store
	router      *router.Router
	sessions    *session.Manager
	listeners   *listener.Manager
	diskMonitor *diskshare.Monitor
	settings    *liveSettings
}

// listFull returns the limits of which less than a tenth is left, and the quotas that have recently applied.
func (r limitReport) listFull() []*pb.FullLimit {
	list := r.quotas.ListExceeded()
	check := func(kind pb.FullLimit_Kind, setting string, used, limit int64, findLargest func() quota.Consumer) {
		if limit <= 0 || used < limit-limit/10 {
			return
		}
		c := findLargest()
		list = append(list, &pb.FullLimit{
			Kind: kind, Name: setting, Used: used, Limit: limit, Consumer: strings.ToValidUTF8(c.Name, "?"), Mountpoint: c.Mountpoint, Consumed: c.Amount,
		})
	}
	v, routing := r.meta.View(), r.settings.routing.Load()
	bytes, memory := r.router.MeasureRetained()
	check(pb.FullLimit_KIND_RETAINED, "max_retained_bytes", bytes, routing.MaxRetainedBytes, func() quota.Consumer {
		return quota.FindLargestPrefix(v, (*message.Packed).Size)
	})
	check(pb.FullLimit_KIND_RETAINED, "max_retained_memory", memory, routing.MaxRetainedMemory, func() quota.Consumer {
		return quota.FindLargestPrefix(v, (*message.Packed).EstimateMemory)
	})
	check(pb.FullLimit_KIND_SESSIONS, "max_session_memory", v.SessionMemory(), r.quotas.Settings().SessionMemory, func() quota.Consumer {
		return quota.FindLargestUser(quota.MeasureSessions(v))
	})
	for _, l := range r.listeners.List() {
		key := l.Config.Key
		if !key.Type.MQTT() {
			continue
		}
		setting := fmt.Sprintf("listener.%s.%s.max_connections", key.Type, key.Name)
		check(pb.FullLimit_KIND_LISTENER, setting, l.Active, int64(l.Config.MaxConnections), func() quota.Consumer {
			return quota.FindLargestUser(r.sessions.CountByUser(string(key.Type), key.Name))
		})
	}
	return append(list, r.listLargeBacklogs()...)
}

// listLargeBacklogs returns the largest backlog, if the disks will soon have no room for it.
func (r limitReport) listLargeBacklogs() []*pb.FullLimit {
	s := r.diskMonitor.Status()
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
