package broker

import (
	"context"
	"runtime"
	rtm "runtime/metrics"
	"slices"
	"sync"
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

// wordSize is the size of a word in Erlang's metrics.
const wordSize = 8

// runtimeMetric is a metric of Go's runtime: the sum of some samples minus other samples, divided
// by per.
type runtimeMetric struct {
	kind       metrics.Kind
	name, help string
	plus       []string
	minus      []string
	per        int64
}

// runtimeMetrics returns the metrics of the runtime under the names of VerneMQ, where there is an
// equivalent, and under those of Prometheus' client library for Go.
func runtimeMetrics() []runtimeMetric {
	const (
		total    = "/memory/classes/total:bytes"
		released = "/memory/classes/heap/released:bytes"
		objects  = "/memory/classes/heap/objects:bytes"
		unused   = "/memory/classes/heap/unused:bytes"
		stacks   = "/memory/classes/heap/stacks:bytes"
		threads  = "/memory/classes/os-stacks:bytes"
	)
	return []runtimeMetric{
		{metrics.KindCounter, "system_gc_count", "Completed garbage collections.", []string{"/gc/cycles/total:gc-cycles"}, nil, 1},
		{
			metrics.KindCounter, "system_words_reclaimed_by_gc", "Memory freed by the garbage collector, measured in words of 8 bytes.",
			[]string{"/gc/heap/frees:bytes"},
			nil, wordSize,
		},
		{
			metrics.KindGauge, "system_process_count", "Number of goroutines, the Go counterpart of Erlang processes.",
			[]string{"/sched/goroutines:goroutines"},
			nil, 1,
		},
		{metrics.KindGauge, "system_run_queue", "Goroutines that are waiting for a CPU.", []string{"/sched/goroutines/runnable:goroutines"}, nil, 1},
		{
			metrics.KindGauge, "vm_memory_total", "Memory that the broker has obtained from the operating system, in bytes.",
			[]string{total},
			[]string{released},
			1,
		},
		{metrics.KindGauge, "vm_memory_processes", "Memory used for the heap and stacks, including garbage and unused space, in bytes.", []string{
			objects,
			unused, stacks, threads,
		}, nil, 1},
		{metrics.KindGauge, "vm_memory_processes_used", "Memory used for heap objects (including garbage) and stacks, in bytes.", []string{
			objects, stacks,
			threads,
		}, nil, 1},
		{
			metrics.KindGauge, "vm_memory_system", "Memory that the Go runtime keeps in reserve or uses for its own data, in bytes. " +
				"The value does not include the heap and stack memory that is in use.",
			[]string{total},
			[]string{released, objects, unused, stacks, threads},
			1,
		},

		{
			metrics.KindGauge, "go_gc_heap_live_bytes", "Heap memory that was in use at the last garbage collection, in bytes.",
			[]string{"/gc/heap/live:bytes"},
			nil, 1,
		},
		{
			metrics.KindGauge, "go_gc_heap_goal_bytes", "The heap size that the Go runtime aims for at the end of the next garbage collection, in bytes.",
			[]string{"/gc/heap/goal:bytes"},
			nil, 1,
		},
		{
			metrics.KindGauge, "go_gc_heap_objects_objects", "Number of objects in the heap, including garbage that has not been collected yet.",
			[]string{"/gc/heap/objects:objects"},
			nil, 1,
		},
		{metrics.KindCounter, "go_gc_heap_allocs_bytes", "Bytes allocated on the heap since startup.", []string{"/gc/heap/allocs:bytes"}, nil, 1},
		{metrics.KindCounter, "go_gc_heap_allocs_objects", "Objects allocated on the heap since startup.", []string{"/gc/heap/allocs:objects"}, nil, 1},
		{metrics.KindGauge, "go_memory_classes_heap_objects_bytes", "Size of the objects in the heap in bytes, including garbage that " +
			"has not been collected yet.", []string{objects}, nil, 1},
		{
			metrics.KindGauge, "go_memory_classes_heap_released_bytes", "Heap memory that was returned to the operating system, in bytes.",
			[]string{released},
			nil, 1,
		},
		{metrics.KindGauge, "go_memory_classes_heap_stacks_bytes", "Bytes of goroutine stacks.", []string{stacks}, nil, 1},
		{
			metrics.KindGauge, "go_sched_gomaxprocs_threads", "Number of CPUs that the broker may use at the same time (GOMAXPROCS).",
			[]string{"/sched/gomaxprocs:threads"},
			nil, 1,
		},
		{metrics.KindGauge, "go_sched_threads_total_threads", "Operating system threads of the process.", []string{"/sched/threads/total:threads"}, nil, 1},
	}
}

// registerRuntime registers the metrics of Go's runtime and of the operating system for this
// process, which began at started. Metrics that the system does not provide are left out.
func registerRuntime(r *metrics.Registry, started time.Time) {
	for _, m := range runtimeMetrics() {
		read := func() int64 { return readRuntime(m.plus, m.minus) / m.per }
		if m.kind == metrics.KindCounter {
			r.CounterFunc(m.name, m.help, read)
		} else {
			r.Gauge(m.name, m.help, read)
		}
	}
	r.CounterFunc("system_wallclock", "Milliseconds since startup.", func() int64 { return time.Since(started).Milliseconds() })
	if _, ok := usage(); ok {
		registerUsage(r, started)
	}
	if _, _, ok := processIO(); ok {
		r.CounterFunc("system_io_in", "Bytes read from sockets and files.", func() int64 { in, _, _ := processIO(); return in })
		r.CounterFunc("system_io_out", "Bytes written to sockets and files.", func() int64 { _, out, _ := processIO(); return out })
	}
}

func registerUsage(r *metrics.Registry, started time.Time) {
	r.CounterFunc("system_runtime", "CPU time used by the broker, in milliseconds.", func() int64 { u, _ := usage(); return u.cpu.Milliseconds() })
	r.CounterFunc("system_context_switches", "Context switches of the broker's threads.", func() int64 { u, _ := usage(); return u.switches })
	l := &load{at: started}
	r.Gauge("system_utilization", "Recent CPU usage, as a percentage of the CPUs that the broker may use.", func() int64 {
		u, _ := usage()
		return l.percent(time.Now(), u.cpu)
	})
}

// readRuntime returns the sum of the samples plus without that of minus.
func readRuntime(plus, minus []string) int64 {
	s := make([]rtm.Sample, 0, len(plus)+len(minus))
	for _, n := range slices.Concat(plus, minus) {
		s = append(s, rtm.Sample{Name: n})
	}
	rtm.Read(s)
	var sum int64
	for i := range s {
		if s[i].Value.Kind() != rtm.KindUint64 {
			continue // a later Go may have dropped it
		}
		v := int64(s[i].Value.Uint64())
		if i >= len(plus) {
			v = -v
		}
		sum += v
	}
	return sum
}

// processUsage has the CPU time, memory and files of the process.
type processUsage struct {
	cpu      time.Duration
	switches int64
}

// load computes utilization over at least a second, so that exporters which
// read at the same time do not take each other's measure.
type load struct {
	mu   sync.Mutex
	at   time.Time
	cpu  time.Duration
	last int64
}

func (l *load) percent(now time.Time, cpu time.Duration) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if wall := now.Sub(l.at); wall >= time.Second {
		l.last = int64(100 * (cpu - l.cpu) / (wall * time.Duration(runtime.GOMAXPROCS(0))))
		l.at, l.cpu = now, cpu
	}
	return l.last
}

// cpuTime returns the CPU time of this process, 0 if the system does not provide it.
func cpuTime() time.Duration {
	u, _ := usage()
	return u.cpu
}
