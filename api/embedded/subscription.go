package embedded

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// The pauses before a subscription connects again.
const (
	minReconnectPause = 10 * time.Millisecond
	maxReconnectPause = time.Second
)

// Subscribe calls handler with the matching messages of all nodes. The handlers of a Server run in turn, and get the messages
// of one publisher in their order. A second call with the same filter and id replaces the handler.
//
// With a filter that begins with $share/, each message reaches one member of that group in the cluster. Such a handler runs
// concurrently with the others. So does that of a further id for the same filter.
//
// The subscription lasts until Unsubscribe. If the node has a data_dir, it keeps its messages while the program does not run,
// and continues at the next call with the same filter and id.
//
// A message is complete when handler returns. After a panic, a group treats its job as rejected. Any other message of QoS 1 or 2
// is kept in a session that "mqadmin doctor" names. A message can be repeated after a failure of the node. On a cordoned node,
// Subscribe returns at once, and the subscription begins when the cordon ends.
func (s *Server) Subscribe(filter string, id int, handler mqtt.InlineSubFn) error {
	if handler == nil {
		return packets.ErrInlineSubscriptionHandlerInvalid
	}
	if topic.ValidateFilter(readFilter(filter), 0) != nil {
		return packets.ErrTopicFilterInvalid
	}
	r, err := s.awaitRun(context.Background())
	if err != nil {
		return err
	}
	key := subscriptionKey{filter, id}
	pk := key.describe(packets.Subscribe)
	if err := s.guard("OnSubscribe", func() { pk = s.hooks.OnSubscribe(s.inline, pk) }); err != nil {
		return err
	}
	in := r.broker.Inline()
	in.AwaitCurrent(r.ctx)
	sub, isNew := s.subscriptions.add(key, handler, in.Has)
	if sub == nil {
		return ErrClosed
	}
	if isNew && !s.joinCommon(in, sub) {
		s.tasks.spawn(func() { s.runSubscription(sub) })
	}
	<-sub.decided
	if sub.err != nil {
		return fmt.Errorf("subscribing to %s: %w", filter, sub.err)
	}
	_ = s.guard("OnSubscribed", func() { s.hooks.OnSubscribed(s.inline, pk, []byte{packets.CodeSuccess.Code}) })
	return nil
}

// Unsubscribe ends a subscription. Its handler still gets the messages that are already queued. Unsubscribe does not wait for
// that, so a handler may call it. A subscription that only an earlier run of the program has made is deleted with its messages.
func (s *Server) Unsubscribe(filter string, id int) error {
	if topic.ValidateFilter(readFilter(filter), 0) != nil {
		return packets.ErrTopicFilterInvalid
	}
	key := subscriptionKey{filter, id}
	pk := key.describe(packets.Unsubscribe)
	if err := s.guard("OnUnsubscribe", func() { pk = s.hooks.OnUnsubscribe(s.inline, pk) }); err != nil {
		return err
	}
	if sub := s.subscriptions.end(key); sub != nil {
		s.common.noticeEnd(sub)
		<-sub.removed.Done()
	} else if err := s.deleteStored(key); err != nil {
		return fmt.Errorf("unsubscribing from %s: %w", filter, err)
	}
	_ = s.guard("OnUnsubscribed", func() { s.hooks.OnUnsubscribed(s.inline, pk) })
	return nil
}

// deleteStored deletes the subscription that an earlier run of the program has left, if there is one.
func (s *Server) deleteStored(key subscriptionKey) error {
	r, err := s.awaitRun(context.Background())
	if errors.Is(err, ErrClosed) { // as in mochi, a deferred call may follow Close
		return nil
	}
	if err != nil {
		return err
	}
	in := r.broker.Inline()
	if name := s.subscriptions.findStored(key, in.Has); name != "" {
		err = in.Delete(r.ctx, name)
	}
	return errors.Join(err, s.common.deleteStored(r.ctx, in, key))
}

type subscriptionKey struct {
	filter string
	id     int
}

func (k subscriptionKey) describe(packetType byte) packets.Packet {
	return packets.Packet{
		FixedHeader: packets.FixedHeader{Type: packetType}, Origin: mqtt.InlineClientId, Filters: packets.Subscriptions{{Filter: k.filter, Identifier: k.id}},
	}
}

