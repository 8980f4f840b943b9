package sink

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// These limit the characters of an error, because a target can quote a payload.
const (
	maxErrorLength = 500
	maxLabelLength = 200
)

// The names of the metrics of a sink.
const (
	unavailableMetric = "sink_unavailable"
	errorMetric       = "sink_error"
	outagesMetric     = "sink_outages"
	writesMetric      = "sink_writes"
	failuresMetric    = "sink_attempts_failed"
)

// status is what operators see of a sink on this node. It outlives the runner, which is replaced when the sink changes.
type status struct {
	registry                  *metrics.Registry
	labels                    []metrics.Label
	outages, writes, failures *metrics.Counter

	mu     sync.Mutex // guards report
	report groupinfo.SinkReport

	// errorLabels are those of the series of errorMetric, or nil. Only one goroutine at a time changes a status.
	errorLabels []metrics.Label
}

func newStatus(key groupinfo.Key, registry *metrics.Registry) *status {
	labels := []metrics.Label{{Name: "group", Value: key.Name}, {Name: "topic", Value: key.Filter}, {Name: "mountpoint", Value: key.Mountpoint}}
	s := &status{
		registry: registry, labels: labels, report: groupinfo.SinkReport{State: groupinfo.SinkStarting, Since: time.Now()},
		outages:  registry.Counter(outagesMetric, "Times that the target of a sink has become unavailable, however briefly.", labels...),
		writes:   registry.Counter(writesMetric, "Batches or requests that a sink has sent to its target.", labels...),
		failures: registry.Counter(failuresMetric, "Attempts of a sink that have failed and count against the delivery limit.", labels...),
	}
	registry.Gauge(unavailableMetric, "1 if the target of a sink takes no jobs from this node.", func() int64 {
		if s.read().State == groupinfo.SinkUnavailable {
			return 1
		}
		return 0
	}, labels...)
	return s
}

func (s *status) removeMetrics() {
	s.exportError("")
	for _, name := range []string{unavailableMetric, outagesMetric, writesMetric, failuresMetric} {
		s.registry.Remove(name, s.labels...)
	}
}

func (s *status) read() groupinfo.SinkReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.report
}

func (s *status) setState(state groupinfo.SinkState) {
	if state != groupinfo.SinkUnavailable {
		s.exportError("")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.report.State != state {
		s.report.State, s.report.Since = state, time.Now()
	}
}

func (s *status) setError(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report.Error, s.report.ErrorAt = text, time.Now()
}

func (s *status) recordAttempt(outcomes []Outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(outcomes, func(o Outcome) bool { return o.Verdict == Stored }) {
		s.report.SuccessAt, s.report.FailingSince = time.Now(), time.Time{}
	} else if s.report.FailingSince.IsZero() {
		s.report.FailingSince = time.Now()
	}
}

// exportError lets an alert quote the cause of an outage. The empty text removes the series.
func (s *status) exportError(text string) {
	if s.errorLabels != nil {
		s.registry.Remove(errorMetric, s.errorLabels...)
		s.errorLabels = nil
	}
	if text != "" {
		s.errorLabels = append(slices.Clone(s.labels), metrics.Label{Name: "error", Value: fmt.Sprintf("%.*s", maxLabelLength, text)})
		s.registry.Gauge(errorMetric, "1, with the last error as a label, during an outage of a sink's target.", func() int64 { return 1 }, s.errorLabels...)
	}
}

// describeError returns one short line. Targets keep secrets out of their errors, but a library might quote a URL.
func describeError(err error) string {
	if err == nil {
		return "the target gave no reason"
	}
	line := strings.Join(strings.Fields(redact.URLs(err.Error())), " ")
	return fmt.Sprintf("%.*s", maxErrorLength, strings.ToValidUTF8(line, "\uFFFD"))
}
