package bridge

import (
	"bytes"
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file applies the rules to a message, and accounts for what becomes of it.

// onPublish makes a transfer for a message that the source of f has sent. isOversized: its payload was skipped.
func (r *relay) onPublish(f *flow, p *packet.Publish, isOversized bool, now time.Time) error {
	if t := f.byID[p.PacketID]; t != nil && p.QoS > 0 { // MQTT 3 allows repetitions on an open connection
		if !p.Dup {
			return fmt.Errorf("the packet identifier %d was reused while an earlier message with that identifier was still in flight", p.PacketID)
		}
		if t.stage == stageReceived {
			f.from.acknowledge(packet.TypePubrec, p.PacketID, packet.Success)
		}
		return nil
	}
	to := f.routes.find(r.b.cfg, p.Topic, f.isOut())
	t := &transfer{msg: *p, names: to.names, sourceTopic: p.Topic, sourceQoS: p.QoS, wasRetained: p.Retain}
	t.msg.Payload, t.msg.Retain, t.msg.TopicAlias, t.msg.SubscriptionIDs = bytes.Clone(p.Payload), p.Retain && to.retain, 0, nil
	if p.HasExpiry {
		t.expires = now.Add(time.Duration(p.Expiry) * time.Second)
	}
	isKnown := r.hasBeenAt(f, p)
	if !f.isOut() && !isOversized {
		isOld, isRepeated := r.checkReplayed(p, now)
		t.msg.Retain = t.msg.Retain && !isOld
		isKnown = isKnown || isRepeated || !p.Retain && r.echoes.consumeEcho(p)
	}
	if !f.isOut() && p.QoS > 0 {
		r.unreleased.onUsed(p.PacketID, p.Dup && p.QoS == 2, now)
	}
	r.adapt(f, &t.msg)
	if len(f.carried) > 0 && p.QoS > 0 {
		f.restoreHistory(t)
	}
	isTooSlow := f.isOut() && p.QoS == 0 && f.isBehind()
	f.add(t)
	switch {
	case isKnown:
		f.skip(t)
	case isOversized:
		r.reject(f, t, reasonTooLarge, "larger than max_message_size")
	case len(t.names) == 0:
		r.reject(f, t, reasonNoRule, "no rule of the bridge matches the topic of the message")
	case to.problem != nil:
		r.reject(f, t, reasonInvalidTopic, to.problem.Error())
	case isTooSlow:
		r.reject(f, t, reasonTooSlow, "the connection to the remote broker is too slow, and QoS 0 messages are not queued")
	case f.isOut() && t.msg.Retain:
		r.onRetainedOutgoing(t)
	}
	return nil
}

// reject gives up a message with all its copies.
func (r *relay) reject(f *flow, t *transfer, why reason, cause string) {
	t.names = []string{t.sourceTopic}
	f.drop(t, why, cause)
}

// adapt changes a message to what the destination of f accepts, and marks it for brokers of this kind.
func (r *relay) adapt(f *flow, p *packet.Publish) {
	p.Retain, p.QoS = p.Retain && !f.to.ack.NoRetain, min(p.QoS, f.to.maxQoS())
	if p.QoS == 0 {
		p.Dup = false
	}
	switch {
	case r.remoteCluster == "":
	case f.isOut():
		addMark(p, r.marks.find(r.b.broker.Cluster())) // asked each time, as this node may join another cluster
	default:
		addMark(p, r.marks.find(r.remoteCluster))
	}
}

// hasBeenAt reports whether a message has already been in the cluster to which f leads.
func (r *relay) hasBeenAt(f *flow, p *packet.Publish) bool {
	switch {
	case r.remoteCluster == "" || p.Properties == nil:
		return false
	case f.isOut():
		return hasBeenIn(p, r.remoteCluster)
	}
	return hasBeenIn(p, r.b.broker.Cluster())
}

// onSent is called when a copy is sent for the first time.
func (r *relay) onSent(f *flow, p *packet.Publish) {
	if !f.isOut() {
		r.b.count.received[p.QoS].Inc()
		return
	}
	r.b.count.sent[p.QoS].Inc()
	r.echoes.recordSent(p)
}

// onCrossed is called when the destination has accepted a copy.
func (r *relay) onCrossed(f *flow, t *transfer) {
	s := &r.retained
	switch {
	case f.isOut() && t.msg.Retain:
		remember(s.crossed, s.keyOf(t.msg.Topic), s.hashOf(t.msg.Payload))
	case !f.isOut() && t.wasRetained:
		remember(s.crossed, s.keyOf(t.sourceTopic), s.hashOf(t.msg.Payload))
	}
}

// onAttemptFailed shows why a message waits. The log gets one line for each series of failures.
func (r *relay) onAttemptFailed(f *flow, t *transfer) {
	destination := "this broker"
	if f.isOut() {
		destination = "remote broker"
	}
	r.b.setError(fmt.Sprintf("%s: message on topic %s was not accepted: %s", destination, t.names[0], t.cause))
	if f.streak == 1 && t.failures == 1 && !t.isSingledOut {
		r.b.log.Warn("the destination broker did not accept a message; the bridge will retry it", "by", destination, "topic", t.names[0], "cause", t.cause)
	}
}

// onDropped accounts for a copy that does not cross. This broker keeps the message, unless it has expired or is not stored.
func (r *relay) onDropped(f *flow, t *transfer, why reason, cause string) {
	if why == reasonUndeliverable {
		cause = fmt.Sprintf("%d attempts to send %d bytes failed; last error: %s", t.failures, len(t.msg.Payload), cause)
		if s := &r.retained; t.wasRetained {
			remember(s.rejected, s.keyOf(t.names[0]), s.hashOf(t.msg.Payload))
		}
	}
	t.isRefused = t.isRefused || t.sourceQoS > 0 && why != reasonExpired
	if t.isRefused && f.isOut() {
		r.b.reportKept(why, t.sourceTopic, cause)
		return
	}
	r.b.countLoss(why, t.sourceTopic, cause)
}

const (
	// maxRoutes and maxRouted limit the topics that are remembered, and their length.
	maxRoutes = 1000
	maxRouted = 200
)

// routeCache has the routes of topics that have crossed recently in one direction.
type routeCache map[string]checkedRoute

// checkedRoute is a route with the reason why the destination cannot take one of its names.
type checkedRoute struct {
	route
	problem error
}

func (c *routeCache) find(cfg *Config, name string, out bool) checkedRoute {
	to, ok := (*c)[name]
	if ok {
		return to
	}
	to.route = cfg.route(name, out)
	maxLevels := cfg.MaxTopicLevels
	if out {
		maxLevels = 0
	}
	for _, crossed := range to.names {
		if err := topic.ValidateName(crossed, maxLevels); err != nil {
			to.problem = err
		}
	}
	if len(name) <= maxRouted {
		if *c == nil || len(*c) >= maxRoutes {
			*c = routeCache{}
		}
		(*c)[name] = to
	}
	return to
}
