package hook

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// maxString is the length of the longest MQTT string [MQTT-1.5.4].
const maxString = 65535

// check returns an error for invalid modifiers.
func (m *RegisterModifiers) check() error {
	if id := m.SubscriberID; id != nil {
		if id.ClientID == "" {
			return errors.New("client_id is empty")
		}
		if err := checkStrings("subscriber_id", id.ClientID, id.Mountpoint); err != nil {
			return err
		}
	}
	if m.Username != nil {
		if err := checkStrings("username", *m.Username); err != nil {
			return err
		}
	}
	if m.QueueType != nil && *m.QueueType != "fifo" && *m.QueueType != "lifo" {
		return fmt.Errorf("queue_type is %q, but it must be fifo or lifo", *m.QueueType)
	}
	for name, v := range map[string]*int{
		"max_online_messages": m.MaxOnlineMessages, "max_offline_messages": m.MaxOfflineMessages,
	} {
		if v != nil && *v < -1 {
			return fmt.Errorf("%s is %d, but it must be -1 or greater", name, *v)
		}
	}
	for name, v := range map[string]*int{
		"max_message_size": m.MaxMessageSize, "max_message_rate": m.MaxMessageRate,
		"max_inflight_messages": m.MaxInflightMessages, "max_msgs_per_drain_step": m.MaxMsgsPerDrainStep,
	} {
		if v != nil && *v < 0 {
			return fmt.Errorf("%s is %d, but it must not be negative", name, *v)
		}
	}
	return checkUser(m.User)
}

// apply applies the modifiers of identity and session to r. The session applies the
// others.
func (m *RegisterModifiers) apply(r *Register) {
	if m.SubscriberID != nil {
		r.Client.ID = *m.SubscriberID
	}
	if m.Username != nil {
		r.Client.Username, r.Client.HasUsername = *m.Username, true
	}
	if m.CleanStart != nil {
		r.CleanStart = *m.CleanStart
	}
	if m.SessionExpiry != nil {
		r.SessionExpiry, r.HasSessionExpiry = *m.SessionExpiry, true
	}
	r.Modifiers = m
}

// check returns an error for invalid modifiers.
func (m *PublishModifiers) check() error {
	if m.Topic != nil {
		if err := topic.ValidateName(*m.Topic, 0); err != nil {
			return fmt.Errorf("topic: %w", err)
		}
		if err := checkStrings("topic", *m.Topic); err != nil {
			return err
		}
	}
	if m.QoS != nil && *m.QoS > 2 {
		return fmt.Errorf("qos is %d, but it must be 0, 1 or 2", *m.QoS)
	}
	if m.Mountpoint != nil {
		if err := checkStrings("mountpoint", *m.Mountpoint); err != nil {
			return err
		}
	}
	if m.Throttle != nil && *m.Throttle < 0 {
		return fmt.Errorf("throttle is %s, but it must not be negative", *m.Throttle)
	}
	return m.PropertyModifiers.check()
}

func (m *PublishModifiers) apply(p *Publish) {
	set(&p.Topic, m.Topic)
	set(&p.Payload, m.Payload)
	set(&p.QoS, m.QoS)
	set(&p.Retain, m.Retain)
	set(&p.Mountpoint, m.Mountpoint)
	set(&p.Throttle, m.Throttle)
	set(&p.WillDelay, m.WillDelay)
	if m.MessageExpiry != nil {
		p.Expiry, p.HasExpiry = *m.MessageExpiry, true
	}
	p.Properties = m.Apply(p.Properties)
}

func (m *DeliverModifiers) check() error {
	if m.Topic != nil {
		if err := topic.ValidateName(*m.Topic, 0); err != nil {
			return fmt.Errorf("topic: %w", err)
		}
		if err := checkStrings("topic", *m.Topic); err != nil {
			return err
		}
	}
	return m.PropertyModifiers.check()
}

func (m *DeliverModifiers) apply(d *Deliver) {
	set(&d.Topic, m.Topic)
	set(&d.Payload, m.Payload)
	d.Properties = m.Apply(d.Properties)
}

func (m *PropertyModifiers) check() error {
	if m.PayloadFormat != nil && *m.PayloadFormat > 1 {
		return fmt.Errorf("payload_format_indicator is %d, but it must be 0 or 1", *m.PayloadFormat)
	}
	if m.ContentType != nil {
		if err := checkStrings("content_type", *m.ContentType); err != nil {
			return err
		}
	}
	if m.ResponseTopic != nil {
		if err := topic.ValidateName(*m.ResponseTopic, 0); err != nil {
			return fmt.Errorf("response_topic: %w", err)
		}
		if err := checkStrings("response_topic", *m.ResponseTopic); err != nil {
			return err
		}
	}
	if m.CorrelationData != nil && len(*m.CorrelationData) > maxString {
		return fmt.Errorf("correlation_data: size %d exceeds the limit of %d bytes", len(*m.CorrelationData), maxString)
	}
	if m.User != nil {
		return checkUser(*m.User)
	}
	return nil
}

// Apply returns a changed copy of p, which may be shared or nil.
func (m *PropertyModifiers) Apply(p *message.Properties) *message.Properties {
	if *m == (PropertyModifiers{}) {
		return p
	}
	var out message.Properties
	if p != nil && !m.Replace {
		out = *p
	}
	if m.User != nil {
		kept := slices.DeleteFunc(slices.Clone(out.User), func(old message.UserProperty) bool {
			return slices.ContainsFunc(*m.User, func(u message.UserProperty) bool { return u.Name == old.Name })
		})
		out.User = slices.Concat(kept, *m.User)
	}
	if m.ContentType != nil {
		out.ContentType, out.EmptyContentType = *m.ContentType, false
	}
	set(&out.ResponseTopic, m.ResponseTopic)
	if m.PayloadFormat != nil {
		out.PayloadFormat, out.HasFormat = *m.PayloadFormat, true
	}
	if m.CorrelationData != nil {
		out.CorrelationData, out.HasCorrelation = *m.CorrelationData, true
	}
	return &out
}

// check returns an error for values that AUTH and CONNACK cannot have.
func (a *AuthAnswer) check() error {
	if len(a.Data) > maxString {
		return fmt.Errorf("authentication_data: size %d exceeds the limit of %d bytes", len(a.Data), maxString)
	}
	if err := checkStrings("username", a.Username); err != nil {
		return err
	}
	return checkUser(a.User)
}

// checkUser returns an error for user properties that MQTT does not allow.
func checkUser(user []message.UserProperty) error {
	for _, u := range user {
		if err := checkStrings("user_property", u.Name, u.Value); err != nil {
			return err
		}
	}
	return nil
}

// checkStrings returns an error for strings that MQTT does not allow [MQTT-1.5.4-1].
// The error names only the field, as the content may be secret.
func checkStrings(field string, values ...string) error {
	for _, s := range values {
		if len(s) > maxString || !utf8.ValidString(s) || strings.ContainsRune(s, 0) {
			return fmt.Errorf("%s: must be valid UTF-8 without NUL characters, and at most %d bytes long", field, maxString)
		}
	}
	return nil
}

// set replaces *dst unless the modifier is nil.
func set[T any](dst *T, v *T) {
	if v != nil {
		*dst = *v
	}
}
