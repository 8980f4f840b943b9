package bridge

import (
	"fmt"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// reason is why a message did not cross a bridge. The names are part of the admin API.
type reason string

// The reasons for which the bridge itself does not forward messages. Its queue has those of package loss.
const (
	reasonRefused       reason = "refused"       // with a reason code that is final
	reasonUndeliverable reason = "undeliverable" // it failed again and again while others crossed
	reasonTooLarge      reason = "too_large"
	reasonInvalidTopic  reason = "invalid_topic"
	reasonNoRule        reason = "no_rule"      // the rules have changed since it was queued
	reasonTooSlow       reason = "too_slow"     // QoS 0 beyond maxBuffered
	reasonOffline       reason = "offline"      // QoS 0 when the connection ended
	reasonNotRetained   reason = "not_retained" // a large retained message could not be read from disk
	reasonExpired       reason = "expired"
)

// counters are the metrics of one bridge.
type counters struct {
	sent, received [3]*metrics.Counter // by QoS
	dropped        *metrics.Counter
}

func newCounters(m *metrics.Registry, name string) (c counters) {
	l := metrics.Label{Name: "bridge", Value: name}
	for qos := range 3 {
		q := metrics.Label{Name: "qos", Value: strconv.Itoa(qos)}
		c.sent[qos] = m.Counter("bridge_publish_sent", "Messages that bridges sent to the remote broker.", l, q)
		c.received[qos] = m.Counter("bridge_publish_received", "Messages that bridges received from the remote broker.", l, q)
	}
	c.dropped = m.Counter("bridge_messages_dropped", "Messages that a bridge dropped. To see why the messages were dropped, run `mqadmin bridge show`.", l)
	return c
}

// Losses counts the messages that did not cross the bridges of this node, by session and reason. It exists for the
// whole run of the broker, because a bridge's queue also drops messages while the bridge is not running.
type Losses struct {
	ledger *loss.Ledger

	mu sync.Mutex // guards by; it is taken under the locks of queues
	by map[message.SessionID]*tally
}

// tally has the losses of one bridge.
type tally struct {
	byReason map[string]uint64
	metric   *metrics.Counter // nil until the bridge is configured
	unshown  int              // losses before that
}

// NewLosses returns Losses that include what the queues of bridges report to ledger.
func NewLosses(ledger *loss.Ledger) *Losses {
	l := &Losses{ledger: ledger, by: map[message.SessionID]*tally{}}
	ledger.Observe(func(x loss.Loss) {
		switch x.Reason {
		case loss.QueueFull, loss.Expired, loss.Offline, loss.SessionEnded, loss.Purged, loss.NotAuthorized:
			if x.Client.IsBridge() {
				l.count(x.Client, x.Reason.String(), max(x.Messages, 1))
			}
		default: // not of a queue
		}
	})
	return l
}

// findTally returns the tally of a session. The caller has locked l.mu.
func (l *Losses) findTally(id message.SessionID) *tally {
	if l.by[id] == nil {
		l.by[id] = &tally{byReason: map[string]uint64{}}
	}
	return l.by[id]
}

func (l *Losses) count(id message.SessionID, why string, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.findTally(id)
	t.byReason[why] += uint64(n)
	if t.metric == nil {
		t.unshown += n
		return
	}
	t.metric.Add(n)
}

// setMetric lets a counter show the losses of a session.
func (l *Losses) setMetric(id message.SessionID, metric *metrics.Counter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.findTally(id)
	metric.Add(t.unshown)
	t.metric, t.unshown = metric, 0
}

// add counts a message that a bridge has dropped.
func (l *Losses) add(id message.SessionID, why reason, topic string) {
	x := loss.Loss{Reason: loss.Expired, Client: id, Topic: topic}
	if why != reasonExpired { // which the observer counts
		x.Reason = loss.BridgeDropped
		l.count(id, string(why), 1)
	}
	l.ledger.Add(x)
}

// read returns the losses of a session by reason.
func (l *Losses) read(id message.SessionID) map[string]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.findTally(id).byReason)
}

// explainEvery limits the log lines about dropped messages.
const explainEvery = 10 * time.Second

// countLoss counts a message that does not cross, and logs it if it has a cause. The caller holds relay.mu.
func (b *bridge) countLoss(why reason, topic, cause string) {
	b.losses.add(b.session(), why, topic)
	if cause != "" {
		b.explain("a bridge has dropped a message", why, topic, cause)
	}
}

// reportKept reports a message that does not cross, and stays in the queue. The caller holds relay.mu.
func (b *bridge) reportKept(why reason, topic, cause string) {
	b.setError(fmt.Sprintf("message on topic %s was set aside: %s", topic, cause))
	b.explain("a bridge has set a message aside, and tries it again after mqadmin bridge start", why, topic, cause)
}

// explain logs each message that the bridge has given up after several attempts, and the others now and then.
func (b *bridge) explain(text string, why reason, topic, cause string) {
	if why != reasonUndeliverable && time.Since(b.explainedAt) < explainEvery {
		b.unexplained++
		return
	}
	b.log.Warn(text, "topic", topic, "reason", string(why), "cause", cause, "not_logged_before", b.unexplained)
	b.explainedAt, b.unexplained = time.Now(), 0
}
