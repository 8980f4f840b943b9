package bridge

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// Config is one bridge.
type Config struct {
	Name string
	// Address is that of the remote broker, host:port. Network is tcp, tcp4 or tcp6.
	Network, Address string
	// TLS is nil for a connection without it.
	TLS *outbound.TLS
	// Mountpoint is that of the topics on this side.
	Mountpoint string
	// ClientID is the bridge's at the remote broker; empty for one made of the cluster and the
	// name, which is the same on all members.
	ClientID   string
	CleanStart bool
	KeepAlive  time.Duration
	Username   string
	Password   redact.Secret
	// Version is the protocol level: 3, 4 or 5. Private asks a remote broker that knows
	// it for the level of bridges, with which it sends no message back.
	Version byte
	Private bool
	// Retry is the wait after a first failure; it grows up to 20 times that.
	Retry time.Duration
	// MaxWaiting bounds the messages that wait for the remote broker; -1 for no bound.
	MaxWaiting int
	// MaxInflight limits the unfinished messages of QoS 1 and 2 at the remote broker; 0 lets chooseWindow decide.
	MaxInflight int
	// MaxRate limits the messages per second to the remote broker; 0 for no limit.
	MaxRate int
	// AnswerTimeout is how long the remote broker may leave a packet unanswered.
	AnswerTimeout time.Duration
	// MaxAttempts is how often a message may fail while others cross, at least 3.
	MaxAttempts int
	// MaxMessageSize limits the remaining length of a PUBLISH from the remote broker, and MaxTopicLevels the
	// levels of its topic here; 0 for no limit.
	MaxMessageSize, MaxTopicLevels int
	Rules                          []Rule
}

const (
	// assumedWindow is the window of a broker that cannot announce one. It is the default of mosquitto, which
	// discards further messages of QoS 2 and acknowledges them nevertheless.
	assumedWindow = 20
	// largestWindow limits a window that the remote broker announces.
	largestWindow = 1000
	// maxIncoming is the window for messages from the remote broker. It is as large as possible, because that broker
	// may drop what exceeds it. Memory is limited by maxBuffered.
	maxIncoming = 65535
)

// Session returns the session of the bridge at this broker.
func (c *Config) Session() message.SessionID {
	return message.SessionID{Mountpoint: c.Mountpoint, ClientID: message.BridgePrefix + c.Name}
}

// firstWait and longestWait are the bounds of the wait between attempts to connect or to subscribe.
func (c *Config) firstWait() time.Duration   { return max(c.Retry, shortWait) }
func (c *Config) longestWait() time.Duration { return 20 * c.firstWait() }

func (c *Config) nextWait(last time.Duration) time.Duration {
	return backoff.Next(last, c.firstWait(), c.longestWait())
}

// chooseWindow returns how many messages may be unfinished at the remote broker. With QoS 2 the bridge uses half of
// that broker's window: if a node dies, its unfinished messages occupy the other half until it returns.
func (c *Config) chooseWindow(remote *end) int {
	announced := int(cmp.Or(remote.ack.ReceiveMaximum, 65535))
	if c.MaxInflight > 0 {
		return min(c.MaxInflight, announced)
	}
	if remote.version != packet.V5 {
		announced = assumedWindow
	}
	if slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Out && r.QoS == 2 }) {
		announced = max(announced/2, 1)
	}
	return min(announced, largestWindow)
}

func (c *Config) hasQoS2() bool {
	return slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.QoS == 2 })
}

// qosOut returns the QoS with which the messages of a local topic are sent.
func (c *Config) qosOut(name string) (qos byte) {
	for i := range c.Rules {
		if r := &c.Rules[i]; r.toRemote(name) != "" {
			qos = max(qos, r.QoS)
		}
	}
	return qos
}

// sendsRetainedTo reports whether retained messages from here may match a filter at the remote broker.
func (c *Config) sendsRetainedTo(filter string) bool {
	return slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Out && r.Retain && mayMeet(r.remoteFilter(), filter) })
}

// route is the result of the rules for a topic.
type route struct {
	// names are those under which its messages cross the bridge.
	names []string
	// retain: they keep their retain flag.
	retain bool
}

