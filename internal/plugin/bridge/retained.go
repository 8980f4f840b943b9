package bridge

import (
	"bytes"
	"context"
	"hash/maphash"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file keeps the retained messages of both brokers in step. Each connection has three steps: the backlog
// crosses, the remote broker replays its retained messages for the subscriptions, and the bridge sends those of
// this broker that the remote one may lack.

const (
	// maxValues limits each table of retained topics.
	maxValues = 100_000
	// MQTT does not mark the end of a replay. It is taken to be over when no message has come for replayQuiet, or no
	// further retained one for replayLimit.
	replayQuiet = time.Second
	replayLimit = 30 * time.Second
	// pollInterval is the time between looks at something that gives no signal.
	pollInterval = 50 * time.Millisecond
)

// The stored retain handling of a subscription at this broker records whether its retained messages have crossed,
// so that this survives a restart and a move. Neither value makes the session deliver any.
const (
	retainedSent = 1
	retainedDue  = 2
)

// retainedState is what the bridge knows about retained messages. It outlives the connections. The keys are
// hashes of remote topics, the values of crossed and rejected hashes of payloads.
type retainedState struct {
	seed     maphash.Seed
	crossed  map[uint64]uint64 // the last value that both brokers had; nil until the first connection
	rejected map[uint64]uint64 // values that were given up

	due     []message.Subscription // local subscriptions whose retained messages are being sent
	toSend  []retainedValue
	pending map[uint64]*message.Packed // those of toSend that no other message has replaced
}

// retainedValue is a retained message of this broker with one of its remote topics.
type retainedValue struct {
	name   string
	retain bool
}

func (s *retainedState) keyOf(name string) uint64     { return maphash.String(s.seed, name) }
func (s *retainedState) hashOf(payload []byte) uint64 { return maphash.Bytes(s.seed, payload) }

// hasHash reports whether a retained message is readable and has a payload with that hash.
func (s *retainedState) hasHash(p *message.Packed, hash uint64) bool {
	m, err := p.Unpack()
	return err == nil && s.hashOf(m.Payload) == hash
}

// remember sets an entry of a table, unless that is full.
func remember[V any](table map[uint64]V, key uint64, value V) {
	if _, ok := table[key]; ok || len(table) < maxValues {
		table[key] = value
	}
}

// replay is the time in which the remote broker sends its retained messages for a SUBSCRIBE.
type replay struct {
	quietAt, limit time.Time
	seen           map[uint64]bool // topics whose first retained message has come
	outgoing       map[uint64]bool // topics for which a newer value is on its way from here
}

func (p *replay) endsAt() time.Time {
	if p.limit.Before(p.quietAt) {
		return p.limit
	}
	return p.quietAt
}

// loadRetained reads the retained messages that have to be sent. mayBeLost: the remote broker may have lost its data.
func (r *relay) loadRetained(ctx context.Context, mayBeLost bool) {
	s, cfg := &r.retained, r.b.cfg
	if s.crossed == nil {
		s.seed, s.crossed, s.rejected = maphash.MakeSeed(), map[uint64]uint64{}, map[uint64]uint64{}
		if slices.ContainsFunc(r.subscriptions, func(s *subscription) bool { return s.isTwoWay }) {
			r.eachRetained(ctx, cfg.retainingSubscriptions(), func(p *message.Packed, v retainedValue) {
				if m, err := p.Unpack(); err == nil { // otherwise the value may cross once more
					remember(s.crossed, s.keyOf(v.name), s.hashOf(m.Payload))
				}
			})
		}
	}
	var due []message.Subscription
	for _, sub := range r.b.broker.Subscriptions(r.b.session()) {
		isLost := mayBeLost && hasFilter(cfg.retainingSubscriptions(), sub.Filter)
		if isLost && sub.RetainHandling != retainedDue {
			r.markRetained(retainedDue, sub)
		}
		if isLost || sub.RetainHandling == retainedDue {
			due = append(due, sub)
		}
	}
	if len(s.due) > 0 && !mayBeLost { // continue where the former connection ended
		return
	}
	s.due, s.toSend, s.pending = due, nil, map[uint64]*message.Packed{}
	r.eachRetained(ctx, due, func(p *message.Packed, v retainedValue) {
		key := s.keyOf(v.name)
		m, _ := p.Header()
		if hash, ok := s.rejected[key]; m.Publisher != r.b.session().ClientID && !(ok && s.hasHash(p, hash)) {
			s.toSend, s.pending[key] = append(s.toSend, v), p
		}
	})
	for _, t := range r.out.all { // carried over from the former connection
		delete(s.pending, s.keyOf(t.names[0]))
	}
}

// eachRetained calls fn for each retained message of some local subscriptions, with each of its remote topics.
func (r *relay) eachRetained(ctx context.Context, subs []message.Subscription, fn func(*message.Packed, retainedValue)) {
	for _, sub := range subs {
		for _, m := range r.b.broker.Retained(ctx, r.b.cfg.Mountpoint, sub.Filter) {
			to := r.b.cfg.route(m.Topic(), true)
			for _, name := range to.names {
				fn(m, retainedValue{name, to.retain})
			}
		}
	}
}

// markRetained stores whether the retained messages of subscriptions at this broker have crossed. If that fails,
// they are sent once more.
func (r *relay) markRetained(handling byte, subs ...message.Subscription) {
	for _, s := range subs { // one packet for each, because a packet has only one subscription identifier
		s.RetainHandling = handling
		r.local.put(&packet.Subscribe{PacketID: localRequestID, Subscriptions: []message.Subscription{s}})
	}
}

// checkBacklog notes when the messages that waited at the beginning of the connection have crossed. It does not wait
// for messages that the remote broker refuses, unless they are retained.
func (r *relay) checkBacklog(now time.Time) {
	if r.isBacklogSent = r.isBacklogSent || r.out.acknowledged >= r.backlog; r.isBacklogSent || r.isAhead(now, r.backlogCheckAt) {
		return
	}
	stuck := 0
	for _, t := range r.out.all {
		if t.stage == stageWaiting && t.failures > 0 && !t.msg.Retain && !t.isOwn {
			stuck++
		}
	}
	r.isBacklogSent = r.b.broker.Waiting(r.b.session()) <= stuck // messages may have expired in the queue
	r.backlogCheckAt = now.Add(pollInterval)
	r.wakeAt(r.backlogCheckAt)
}

// sendRetained adds the next retained messages of this broker to the flow. The remote broker's own values come
// first, because they may be newer.
func (r *relay) sendRetained(now time.Time) {
	s, f := &r.retained, r.out
	if len(s.due) == 0 || !r.isBacklogSent || r.subscribing != nil || !r.unreleased.isEmpty() {
		return
	}
	if len(s.pending) > 0 && slices.ContainsFunc(r.subscriptions, func(s *subscription) bool { return s.isTwoWay }) && r.isAhead(now, r.replay.endsAt()) {
		return
	}
	for len(s.toSend) > 0 && f.unfinished <= f.window {
		if f.isBehind() {
			r.wakeAt(now.Add(pollInterval))
			return
		}
		v := s.toSend[0]
		s.toSend = s.toSend[1:]
		if m := s.pending[s.keyOf(v.name)]; m != nil && !r.isExpired(m) {
			r.addRetained(m, v)
			f.send(now)
		}
		delete(s.pending, s.keyOf(v.name))
	}
	if len(s.toSend) == 0 && !slices.ContainsFunc(f.all, func(t *transfer) bool { return t.isOwn && t.stage != stageFinished }) {
		r.markRetained(retainedSent, s.due...)
		s.due, s.toSend, s.pending = nil, nil, nil
	}
}

func (r *relay) isExpired(p *message.Packed) bool {
	m, _ := p.Header()
	return m.Expires != 0 && r.b.broker.UntilExpiry(m.Expires) <= 0
}

// addRetained makes a transfer for a retained message. Its QoS is 1 at most: nothing would remember an identifier
// of QoS 2 after a crash.
func (r *relay) addRetained(p *message.Packed, v retainedValue) {
	m, err := p.Unpack()
	if err != nil {
		r.b.countLoss(reasonNotRetained, p.Topic(), err.Error())
		return
	}
	t := &transfer{names: []string{v.name}, sourceTopic: m.Topic, wasRetained: true, isOwn: true}
	t.msg = packet.Publish{QoS: min(r.b.cfg.qosOut(m.Topic), 1), Retain: v.retain, Payload: m.Payload, Properties: m.Properties}
	if m.Expires != 0 {
		t.expires, t.msg.HasExpiry = time.Now().Add(r.b.broker.UntilExpiry(m.Expires)), true
	}
	if !r.hasBeenAt(r.out, &t.msg) {
		r.adapt(r.out, &t.msg)
		r.out.add(t)
	}
}

// expectReplay begins or extends the replay. MQTT 5 has none for subscriptions that a session has already.
func (r *relay) expectReplay(now time.Time) {
	if r.remote.version == packet.V5 && r.remote.ack.SessionPresent && len(r.retained.due) == 0 {
		return
	}
	p := &r.replay
	if !now.Before(p.endsAt()) {
		p.seen, p.outgoing = map[uint64]bool{}, map[uint64]bool{}
		for _, t := range r.out.all {
			if t.stage != stageFinished && t.msg.Retain {
				r.onRetainedOutgoing(t)
			}
		}
	}
	p.quietAt, p.limit = now.Add(replayQuiet), now.Add(replayLimit)
}

// onRetainedOutgoing records that a retained message from here is on its way.
func (r *relay) onRetainedOutgoing(t *transfer) {
	for _, name := range t.names {
		key := r.retained.keyOf(name)
		delete(r.retained.pending, key)
		if r.replay.outgoing != nil {
			remember(r.replay.outgoing, key, true)
		}
	}
}

// checkReplayed classifies a message from the remote broker. isOld: it must not become the retained message here,
// as this broker has had the value or has a newer one. isRepeated: subscribers here have had it, too.
func (r *relay) checkReplayed(p *packet.Publish, now time.Time) (isOld, isRepeated bool) {
	s, replay := &r.retained, &r.replay
	isReplaying := now.Before(replay.endsAt())
	if isReplaying {
		replay.quietAt = now.Add(replayQuiet)
	}
	if !p.Retain {
		return false, false
	}
	key, hash := s.keyOf(p.Topic), s.hashOf(p.Payload)
	isFirst := isReplaying && !replay.seen[key] && len(replay.seen) < maxValues
	if isFirst {
		replay.seen[key], replay.limit = true, now.Add(replayLimit)
	}
	known, ok := s.crossed[key]
	isKnown := isFirst && ok && known == hash
	if m := s.pending[key]; m != nil && (!isKnown || s.hasHash(m, hash)) {
		delete(s.pending, key)
	}
	// A new message with the known value looks like the replay. If the remote broker has kept its data, it sends
	// both, and one of them is dropped. Otherwise there may be no replay, and nothing is dropped.
	isRepeated = isKnown && r.remote.ack.SessionPresent && r.remote.version != packet.V5
	return isKnown || isFirst && replay.outgoing[key], isRepeated
}

// isOutdated reports whether a retained message from the session may come after a newer one, and is not the retained
// message of its topic any more. That happens to repetitions, and to the messages of a node that was down.
// Only the reader of the local connection calls it, without relay.mu: it waits for the cluster.
func (r *relay) isOutdated(ctx context.Context, p *packet.Publish) bool {
	b := r.b
	if !p.Retain || !p.Dup && !r.expectsLate {
		return false
	}
	if r.expectsLate && !b.broker.IsIncomplete(b.session()) && b.broker.Waiting(b.session()) <= 1 {
		r.expectsLate = false
	}
	current := b.broker.Retained(ctx, b.cfg.Mountpoint, p.Topic)
	if len(current) == 0 {
		return len(p.Payload) > 0
	}
	m, err := current[0].Unpack()
	return err == nil && !bytes.Equal(m.Payload, p.Payload)
}
