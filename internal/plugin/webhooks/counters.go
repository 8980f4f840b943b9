package webhooks

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// counters are VerneMQ's for each hook, and others that distinguish refusals from failures of an
// endpoint.
type counters struct {
	of [vernemq.HookCount]hookCounters
	// failures: no usable answer. refusals: the answer was no. skipped: not asked, because
	// the endpoint is away.
	failures, refusals, skipped, dropped *metrics.Counter
}

type hookCounters struct {
	requests, errors, sent *metrics.Counter
	// Only auth_on_register has the fields below.
	cancelled, timeouts, elapsed *metrics.Counter
}

func newCounters(m *metrics.Registry, p *Plugin) *counters {
	c := &counters{
		failures: m.Counter("webhooks_endpoint_failures", "Webhook calls that failed because the endpoint was unreachable, was "+
			"too slow, or returned an invalid response."),
		refusals: m.Counter("webhooks_endpoint_refusals", "Webhook calls that the endpoint answered with a refusal."),
		skipped:  m.Counter("webhooks_endpoint_skipped", "Webhook calls that were skipped because the endpoint had failed several times in a row."),
		dropped: m.Counter("webhooks_notifications_dropped", "Webhook notifications dropped because vmq_webhooks.max_notifications or "+
			"max_notification_bytes was reached."),
	}
	for h := range vernemq.HookCount {
		name := "webhooks_" + h.String()
		c.of[h] = hookCounters{
			requests: m.Counter(name+"_requests", "Webhook calls for the hook "+h.String()+"."),
			errors:   m.Counter(name+"_errors", "Webhook calls for the hook "+h.String()+" that either failed or were refused by the endpoint."),
			sent:     m.Counter(name+"_bytes_sent", "Total size in bytes of the request bodies sent to webhooks for the hook "+h.String()+"."),
		}
		if h == vernemq.AuthOnRegister || h == vernemq.AuthOnRegister5 {
			c.of[h].cancelled = m.Counter(name+"_cancelled", "Webhook calls for the hook "+h.String()+" that were cancelled "+
				"because the client disconnected.")
			c.of[h].timeouts = m.Counter(name+"_timeouts", "Webhook calls for the hook "+h.String()+" that timed out.")
			c.of[h].elapsed = m.Counter(name+"_elapsed_ms", "Total duration of the webhook calls for the hook "+h.String()+", in milliseconds.")
		}
	}
	for _, h := range []string{"on_message_drop", "on_topic_unsubscribed", "on_config_change"} { // VerneMQ has them, always 0
		m.Counter("webhooks_"+h+"_requests", "Always 0, because the broker does not call webhooks for the hook "+h+".")
		m.Counter("webhooks_"+h+"_errors", "Always 0, like webhooks_"+h+"_requests.")
		m.Counter("webhooks_"+h+"_bytes_sent", "Always 0, like webhooks_"+h+"_requests.")
	}
	m.Gauge("webhooks_notifications_waiting", "Notifications that are waiting to be sent to webhook endpoints.",
		func() int64 { return int64(p.notices.waiting()) })
	m.Gauge("webhooks_endpoints_away", "Webhook endpoints that are down. "+
		"An endpoint is down if it has failed several times in a row and has not responded since.",
		p.countDownEndpoints)
	m.Gauge("webhooks_cache_entries", "Cached responses of webhook endpoints.", func() int64 { return int64(p.cache.len()) })
	return c
}

// countDownEndpoints returns the number of endpoints that are left alone.
func (p *Plugin) countDownEndpoints() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := int64(0)
	for _, t := range p.targets {
		if t.breaker.Err() != nil {
			n++
		}
	}
	return n
}

// countCall counts a call that has ended.
func (c *counters) countCall(h vernemq.Hook, size int, took time.Duration, f *fault) {
	of := &c.of[h]
	of.requests.Inc()
	of.sent.Add(size)
	if f != nil && !f.clientLeft {
		of.errors.Inc()
		f.counted = true
	}
	if of.elapsed == nil {
		return
	}
	of.elapsed.Add(int(took.Milliseconds()))
	switch {
	case f == nil:
	case f.clientLeft:
		of.cancelled.Inc()
	case f.slow:
		of.timeouts.Inc()
	}
}
