package broker

import (
	"fmt"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/quota"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// listFullLimits returns the limits of which less than a tenth is left, and the quotas that have recently applied.
func (b *Broker) listFullLimits() []*pb.FullLimit {
	list := b.quotas.ListExceeded()
	check := func(kind pb.FullLimit_Kind, setting string, used, limit int64, findLargest func() quota.Consumer) {
		if limit <= 0 || used < limit-limit/10 {
			return
		}
		c := findLargest()
		list = append(list, &pb.FullLimit{
			Kind: kind, Name: setting, Used: used, Limit: limit, Consumer: strings.ToValidUTF8(c.Name, "?"), Mountpoint: c.Mountpoint, Consumed: c.Amount,
		})
	}
	v, routing := b.meta.View(), b.settings.routing.Load()
	bytes, memory := b.router.MeasureRetained()
	check(pb.FullLimit_KIND_RETAINED, "max_retained_bytes", bytes, routing.MaxRetainedBytes, func() quota.Consumer {
		return quota.FindLargestPrefix(v, (*message.Packed).Size)
	})
	check(pb.FullLimit_KIND_RETAINED, "max_retained_memory", memory, routing.MaxRetainedMemory, func() quota.Consumer {
		return quota.FindLargestPrefix(v, (*message.Packed).EstimateMemory)
	})
	check(pb.FullLimit_KIND_SESSIONS, "max_session_memory", v.SessionMemory(), b.quotas.Settings().SessionMemory, func() quota.Consumer {
		return quota.FindLargestUser(quota.MeasureSessions(v))
	})
	for _, l := range b.listeners.List() {
		key := l.Config.Key
		if !key.Type.MQTT() {
			continue
		}
		setting := fmt.Sprintf("listener.%s.%s.max_connections", key.Type, key.Name)
		check(pb.FullLimit_KIND_LISTENER, setting, l.Active, int64(l.Config.MaxConnections), func() quota.Consumer {
			return quota.FindLargestUser(b.sessions.CountByUser(string(key.Type), key.Name))
		})
	}
	return append(list, b.listLargeBacklogs()...)
}
