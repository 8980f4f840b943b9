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

// maxErrorLength limits the characters of an error, because a target can quote a payload. For that reason no metric has the text.
const maxErrorLength = 500

// The names of the metrics of a sink.
const (
	unavailableMetric = "sink_unavailable"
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

// describeError returns one short line. Targets keep secrets out of their errors, but a library might quote a URL.
func describeError(err error) string {
	if err == nil {
		return "the target gave no reason"
	}
	line := strings.Join(strings.Fields(redact.URLs(err.Error())), " ")
	return fmt.Sprintf("%.*s", maxErrorLength, strings.ToValidUTF8(line, "\uFFFD"))
}
