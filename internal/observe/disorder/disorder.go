// Package disorder counts the decisions to deliver messages although older ones may still arrive. Sessions and groups share one metric,
// so that an operator needs only one alert.
package disorder

import "github.com/mqadmin/mqadmin/internal/observe/metrics"

// Reason says why the order has yielded. Its values are those of a label.
type Reason string

// The reasons.
const (
	// SplitBrain: a node continues without another one that may be serving behind a cut.
	SplitBrain Reason = "split_brain"
	// NodeMissing: a node continues without messages that neither their node nor its replica can provide.
	NodeMissing Reason = "node_missing"
	// QueueFull: a limit of a queue would drop messages if it waited longer.
	QueueFull Reason = "queue_full"
	// Operator: a command has replayed or moved jobs, or has ended the wait for a node.
	Operator Reason = "operator"
)

// Counters has the counter of each reason. The zero value counts nothing.
type Counters struct{ byReason map[Reason]*metrics.Counter }

// NewCounters registers the metric. All Counters of one registry share their values.
func NewCounters(r *metrics.Registry) Counters {
	c := Counters{byReason: map[Reason]*metrics.Counter{}}
	for _, why := range []Reason{SplitBrain, NodeMissing, QueueFull, Operator} {
		c.byReason[why] = r.Counter("order_yielded", "Decisions to deliver the messages of a session or a by_topic group although older ones "+
			"may arrive later. The reason is split_brain, node_missing, queue_full or operator.", metrics.Label{Name: "reason", Value: string(why)})
	}
	return c
}

// Count counts one decision, however many messages it affects. It may be called under any lock.
func (c Counters) Count(why Reason) {
	if counter := c.byReason[why]; counter != nil {
		counter.Inc()
	}
}
