package hook

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Notifier notifies plugins of events that occur under locks, for example of queues,
// where a call of a plugin must not wait. The events wait in one queue, in their
// order. If it is full, events are dropped and counted in plugin_events_dropped.
// Events of unused hooks are not queued. A nil Notifier does nothing.
type Notifier struct {
	chain   *Chain
	queue   chan func()
	dropped *metrics.Counter
}

// NewNotifier returns a Notifier for the plugins of c, with room for size events. Run must
// be called.
func NewNotifier(c *Chain, size int, m *metrics.Registry) *Notifier {
	return &Notifier{
		chain: c, queue: make(chan func(), size),
		dropped: m.Counter("plugin_events_dropped", "Events about queues and sessions that were not passed to plugins, because the "+
			"number of waiting events had reached max_plugin_events."),
	}
}

// Run notifies the plugins until ctx ends.
func (n *Notifier) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case notify := <-n.queue:
			notify()
		}
	}
}

// has reports whether a plugin uses the hook.
func (n *Notifier) has(p Point) bool { return n != nil && n.chain.Has(p) }

// put queues one event.
func (n *Notifier) put(notify func()) {
	select {
	case n.queue <- notify:
	default:
		n.dropped.Inc()
	}
}

// MessageDrop queues on_message_drop.
func (n *Notifier) MessageDrop(id message.SessionID, m *message.Message, qos byte, reason string) {
	if n.has(PointOnMessageDrop) {
		n.put(func() { n.chain.OnMessageDrop(&Message{Session: id, Message: m, QoS: qos, Reason: reason}) })
	}
}

// OfflineMessage queues on_offline_message.
func (n *Notifier) OfflineMessage(id message.SessionID, m *message.Message, qos byte) {
	if n.has(PointOnOfflineMessage) {
		n.put(func() { n.chain.OnOfflineMessage(&Message{Session: id, Message: m, QoS: qos}) })
	}
}

// SessionExpired queues on_session_expired, and on_topic_unsubscribed for the filters of
// the session.
func (n *Notifier) SessionExpired(id message.SessionID, subs []message.Subscription) {
	if n.has(PointOnSessionExpired) {
		n.put(func() { n.chain.OnSessionExpired(id) })
	}
	if n.has(PointOnTopicUnsubscribed) {
		if filters := Filters(subs); len(filters) > 0 {
			n.put(func() { n.chain.OnTopicUnsubscribed(id, filters) })
		}
	}
}

// WillPublished queues on_publish and the call of the Interceptor for the will of a client.
func (n *Notifier) WillPublished(id message.SessionID, username string, m *message.Message) {
	if n != nil && n.chain.Interests().TracksWills {
		n.put(func() { n.chain.OnWillSent(&Client{ID: id, Username: username, HasUsername: username != ""}, m) })
	}
	if n.has(PointOnPublish) {
		n.put(func() {
			n.chain.OnPublish(&Publish{
				Client: Client{ID: id}, Mountpoint: m.Mountpoint, Topic: m.Topic, Payload: m.Payload,
				QoS: m.QoS, Retain: m.Retain, Will: true, Properties: m.Properties,
			})
		})
	}
}

// Filters returns the filters of subscriptions, for on_topic_unsubscribed.
func Filters(subs []message.Subscription) []string {
	out := make([]string, len(subs))
	for i := range subs {
		out[i] = subs[i].Filter
	}
	return out
}
