package broker

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// This file lets the program that embeds the broker publish and subscribe.

const inlinePoll = 5 * time.Millisecond

// ErrSuspended is returned for a built-in member of a group, or a subscription of the program, while the node accepts no new clients.
var ErrSuspended = errors.New("the node accepts no new clients, because it is cordoned, or is joining or leaving a cluster")

// Inline is the MQTT client of the program that embeds the broker.
type Inline struct {
	cfg      *config.Config
	metrics  *metrics.Registry
	name     string
	router   *router.Router
	sessions *session.Manager
	cluster  *cluster.Cluster
	local    *localDialer
	queues   *queue.Manager
	losses   *loss.Ledger
	log      *slog.Logger

	failing sync.Mutex // is locked in keepFailed, because two calls of Open would end each other
}

// Inline returns the client of the program.
func (b *Broker) Inline() *Inline { return b.inline }

// Publish publishes without authorization, and returns when every destination has the message.
func (in *Inline) Publish(ctx context.Context, clientID string, p *packet.Publish) error {
	if in.cfg.IsWitness() {
		return newWitnessError(in.name)
	}
	_, err := in.sessions.PublishAs(ctx, message.SessionID{ClientID: clientID}, p, false)
	return err
}

// AwaitCurrent returns when the node has caught up with its cluster, so that its answers about sessions are true, or when ctx ends.
func (in *Inline) AwaitCurrent(ctx context.Context) {
	cadence.Await(ctx, inlinePoll, func() bool { return in.cfg.IsWitness() || !in.local.isCatchingUp() })
}

// MayShareSession is false while a node can go back to 0.9.0, which expects a session for each subscription.
func (in *Inline) MayShareSession() bool { return in.local.meta.Level() >= state.LevelV10 }

// nameSession returns the id for a name, which identifies a session among those of this node, also after a restart.
func (in *Inline) nameSession(name string) message.SessionID {
	return message.SessionID{ClientID: message.InlinePrefix + in.name + "/" + name}
}

// Has reports whether the session with a name exists, perhaps from an earlier run of the program.
func (in *Inline) Has(name string) bool {
	id := in.nameSession(name)
	_, isRegistered := in.local.meta.Session(id)
	_, hasQueue := in.queues.Info(id)
	return isRegistered || hasQueue || in.router.CountSubscriptions(id) > 0
}

// Delete deletes a session that is not connected, with its messages.
func (in *Inline) Delete(ctx context.Context, name string) error {
	_, err := in.cluster.Disconnect(ctx, &pb.DisconnectSessionRequest{ClientId: in.nameSession(name).ClientID, Cleanup: true})
	return err
}

// ListSubscriptions returns the subscriptions of a session.
func (in *Inline) ListSubscriptions(name string) []message.Subscription {
	return in.router.Subscriptions(in.nameSession(name))
}

// FindIdentifier returns the identifier of a subscription, or 0.
func (in *Inline) FindIdentifier(name, filter string) uint32 {
	sub, _ := in.router.Subscription(in.nameSession(name), filter)
	return sub.Identifier
}

// Subscribe adds or replaces a subscription, and queues its retained messages. It sends no SUBSCRIBE, whose answer would wait behind
// a handler that has called it. The same holds for Unsubscribe.
func (in *Inline) Subscribe(ctx context.Context, name, filter string, identifier uint32) error {
	_, err := in.sessions.Subscribe(ctx, in.nameSession(name), newInlineSubscription(filter, identifier))
	return err
}

func newInlineSubscription(filter string, identifier uint32) message.Subscription {
	return message.Subscription{Filter: filter, QoS: 1, RetainAsPublished: true, Identifier: identifier}
}

// Unsubscribe removes a subscription. The messages that are queued for it stay.
func (in *Inline) Unsubscribe(ctx context.Context, name, filter string) error {
	_, err := in.sessions.Unsubscribe(ctx, in.nameSession(name), filter, false)
	return err
}

// Keep adds a message of another session to one that Open has prepared. It does not wait for the disk: the store writes in order, so
// the message is durable before a later acknowledgement deletes the original. A message that a limit drops is counted, and is not an error.
func (in *Inline) Keep(name string, m InlineMessage) error {
	result := make(chan error, 1)
	in.queues.Deliver(in.nameSession(name), queue.Delivery{Message: m.Original, QoS: 1, Retain: m.Packet.Retain}, func(err error) { result <- err })
	select {
	case err := <-result:
		if m.Original.QoS > 0 && !errors.Is(err, queue.ErrFull) {
			return err
		}
	default:
	}
	return nil
}

// keepFailed adds a message to the session InlineFailed, which exists only after the first such message.
func (in *Inline) keepFailed(ctx context.Context, m InlineMessage) error {
	in.failing.Lock()
	defer in.failing.Unlock()
	if _, isHere := in.queues.Info(in.nameSession(message.InlineFailed)); !isHere {
		if err := in.Open(ctx, message.InlineFailed); err != nil {
			return err
		}
	}
	return in.Keep(message.InlineFailed, m)
}

// Statistics are some metrics of a node, for the program that embeds it.
type Statistics struct {
	BytesReceived, BytesSent          int64
	PacketsReceived, PacketsSent      int64
	MessagesReceived, MessagesSent    int64
	Waiting, Dropped, Expired         int64
	Sessions, Subscriptions, Retained int64
	HeapBytes                         int64
}

// ReadStatistics reads only the metrics that it needs, because the program calls it every second.
func (in *Inline) ReadStatistics() (s Statistics) {
	var figures []metrics.Figure
	var sums []*int64
	add := func(sum *int64, metric string) {
		figures, sums = append(figures, metrics.Figure{Name: metric}), append(sums, sum)
	}
	for sum, metric := range map[*int64]string{
		&s.BytesReceived: "bytes_received", &s.BytesSent: "bytes_sent",
		&s.MessagesReceived: "mqtt_publish_received", &s.MessagesSent: "mqtt_publish_sent",
		&s.Waiting: "queue_message_waiting", &s.Dropped: "queue_message_drop", &s.Expired: "queue_message_expired",
		&s.Sessions: "queue_processes", &s.Subscriptions: "router_subscriptions", &s.Retained: "retain_messages",
		&s.HeapBytes: "vm_memory_processes_used",
	} {
		add(sum, metric)
	}
	inBothDirections := []string{"publish", "puback", "pubrec", "pubrel", "pubcomp", "disconnect", "auth"}
	for _, kind := range append([]string{"connect", "subscribe", "unsubscribe", "pingreq"}, inBothDirections...) {
		add(&s.PacketsReceived, "mqtt_"+kind+"_received")
	}
	for _, kind := range append([]string{"connack", "suback", "unsuback", "pingresp"}, inBothDirections...) {
		add(&s.PacketsSent, "mqtt_"+kind+"_sent")
	}
	_, series := metrics.NewHistory(in.metrics, 1, figures...).Read(time.Now())
	for i, sum := range sums {
		*sum += series[i].Values[0]
	}
	return s
}
