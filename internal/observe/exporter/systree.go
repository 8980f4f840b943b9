// Package exporter sends the metrics of a node at regular intervals: to the topics under $SYS, and to a Graphite server.
package exporter

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// SysTreeSettings are the systree_ settings.
type SysTreeSettings struct {
	Enabled bool
	// Interval lies between two rounds; the first one is a second after the
	// start.
	Interval   time.Duration
	Mountpoint string
	QoS        byte
	Retain     bool
}

// SysTreeConfig has the settings and collaborators of a SysTree.
type SysTreeConfig struct {
	// Node is the name after $SYS/.
	Node string
	// Settings are asked for every second at least, so that changes take effect.
	Settings func() SysTreeSettings
	// Samples returns the metrics to publish.
	Samples func() []metrics.Sample
	// IsReady reports whether messages can be routed yet.
	IsReady func() bool
	// Publish routes a message, with or without a majority; done is called once.
	Publish func(m *message.Message, done func(error))
	Metrics *metrics.Registry
	Logger  *slog.Logger
}

// sysTreeTick is how often settings are read, at least.
const sysTreeTick = time.Second

// SysTree publishes the metrics of a node under $SYS/<node>/, for operators who have only an MQTT client. The messages are
// routed like those that a plugin publishes. Clients cannot publish under $SYS.
type SysTree struct {
	cfg    SysTreeConfig
	prefix string
	// left are the messages of the last round that are still on their way.
	left            atomic.Int64
	late, failed    *metrics.Counter
	loggedAsFailing atomic.Bool
}

// NewSysTree returns a SysTree that publishes nothing yet.
func NewSysTree(cfg SysTreeConfig) *SysTree {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &SysTree{
		cfg: cfg, prefix: "$SYS/" + level(cfg.Node) + "/",
		late:   cfg.Metrics.Counter("systree_rounds_skipped", "Updates of the $SYS topics that were skipped because the previous update was still being delivered."),
		failed: cfg.Metrics.Counter("systree_publish_errors", "Messages on $SYS topics that could not be routed."),
	}
}

// level makes one level of a topic out of a name.
func level(name string) string {
	return strings.NewReplacer("/", "_", "+", "_", "#", "_").Replace(name)
}

// Run publishes until ctx ends.
func (t *SysTree) Run(ctx context.Context) {
	timer := time.NewTimer(sysTreeTick)
	defer timer.Stop()
	var last time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		s := t.cfg.Settings()
		due := time.Until(last.Add(s.Interval))
		if s.Enabled && due <= 0 && t.cfg.IsReady() {
			last, due = time.Now(), s.Interval
			t.round(s)
		}
		if due <= 0 { // not now
			due = sysTreeTick
		}
		timer.Reset(min(due, sysTreeTick))
	}
}

// round publishes every metric once, unless the round before is not over: how
// much can be on its way is bounded.
func (t *SysTree) round(s SysTreeSettings) {
	if t.left.Load() > 0 {
		t.late.Inc()
		return
	}
	for _, sample := range metrics.Aggregate(t.cfg.Samples()) {
		for _, v := range sample.Flat() {
			t.left.Add(1)
			t.cfg.Publish(&message.Message{
				Mountpoint: s.Mountpoint, Topic: t.prefix + strings.ReplaceAll(v.Name, "_", "/"),
				Payload: strconv.AppendInt(nil, v.Value, 10), QoS: s.QoS, Retain: s.Retain,
			}, t.published)
		}
	}
}

// published takes the end of one message; failures are logged once until it
// works again.
func (t *SysTree) published(err error) {
	if err != nil {
		t.failed.Inc()
		if !t.loggedAsFailing.Swap(true) {
			t.cfg.Logger.Warn("could not route the broker's $SYS messages to their subscribers", "error", err)
		}
	} else {
		t.loggedAsFailing.Store(false)
	}
	t.left.Add(-1)
}