// route returns the route of a topic. out: from this broker to the remote one.
func (c *Config) route(name string, out bool) (to route) {
	translate := (*Rule).toLocal
	if out {
		translate = (*Rule).toRemote
	}
	for i := range c.Rules {
		r := &c.Rules[i]
		crossed := translate(r, name)
		if crossed == "" {
			continue
		}
		to.retain = to.retain || r.Retain
		if !slices.Contains(to.names, crossed) {
			to.names = append(to.names, crossed)
		}
	}
	return to
}

// isSubscribedRemotely reports whether the bridge is subscribed to a topic at the remote broker.
func (c *Config) isSubscribedRemotely(name string) bool {
	for i := range c.Rules {
		if c.Rules[i].toLocal(name) != "" {
			return true
		}
	}
	return false
}

// mayEcho reports whether a message that is sent may come back.
func (c *Config) mayEcho() bool {
	for i := range c.Rules {
		for j := range c.Rules {
			if c.Rules[i].Out && c.Rules[j].In && mayMeet(c.Rules[i].remoteFilter(), c.Rules[j].remoteFilter()) {
				return true
			}
		}
	}
	return false
}

// mayMeet reports whether two filters may match the same topic.
func mayMeet(a, b string) bool {
	_, a, _ = topic.SplitShare(topic.ExpandQueue(a))
	_, b, _ = topic.SplitShare(topic.ExpandQueue(b))
	x, y := strings.Split(a, "/"), strings.Split(b, "/")
	for ; len(x) > 0 && len(y) > 0; x, y = x[1:], y[1:] {
		if x[0] == "#" || y[0] == "#" {
			return true
		}
		if x[0] != y[0] && x[0] != "+" && y[0] != "+" {
			return false
		}
	}
	rest := slices.Concat(x, y)
	return len(rest) == 0 || rest[0] == "#"
}

// KeepsQoSID is the identifier of the local subscriptions whose messages the queue must not upgrade.
const KeepsQoSID = 1

// localSubscriptions returns the subscriptions of the bridge at this broker.
func (c *Config) localSubscriptions() []message.Subscription {
	list := c.subscriptions((*Rule).localFilter, func(r *Rule) bool { return r.Out })
	for i, s := range list {
		if slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Out && r.KeepsQoS && r.localFilter() == s.Filter }) {
			list[i].Identifier = KeepsQoSID
		}
	}
	return list
}

// remoteSubscriptions returns the subscriptions of the bridge at the remote broker.
func (c *Config) remoteSubscriptions() []message.Subscription {
	return c.subscriptions((*Rule).remoteFilter, func(r *Rule) bool { return r.In })
}

// retainingSubscriptions lists the subscriptions at this broker whose messages keep their retain flag.
func (c *Config) retainingSubscriptions() []message.Subscription {
	return c.subscriptions((*Rule).localFilter, func(r *Rule) bool { return r.Out && r.Retain })
}

// subscriptions asks for messages as they were published, none of the bridge's own, and retained
// ones only if the subscription is new.
func (c *Config) subscriptions(filter func(*Rule) string, ok func(*Rule) bool) (out []message.Subscription) {
	for i := range c.Rules {
		r := &c.Rules[i]
		if !ok(r) {
			continue
		}
		shared := topic.IsShared(topic.ExpandQueue(r.Pattern))
		s := message.Subscription{Filter: filter(r), QoS: r.QoS, NoLocal: !shared, RetainAsPublished: true, RetainHandling: 1}
		if at := slices.IndexFunc(out, func(o message.Subscription) bool { return o.Filter == s.Filter }); at >= 0 {
			out[at].QoS = max(out[at].QoS, s.QoS)
			continue
		}
		out = append(out, s)
	}
	return out
}

// newConnect returns the CONNECT packet for the remote broker.
func (c *Config) newConnect(l level, cluster string) *packet.Connect {
	p := &packet.Connect{
		Version: l.version(), Bridge: l.isBridge(), ClientID: c.ClientID, CleanStart: c.CleanStart,
		KeepAlive: uint16(min(c.KeepAlive/time.Second, 65535)), Username: c.Username, HasUsername: c.Username != "",
		Password: []byte(c.Password.Reveal()), HasPassword: c.Password != "",
	}
	if p.Version == packet.V5 {
		p.ReceiveMaximum, p.RequestProblem = maxIncoming, true
		p.SessionExpiry, p.HasSessionExpiry = message.NeverExpires, !c.CleanStart
		p.User = []message.UserProperty{{Name: Marker, Value: cluster}}
	}
	if p.ClientID == "" {
		p.ClientID = cluster + "." + c.Name
	}
	return p
}
