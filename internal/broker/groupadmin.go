package broker

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
)

func (b *Broker) newGroupMonitor() *groupstats.Monitor {
	return groupstats.NewMonitor(groupstats.Config{
		Node: b.name, Reports: b.groups.SelectReports, Metrics: b.metrics, ReportSink: b.sinks.Report,
		Declarations: b.meta.DeclarationsFrom, FindDeclaration: b.declarations().Find,
		ListWaits:    b.listWaits,
		FindFailure:  b.workers.FindFailure,
		MaxMonitored: func() int { return b.live.Config().Int("max_monitored_groups") },
		DescribeHold: func() (string, time.Time) { return b.cluster.Failover.DescribeHold() }, // b.cluster is created later
	})
}

// listWaits is for the parts that are created before b.cluster.
func (b *Broker) listWaits() waits.List { return b.cluster.ListWaits() }

func (b *Broker) declarations() *cluster.Declarations {
	return &cluster.Declarations{Meta: b.meta, Max: func() int { return b.live.Config().Int("max_declared_groups") }}
}
