package hook

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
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

// The functions below check and apply the modifiers of SUBSCRIBE and UNSUBSCRIBE.

// check returns an error for invalid modifiers.
func (m *SubscribeModifiers) check() error {
	var filters []string
	for i, t := range slices.Concat(m.Topics, m.Additional) {
		filters = append(filters, t.Subscription.Filter)
		if t.Refuse != 0 && t.Refuse < 0x80 {
			return fmt.Errorf("topics[%d]: reason 0x%02x is not an error code", i, byte(t.Refuse))
		}
		if s := t.Subscription; s.QoS > 2 || s.RetainHandling > 2 {
			return fmt.Errorf("topics[%d]: qos is %d and retain_handling is %d; each must be 0, 1 or 2", i, s.QoS, s.RetainHandling)
		}
	}
	return checkFilters(filters)
}

func (m *SubscribeModifiers) apply(s *Subscribe) {
	topics := slices.Concat(alignTopics(s.Subscriptions, m.Topics), m.Additional)
	subs := make([]message.Subscription, len(topics))
	reasons := make([]packet.Reason, len(topics))
	for i, t := range topics {
		subs[i], reasons[i] = t.Subscription, t.Refuse
		// A plugin that repeats a stored filter of an older version has not authorized its expansion.
		if i >= len(s.Subscriptions) || s.Subscriptions[i].Filter != subs[i].Filter {
			subs[i] = ExpandQueue(subs[i])
		}
		if subs[i].Identifier == 0 && len(s.Subscriptions) > 0 { // plugins need not set it
			subs[i].Identifier = s.Subscriptions[min(i, len(s.Subscriptions)-1)].Identifier
		}
	}
	s.Subscriptions = subs
	if slices.ContainsFunc(reasons, packet.Reason.Failed) {
		s.Reasons = reasons
	}
}

// ExpandQueue applies topic.ExpandQueue to a subscription. A shared subscription cannot have No Local [MQTT-3.8.3-4].
func ExpandQueue(s message.Subscription) message.Subscription {
	if filter := topic.ExpandQueue(s.Filter); filter != s.Filter {
		s.Filter, s.NoLocal = filter, false
	}
	return s
}

// expandRewritten applies topic.ExpandQueue to the filters that a plugin has added to an UNSUBSCRIBE.
func expandRewritten(requested, filters []string) []string {
	filters = slices.Clone(filters)
	for i, f := range filters {
		if topic.HasQueuePrefix(f) && !slices.Contains(requested, f) {
			filters[i] = topic.ExpandQueue(f)
		}
	}
	return filters
}

// alignTopics returns one topic for each requested filter, followed by the remaining topics. If their numbers differ, a
// requested filter gets the topic with the same filter, or else the next new one. It is refused if none is left.
func alignTopics(requested []message.Subscription, topics []TopicModifier) []TopicModifier {
	if len(topics) == len(requested) {
		return topics
	}
	isRequested := make(map[string]bool, len(requested))
	for _, s := range requested {
		isRequested[s.Filter] = true
	}
	kept := map[string]TopicModifier{}
	var added []TopicModifier
	for _, t := range topics {
		if isRequested[t.Subscription.Filter] {
			kept[t.Subscription.Filter] = t
		} else {
			added = append(added, t)
		}
	}
	aligned := make([]TopicModifier, len(requested))
	for i, s := range requested {
		switch t, ok := kept[s.Filter]; {
		case ok:
			aligned[i] = t
		case len(added) > 0:
			aligned[i], added = added[0], added[1:]
		default:
			aligned[i] = TopicModifier{Subscription: s, Refuse: packet.NotAuthorized}
		}
	}
	return append(aligned, added...)
}

// checkFilters returns an error unless there is at least one filter and all are valid.
func checkFilters(filters []string) error {
	if len(filters) == 0 {
		return errors.New("topics: the list is empty")
	}
	for i, f := range filters {
		if err := topic.ValidateFilter(f, 0); err != nil {
			return fmt.Errorf("topics[%d]: %w", i, err)
		}
		if err := checkStrings(fmt.Sprintf("topics[%d]", i), f); err != nil {
			return err
		}
	}
	return nil
}
