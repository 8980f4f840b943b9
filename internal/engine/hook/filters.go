package hook

import (
	"errors"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file checks and applies the modifiers of SUBSCRIBE and UNSUBSCRIBE.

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
