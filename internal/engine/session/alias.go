package session

import "github.com/mqadmin/mqadmin/internal/mqtt/packet"

// aliasCost is the size of a topic alias in a PUBLISH, in bytes. Topics that are not longer get no
// alias.
const aliasCost = 3

// outboundAliases are the topic aliases for messages to the client. Their number is limited by the
// client [MQTT-3.1.2-26] and by topic_alias_max_broker. The first topics get one and keep it until
// the connection ends [MQTT-3.3.2-7]: with many topics, reassigning costs more than it saves. Only
// the writer uses them.
type outboundAliases struct {
	max     int
	byTopic map[string]uint16
}

// newOutboundAliases returns nil if there must be no aliases [MQTT-3.1.2-27]. All methods but
// confirm accept nil.
func newOutboundAliases(client uint16, limit int) *outboundAliases {
	n := min(int(client), limit)
	if n <= 0 {
		return nil
	}
	return &outboundAliases{max: n, byTopic: map[string]uint16{}}
}

// assign replaces the topic of p by its alias. If the topic has none, and one is free, assign adds
// that and returns fresh: the alias is valid only after confirm.
func (a *outboundAliases) assign(p *packet.Publish) (fresh bool) {
	if a == nil || len(p.Topic) <= aliasCost {
		return false
	}
	if alias, ok := a.byTopic[p.Topic]; ok {
		p.TopicAlias, p.Topic = alias, ""
		return false
	}
	if len(a.byTopic) == a.max {
		return false
	}
	p.TopicAlias = uint16(len(a.byTopic) + 1)
	return true
}

// confirm makes a fresh alias valid, because p will be sent.
func (a *outboundAliases) confirm(p *packet.Publish) { a.byTopic[p.Topic] = p.TopicAlias }