// subscription is one call of Subscribe.
type subscription struct {
	key     subscriptionKey
	name    string // of the session that it has to itself, or would have
	handler atomic.Pointer[mqtt.InlineSubFn]
	ending  chan struct{} // see broker.InlineSubscription
	// removed is closed when no new message matches, or when the node cannot remove the subscription at the moment.
	removed latch.Latch
	// route is nil unless the common session has the subscription. It is guarded by commonSession.mu, and isSubscribed by its changing.
	route        *route
	isSubscribed bool

	decision sync.Once
	decided  chan struct{} // closed when Subscribe may return
	err      error         // its result
}

// decide sets the result of Subscribe, and reports whether it had none.
func (sub *subscription) decide(err error) (isFirst bool) {
	sub.decision.Do(func() {
		sub.err, isFirst = err, true
		close(sub.decided)
	})
	return isFirst
}

func (sub *subscription) isEnding() bool {
	select {
	case <-sub.ending:
		return true
	default:
		return false
	}
}

// runSubscription serves a subscription that has a session to itself.
func (s *Server) runSubscription(sub *subscription) {
	defer s.finishSubscription(sub)
	session := broker.InlineSubscription{Filter: readFilter(sub.key.filter), IsNew: true, Ending: sub.ending, OnUnsubscribed: sub.removed.Close}
	session.Name, session.Closing = sub.name, s.subscriptions.closing.Done()
	session.Handle = func(m broker.InlineMessage) broker.InlineOutcome { return s.callHandler(sub, m) }
	session.OnSubscribed = func() {
		session.IsNew = false
		sub.decide(nil)
	}
	s.keepConnected(func(r *run) (isFinal bool) {
		err := r.broker.Inline().Run(r.ctx, session)
		if err == nil || errors.Is(err, broker.ErrSuspended) && (sub.isEnding() || s.subscriptions.closing.IsClosed()) {
			return true
		}
		s.Log.Debug("a subscription of the program is not connected", "filter", sub.key.filter, "error", err)
		return s.reportFailure(r, sub, err)
	})
}

// keepConnected calls connect again whenever the node has ended its connection. The session keeps the messages meanwhile.
func (s *Server) keepConnected(connect func(r *run) (isFinal bool)) {
	pause := minReconnectPause
	for {
		r, err := s.awaitRun(context.Background())
		began := time.Now()
		if err != nil || connect(r) {
			return
		}
		if time.Since(began) > maxReconnectPause {
			pause = minReconnectPause
		}
		cadence.Pause(s.node.alive, pause)
		pause = backoff.Next(pause, minReconnectPause, maxReconnectPause)
	}
}

// reportFailure lets the calls return that wait for a subscription without a connection. It reports whether Subscribe has failed.
func (s *Server) reportFailure(r *run, sub *subscription, err error) (hasFailed bool) {
	if sub.isEnding() {
		sub.removed.Close()
	}
	if !errors.Is(err, broker.ErrSuspended) {
		return r.ctx.Err() == nil && sub.decide(err)
	}
	if sub.decide(nil) {
		s.Log.Warn("a subscription of the program begins when the node accepts clients again", "filter", sub.key.filter, "reason", err)
	}
	return false
}

// finishSubscription is called when a handler gets no further message.
func (s *Server) finishSubscription(sub *subscription) {
	sub.removed.Close()
	sub.decide(ErrClosed)
	s.subscriptions.remove(sub)
}

func (s *Server) callHandler(sub *subscription, in broker.InlineMessage) broker.InlineOutcome {
	if s.node.isAborted.Load() {
		return broker.InlinePostponed
	}
	var pk packets.Packet
	p := in.Packet
	m := hook.Publish{Topic: p.Topic, QoS: in.Original.QoS, Retain: p.Retain, Properties: p.Properties, Expiry: p.Expiry, HasExpiry: p.HasExpiry}
	m.Client.ID.ClientID, m.Client.Version = in.Original.Publisher, packet.V5
	m.Payload = p.Payload[:len(p.Payload):len(p.Payload)] // an append must not overwrite the next packet
	convertPublish(&pk, &m, m.Payload, measurePublish(&m))
	err := s.guard("the handler of "+sub.key.filter, func() {
		(*sub.handler.Load())(s.inline, packets.Subscription{Filter: sub.key.filter, Identifier: sub.key.id}, pk)
	})
	if err != nil {
		return broker.InlineRefused
	}
	return broker.InlineHandled
}
