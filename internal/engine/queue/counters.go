package queue

import "github.com/mqadmin/mqadmin/internal/observe/metrics"

// counters are the metrics of a Manager.
type counters struct {
	setup, teardown, initialized     *metrics.Counter
	messagesIn, messagesOut          *metrics.Counter
	dropped, droppedBytes            *metrics.Counter // for a limit; droppedBytes are those for a limit in bytes
	heavyWindows                     *metrics.Counter
	expired, unhandled, purged       *metrics.Counter
	storeErrors                      *metrics.Counter
	sharedLost                       *metrics.Counter
	inboundForgotten, dedupForgotten *metrics.Counter
}

func (m *Manager) registerMetrics(r *metrics.Registry) {
	m.setup = r.Counter("queue_setup", "Queues made for sessions, or found in the message store at the start.")
	m.teardown = r.Counter("queue_teardown", "Queues removed because their session ended.")
	m.initialized = r.Counter("queue_initialized_from_storage", "Queues of durable sessions found in the message store at the start.")
	m.messagesIn = r.Counter("queue_message_in", "Messages that queues accepted or dropped for a limit.")
	m.messagesOut = r.Counter("queue_message_out", "Messages that queues gave to connections, repetitions included.")
	m.dropped = r.Counter("queue_message_drop", "Messages dropped because a queue was at its limit.")
	m.droppedBytes = r.Counter("queue_message_drop_bytes", "Messages dropped because a queue had as many bytes as it may (max_online_bytes, max_offline_bytes); queue_message_drop counts them, too.")
	m.heavyWindows = r.Counter("queue_window_full_bytes", "Times that the messages in flight to a client reached their limit in bytes (max_inflight_bytes, for a persistent session also max_online_bytes), so that further ones had to wait.")
	m.expired = r.Counter("queue_message_expired", "Messages whose expiry passed before they were sent.")
	m.unhandled = r.Counter("queue_message_unhandled", "Messages that ended with their session, or came for an offline one and are not kept: of QoS 0, or of online_only_topics.")
	m.purged = r.Counter("queue_message_purged", "Waiting messages that operators have deleted (queue purge).")
	m.storeErrors = r.Counter("queue_store_errors", "Changes of queues that the message store refused.")
	m.sharedLost = r.Counter("queue_shared_message_lost", "QoS 2 messages of shared subscriptions in flight when their session ended.")
	m.inboundForgotten = r.Counter("queue_inbound_forgotten", "QoS 2 messages that a client may publish twice because its session is shared by several connections.")
	m.dedupForgotten = r.Counter("queue_given_forgotten", "Times that a session forgot what it had of a node, or got a QoS 2 message older than all that it remembers of one, which may have been a repetition (max_remembered_nodes, max_remembered_messages).")
	r.Gauge("queue_processes", "Queues of this node, one per session.", func() int64 { return int64(m.Len()) })
	r.Gauge("queue_message_waiting", "Messages that wait in the queues, those in flight not included.", m.Waiting)
}
