package queue

import (
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// counters are the metrics of a Manager. registerMetrics has their meanings.
type counters struct {
	setup, teardown, initialized         *metrics.Counter
	messagesIn, messagesOut              *metrics.Counter
	dropped, droppedBytes                *metrics.Counter // for a limit; droppedBytes are those for a limit in bytes
	heavyWindows                         *metrics.Counter
	expired, unhandled, purged, withheld *metrics.Counter
	storeErrors                          *metrics.Counter
	inboundForgotten, sharedLost         *metrics.Counter
	droppedMemory, tooSlow               *metrics.Counter
}

func (m *Manager) registerMetrics(r *metrics.Registry) {
	m.setup = r.Counter("queue_setup", "Queues created for sessions, including the queues that were restored from the message store at startup.")
	m.teardown = r.Counter("queue_teardown", "Queues removed because their session ended.")
	m.initialized = r.Counter("queue_initialized_from_storage", "Queues of durable sessions restored from the message store at startup.")
	m.messagesIn = r.Counter("queue_message_in", "Messages that were routed to queues. "+
		"The count includes messages that a queue then dropped because of a limit. A job counts when it enters its shared group, and each time that it returns.")
	m.messagesOut = r.Counter("queue_message_out", "Messages passed from queues to connections, including retransmissions. "+
		"A job counts on the node where it has waited, when its group dispatches it.")
	m.dropped = r.Counter("queue_message_drop", "Messages dropped because a queue was at its limit.")
	m.droppedBytes = r.Counter("queue_message_drop_bytes", "Messages dropped because a queue had reached max_online_bytes or max_offline_bytes. "+
		"These messages are also counted in queue_message_drop.")
	m.droppedMemory = r.Counter("queue_message_drop_memory", "QoS 0 messages dropped because the node was short of memory; see memory_budget. "+
		"These messages are also counted in queue_message_drop.")
	m.tooSlow = r.Counter("queue_client_too_slow", "Clients with a clean session that were disconnected because they did not make room in their full queue.")
	m.heavyWindows = r.Counter("queue_window_full_bytes", "Number of times that delivery to a client paused because its in-flight "+
		"messages reached max_inflight_bytes or their share of memory_budget. "+
		"For a durable session, the metric also counts pauses that are caused by max_online_bytes.")
	m.expired = r.Counter("queue_message_expired", "Messages that expired before they were sent.")
	m.unhandled = r.Counter("queue_message_unhandled", "Messages discarded because their session ended. "+
		"The count also includes messages that the broker does not queue for offline sessions. "+
		"These are QoS 0 messages and messages that match online_only_topics.")
	m.withheld = r.Counter("mqtt_publish_withheld", "Times that a message was not sent because the client was not authorized for "+
		"its subscription or its topic. A QoS 1 or 2 message of a suspended subscription stays in the queue, and is counted again whenever it is checked.")
	m.purged = r.Counter("queue_message_purged", "Queued messages that were deleted with `mqadmin queue purge`.")
	m.storeErrors = r.Counter("queue_store_errors", "Queue updates that the message store failed to write.")
	m.sharedLost = r.Counter("queue_shared_message_lost", "QoS 2 messages of shared subscriptions that were in flight when their session ended.")
	m.inboundForgotten = r.Counter("queue_inbound_forgotten", "QoS 2 messages that may have been published twice, because several "+
		"connections share the publisher's session.")
	r.Counter("queue_given_forgotten", "Always 0, because a session recognizes a repeated message regardless of its age.")
	r.Gauge("queue_processes", "Queues on this node, one per session.", func() int64 { return int64(m.Len()) })
	r.Gauge("queue_message_waiting", "Messages waiting in sessions and groups, excluding those in flight.", func() int64 {
		if m.groups == nil {
			return m.Waiting()
		}
		return m.Waiting() + m.groups.CountWaiting()
	})
}

// CountGroupDrop adds a message that a shared group has dropped to the metrics of the queues.
func (m *Manager) CountGroupDrop(why loss.Reason) { m.countDrop(why) }

func (m *Manager) countDrop(why loss.Reason) {
	switch why { //nolint:exhaustive // the other reasons have no metric of their own
	case loss.QueueFull:
		m.dropped.Inc()
	case loss.Expired:
		m.expired.Inc()
	case loss.Purged:
		m.purged.Inc()
	}
}

// CountWithheld counts messages that were withheld before they reached a queue.
func (m *Manager) CountWithheld(n int) { m.withheld.Add(n) }
