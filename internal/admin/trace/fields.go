package trace

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// fields are the properties of a packet, one in each line, in VerneMQ's form. Properties that an
// MQTT 5 packet omits are left out.
type fields []string

func (f *fields) add(name string, value any) { *f = append(*f, fmt.Sprintf("p: %s: %v", name, value)) }

func (f *fields) number(name string, n uint32) {
	if n != 0 {
		f.add(name, n)
	}
}

func (f *fields) text(name, s string) {
	if s != "" {
		f.add(name, quoted(s))
	}
}

// seconds adds a number that may be 0 in the packet.
func (f *fields) seconds(name string, n uint32, has bool) {
	if has {
		f.add(name, n)
	}
}

func (f *fields) flag(name string, is bool, value int) {
	if is {
		f.add(name, value)
	}
}

func (f *fields) user(list []message.UserProperty) {
	for _, u := range list {
		f.add("user_property", quoted(u.Name)+": "+quoted(u.Value))
	}
}

// reason adds the common fields of acknowledgements and DISCONNECT.
func (f *fields) reason(text string, user []message.UserProperty) fields {
	f.text("reason_string", text)
	f.user(user)
	return *f
}

// message adds the properties that travel with a message.
func (f *fields) message(p *message.Properties) {
	if p == nil {
		return
	}
	f.flag("payload_format_indicator", p.HasFormat, int(p.PayloadFormat))
	if p.ContentType != "" || p.EmptyContentType {
		f.add("content_type", quoted(p.ContentType))
	}
	f.text("response_topic", p.ResponseTopic)
	if p.HasCorrelation {
		f.add("correlation_data", quoted(string(p.CorrelationData)))
	}
	f.user(p.User)
}

// ofConnect are those of a CONNECT, then those of its will. The data of an enhanced
// authentication may hold a proof of a password and is not shown.
func ofConnect(c *packet.Connect) (f fields) {
	if c.Version == packet.V5 {
		f.seconds("session_expiry_interval", c.SessionExpiry, c.HasSessionExpiry)
		f.flag("receive_maximum", c.ReceiveMaximum != 65535, int(c.ReceiveMaximum))
		f.number("maximum_packet_size", c.MaximumPacketSize)
		f.number("topic_alias_maximum", uint32(c.TopicAliasMaximum))
		f.flag("request_response_information", c.RequestResponse, 1)
		f.flag("request_problem_information", !c.RequestProblem, 0)
		f.text("authentication_method", c.AuthMethod)
		f.user(c.User)
	}
	if w := c.Will; w != nil {
		will := fields{}
		will.number("will_delay_interval", w.Delay)
		will.seconds("message_expiry_interval", w.Expiry, w.HasExpiry)
		will.message(w.Properties)
		for _, line := range will {
			f = append(f, "will "+line)
		}
	}
	return f
}

func ofConnack(c *packet.Connack) (f fields) {
	f.seconds("session_expiry_interval", c.SessionExpiry, c.HasSessionExpiry)
	f.flag("receive_maximum", c.ReceiveMaximum != 0 && c.ReceiveMaximum != 65535, int(c.ReceiveMaximum))
	f.flag("maximum_qos", c.HasMaximumQoS, int(c.MaximumQoS))
	f.flag("retain_available", c.NoRetain, 0)
	f.number("maximum_packet_size", c.MaximumPacketSize)
	f.text("assigned_client_identifier", c.AssignedClientID)
	f.number("topic_alias_maximum", uint32(c.TopicAliasMaximum))
	f.flag("wildcard_subscription_available", c.NoWildcard, 0)
	f.flag("subscription_identifiers_available", c.NoSubscriptionID, 0)
	f.flag("shared_subscription_available", c.NoShared, 0)
	f.seconds("server_keep_alive", uint32(c.ServerKeepAlive), c.HasServerKeepAlive)
	f.text("response_information", c.ResponseInfo)
	f.text("server_reference", c.ServerReference)
	f.text("authentication_method", c.AuthMethod)
	return f.reason(c.ReasonString, c.User)
}

func ofPublish(p *packet.Publish) (f fields) {
	f.number("topic_alias", uint32(p.TopicAlias))
	f.seconds("message_expiry_interval", p.Expiry, p.HasExpiry)
	for _, id := range p.SubscriptionIDs {
		f.add("subscription_identifier", id)
	}
	f.message(p.Properties)
	return f
}

// ofSubscribe has a line for each filter with its options, and then the properties.
func ofSubscribe(p *packet.Subscribe) (f fields) {
	for _, s := range p.Subscriptions {
		line := fmt.Sprintf("q:%d, t: %s", s.QoS, quoted(s.Filter))
		if s.NoLocal {
			line += ", nl: 1"
		}
		if s.RetainAsPublished {
			line += ", rap: 1"
		}
		if s.RetainHandling != 0 {
			line += fmt.Sprintf(", rh: %d", s.RetainHandling)
		}
		f = append(f, line)
	}
	if len(p.Subscriptions) > 0 {
		f.number("subscription_identifier", p.Subscriptions[0].Identifier)
	}
	f.user(p.User)
	return f
}

func ofUnsubscribe(p *packet.Unsubscribe) (f fields) {
	for _, name := range p.Filters {
		f = append(f, "t: "+quoted(name))
	}
	f.user(p.User)
	return f
}

func ofDisconnect(d *packet.Disconnect) (f fields) {
	f.seconds("session_expiry_interval", d.SessionExpiry, d.HasSessionExpiry)
	f.text("server_reference", d.ServerReference)
	return f.reason(d.ReasonString, d.User)
}
