package metrics

// Disorder is the reason for a decision to deliver messages although older ones may still arrive. Its values are those of a label.
type Disorder string

// The reasons.
const (
	// DisorderSplitBrain: a node continues without another one that may be serving behind a cut.
	DisorderSplitBrain Disorder = "split_brain"
	// DisorderNodeMissing: a node continues without messages that neither their node nor its replica can provide.
	DisorderNodeMissing Disorder = "node_missing"
	// DisorderQueueFull: a limit of a queue would drop messages if it waited longer.
	DisorderQueueFull Disorder = "queue_full"
	// DisorderOperator: a command has replayed or moved jobs, or has ended the wait for a node.
	DisorderOperator Disorder = "operator"
)

// DisorderCounters has the counter of each reason. Sessions and groups share one metric, so that an operator needs only
// one alert. The zero value counts nothing.
type DisorderCounters struct{ byReason map[Disorder]*Counter }

// NewDisorderCounters registers the metric. All DisorderCounters of one registry share their values.
func NewDisorderCounters(r *Registry) DisorderCounters {
	c := DisorderCounters{byReason: map[Disorder]*Counter{}}
	for _, why := range []Disorder{DisorderSplitBrain, DisorderNodeMissing, DisorderQueueFull, DisorderOperator} {
		c.byReason[why] = r.Counter("order_yielded", "Decisions to deliver the messages of a session or a by_topic group although older ones "+
			"may arrive later. The reason is split_brain, node_missing, queue_full or operator.", Label{Name: "reason", Value: string(why)})
	}
	return c
}

// Count counts one decision, however many messages it affects. It may be called under any lock.
func (c DisorderCounters) Count(why Disorder) {
	if counter := c.byReason[why]; counter != nil {
		counter.Inc()
	}
}
