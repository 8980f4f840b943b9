package broker

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/exporter"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// exportMetrics publishes on $SYS and pushes to Graphite, as the settings say,
// until ctx ends.
func (b *Broker) exportMetrics(ctx context.Context, group *errgroup.Group) {
	b.secrets.measureCertificates()
	tree := exporter.NewSysTree(exporter.SysTreeConfig{
		Node: b.name, Settings: b.settings.systreeSettings, Samples: b.metrics.Samples,
		IsReady: b.router.IsReady, Publish: func(m *message.Message, done func(error)) { b.sessions.Publish(m, true, done) },
		Metrics: b.metrics, Logger: b.log.With("part", "systree"),
	})
	pusher := exporter.NewGraphite(exporter.GraphiteConfig{
		Settings: b.settings.graphiteSettings, Samples: b.metrics.Samples,
		Dial: b.sys.Dial, Metrics: b.metrics, Logger: b.log.With("part", "graphite"),
	})
	group.Go(func() error { keepHistory(ctx, b.history); return nil })
	group.Go(func() error { b.groupMonitor.Run(ctx); return nil })
	group.Go(func() error { b.console.run(ctx); return nil })
	group.Go(func() error { tree.Run(ctx); return nil })
	group.Go(func() error { pusher.Run(ctx); return nil })
}

// The history of metrics is of an hour.
const (
	historyInterval = 10 * time.Second
	historySamples  = int(time.Hour / historyInterval)
)

// newHistory returns the history of the metrics that the console draws.
func newHistory(r *metrics.Registry) *metrics.History {
	isRefusal := func(labels []metrics.Label) bool {
		return !slices.ContainsFunc(labels, func(l metrics.Label) bool { return l.Value == "success" })
	}
	isUnavailable := func(labels []metrics.Label) bool {
		return slices.ContainsFunc(labels, func(l metrics.Label) bool { return l.Value == "server_unavailable" })
	}
	return metrics.NewHistory(r, historySamples,
		metrics.Figure{Name: "mqtt_publish_received"}, metrics.Figure{Name: "mqtt_publish_sent"}, metrics.Figure{Name: "worker_jobs_sent"},
		metrics.Figure{Name: "mqtt_connect_received"}, metrics.Figure{Name: "mqtt_connack_refused", Metric: "mqtt_connack_sent", Counts: isRefusal},
		metrics.Figure{Name: "queue_message_drop"}, metrics.Figure{Name: "queue_message_expired"}, metrics.Figure{Name: "queue_message_unhandled"},
		metrics.Figure{Name: "queue_message_waiting"}, metrics.Figure{Name: "total_active_connections"},
		metrics.Figure{Name: "mqtt_connack_unavailable", Metric: "mqtt_connack_sent", Counts: isUnavailable})
}

// keepHistory takes samples until ctx ends.
func keepHistory(ctx context.Context, history *metrics.History) {
	tick := time.NewTicker(historyInterval)
	defer tick.Stop()
	for {
		history.Take(time.Now())
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
