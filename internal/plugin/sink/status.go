package sink

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

// maxErrorLength limits the characters of an error, because a target can quote a payload. For that reason no metric has the text.
const maxErrorLength = 500

// slowdownTime is the time for which a slowdown is shown.
const slowdownTime = time.Minute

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

	mu     sync.Mutex // guards the fields below
	report groupinfo.SinkReport
	// slowedAt is the time of report.Slowdown.
	slowedAt time.Time
	// stalls has the writes that wait for the end of an outage, with the time of their first report.
	stalls map[*worker.Attempt]time.Time
}

func newStatus(key groupinfo.Key, registry *metrics.Registry) *status {
	labels := []metrics.Label{{Name: "group", Value: key.Name}, {Name: "topic", Value: key.Filter}, {Name: "mountpoint", Value: key.Mountpoint}}
	s := &status{
		registry: registry, labels: labels, stalls: map[*worker.Attempt]time.Time{},
		report:   groupinfo.SinkReport{State: groupinfo.SinkStarting, Since: time.Now()},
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
	r := s.report
	if time.Since(s.slowedAt) > slowdownTime {
		r.Slowdown = ""
	}
	for _, since := range s.stalls {
		if r.State != groupinfo.SinkUnavailable || since.Before(r.Since) {
			r.State, r.Since = groupinfo.SinkUnavailable, since
		}
	}
	return r
}

// recordStall shows an outage until endStall is called.
func (s *status) recordStall(write *worker.Attempt, cause string) (isNewOutage bool) {
	s.setError(cause)
	s.mu.Lock()
	defer s.mu.Unlock()
	if isNewOutage = len(s.stalls) == 0 && s.report.State != groupinfo.SinkUnavailable; isNewOutage {
		s.outages.Inc()
	}
	s.stalls[write] = cmp.Or(s.stalls[write], time.Now())
	return isNewOutage
}

func (s *status) endStall(write *worker.Attempt) (hadStalled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, hadStalled = s.stalls[write]
	delete(s.stalls, write)
	return hadStalled
}

func (s *status) setSlowdown(cause string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report.Slowdown, s.slowedAt = cause, time.Now()
}

func (s *status) setUpkeep(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.report.UpkeepError = ""; err != nil {
		s.report.UpkeepError = describeError(err)
	}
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
	return redact.Summarize(err.Error(), maxErrorLength)
}
