package vernemq

import (
	"fmt"
	"maps"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// fields are the keys of a table that becomes an M.
type fields[M any] map[string]field[M]

// field writes a value into m.
type field[M any] func(m *M, v any, o Format) error

// read brings a table into an M.
func read[M any](t Table, o Format, known fields[M]) (*M, error) {
	m := new(M)
	if err := known.fill(m, t, o); err != nil {
		return nil, err
	}
	return m, nil
}

// fill writes a table into m. Of several errors it returns that of the first key in the
// alphabet, so that one answer always gives the same.
func (f fields[M]) fill(m *M, t Table, o Format) (err error) {
	first := ""
	for key, v := range t {
		if err != nil && key > first {
			continue
		}
		set, ok := f[key]
		if !ok {
			first, err = key, fmt.Errorf("%.100q is not a modifier that this hook may return", key)
		} else if e := set(m, v, o); e != nil {
			first, err = key, fmt.Errorf("%s: %w", key, e)
		}
	}
	return err
}

// nested is a table within the table.
func nested[M, N any](at func(*M) *N, known fields[N]) field[M] {
	return func(m *M, v any, o Format) error {
		t, ok := v.(Table)
		if list, isList := v.([]any); isList && len(list) == 0 { // how PHP writes an object without members
			return nil
		}
		if !ok {
			return wanted("an object", v)
		}
		return known.fill(at(m), t, o)
	}
}

// to is the field that at points to.
func to[M, T any](at func(*M) **T, parse func(any, Format) (T, error)) field[M] {
	return func(m *M, v any, o Format) error {
		x, err := parse(v, o)
		if err != nil {
			return err
		}
		*at(m) = &x
		return nil
	}
}

// into is as to, for fields without a pointer.
func into[M, T any](at func(*M) *T, parse func(any, Format) (T, error)) field[M] {
	return func(m *M, v any, o Format) (err error) {
		*at(m), err = parse(v, o)
		return err
	}
}

// unused is a field that is checked and has no effect.
func unused[M, T any](parse func(any, Format) (T, error)) field[M] {
	return func(_ *M, v any, o Format) error {
		_, err := parse(v, o)
		return err
	}
}

// with returns the fields of both; those of more count.
func with[M any](base, more fields[M]) fields[M] {
	out := maps.Clone(base)
	maps.Copy(out, more)
	return out
}

type (
	registerM = hook.RegisterModifiers
	publishM  = hook.PublishModifiers
	deliverM  = hook.DeliverModifiers
	propertyM = hook.PropertyModifiers
	authM     = hook.AuthAnswer
)

var register = fields[registerM]{
	"client_id":               into(func(m *registerM) *string { return &identity(m).ClientID }, text),
	"mountpoint":              into(func(m *registerM) *string { return &identity(m).Mountpoint }, text),
	"username":                to(func(m *registerM) **string { return &m.Username }, text),
	"clean_session":           to(func(m *registerM) **bool { return &m.CleanStart }, flag),
	"max_message_size":        to(func(m *registerM) **int { return &m.MaxMessageSize }, count),
	"max_connection_lifetime": to(func(m *registerM) **time.Duration { return &m.MaxConnectionLifetime }, duration(time.Second)),
	"max_message_rate":        to(func(m *registerM) **int { return &m.MaxMessageRate }, count),
	"max_inflight_messages":   to(func(m *registerM) **int { return &m.MaxInflightMessages }, count),
	"retry_interval":          to(func(m *registerM) **time.Duration { return &m.RetryInterval }, duration(time.Millisecond)),
	"upgrade_qos":             to(func(m *registerM) **bool { return &m.UpgradeQoS }, flag),
	"shared_subscription_policy": to(func(m *registerM) **string { return &m.SharedSubscriptionPolicy },
		word("prefer_local", "random", "local_only", "prefer_online_before_local", "by_topic")),
	"max_online_messages":     to(func(m *registerM) **int { return &m.MaxOnlineMessages }, countOrNone),
	"max_offline_messages":    to(func(m *registerM) **int { return &m.MaxOfflineMessages }, countOrNone),
	"queue_type":              to(func(m *registerM) **string { return &m.QueueType }, word("fifo", "lifo")),
	"max_drain_time":          to(func(m *registerM) **time.Duration { return &m.MaxDrainTime }, duration(time.Millisecond)),
	"max_msgs_per_drain_step": to(func(m *registerM) **int { return &m.MaxMsgsPerDrainStep }, count),
	"allow_register":          to(func(m *registerM) **bool { return &m.AllowRegister }, flag),
	"allow_publish":           to(func(m *registerM) **bool { return &m.AllowPublish }, flag),
	"allow_subscribe":         to(func(m *registerM) **bool { return &m.AllowSubscribe }, flag),
	"allow_unsubscribe":       to(func(m *registerM) **bool { return &m.AllowUnsubscribe }, flag),

	// VerneMQ 1 has these two.
	"allow_multiple_sessions": to(func(m *registerM) **bool { return &m.AllowMultipleSessions }, flag),
	"queue_deliver_mode":      to(func(m *registerM) **string { return &m.QueueDeliverMode }, word("fanout", "balance")),
}

// register5: settings that MQTT 5 clients choose themselves are accepted without effect, as in
// VerneMQ.
var register5 = with(register, fields[registerM]{
	"clean_session":         unused[registerM](flag),
	"max_inflight_messages": unused[registerM](count),
	"retry_interval":        unused[registerM](duration(time.Millisecond)),
	"properties":            nested(func(m *registerM) *registerM { return m }, registerProperties),
})

var registerProperties = fields[registerM]{
	"p_user_property":           into(func(m *registerM) *[]message.UserProperty { return &m.User }, userProperties),
	"p_session_expiry_interval": to(func(m *registerM) **uint32 { return &m.SessionExpiry }, seconds),
}

// identity returns the subscriber id that m asks for.
func identity(m *registerM) *message.SessionID {
	if m.SubscriberID == nil {
		m.SubscriberID = &message.SessionID{}
	}
	return m.SubscriberID
}

var publish = fields[publishM]{
	"topic":      to(func(m *publishM) **string { return &m.Topic }, text),
	"payload":    to(func(m *publishM) **[]byte { return &m.Payload }, payload),
	"qos":        to(func(m *publishM) **byte { return &m.QoS }, number[byte](0, 2)),
	"retain":     to(func(m *publishM) **bool { return &m.Retain }, flag),
	"mountpoint": to(func(m *publishM) **string { return &m.Mountpoint }, text),
	"throttle":   to(func(m *publishM) **time.Duration { return &m.Throttle }, duration(time.Millisecond)),
}

var publish5 = with(publish, fields[publishM]{
	"properties": nested(func(m *publishM) *publishM { return m }, publishProperties()),
})

// publishProperties returns the properties of every message, and those that only the publisher can
// set.
func publishProperties() fields[publishM] {
	out := fields[publishM]{
		"p_message_expiry_interval": to(func(m *publishM) **uint32 { return &m.MessageExpiry }, seconds),
		"p_will_delay_interval":     to(func(m *publishM) **uint32 { return &m.WillDelay }, seconds),
	}
	for key, set := range properties {
		out[key] = func(m *publishM, v any, o Format) error { return set(&m.PropertyModifiers, v, o) }
	}
	return out
}

var deliver = fields[deliverM]{
	"topic":   to(func(m *deliverM) **string { return &m.Topic }, text),
	"payload": to(func(m *deliverM) **[]byte { return &m.Payload }, payload),
}

var deliver5 = with(deliver, fields[deliverM]{
	"properties": nested(func(m *deliverM) *propertyM { return &m.PropertyModifiers }, properties),
})

var properties = fields[propertyM]{
	"p_user_property":            to(func(m *propertyM) **[]message.UserProperty { return &m.User }, userProperties),
	"p_payload_format_indicator": to(func(m *propertyM) **byte { return &m.PayloadFormat }, payloadFormat),
	"p_content_type":             to(func(m *propertyM) **string { return &m.ContentType }, text),
	"p_response_topic":           to(func(m *propertyM) **string { return &m.ResponseTopic }, text),
	"p_correlation_data":         to(func(m *propertyM) **[]byte { return &m.CorrelationData }, raw),
}

var auth = fields[authM]{
	"reason_code": into(func(a *authM) *bool { return &a.Continue }, continues),
	"username":    into(func(a *authM) *string { return &a.Username }, text),
	"properties": nested(func(a *authM) *authM { return a }, fields[authM]{
		"p_authentication_method": unused[authM](text), // always that of the CONNECT [MQTT-4.12.0-5]
		"p_authentication_data":   into(func(a *authM) *[]byte { return &a.Data }, encoded),
		"p_user_property":         into(func(a *authM) *[]message.UserProperty { return &a.User }, userProperties),
	}),
}

var subscribe = fields[requested]{
	"topic": to(func(r *requested) **string { return &r.topic }, text),
	"qos":   to(func(r *requested) **int { return &r.qos }, number[int](0, 255)),
}

var subscribe5 = with(subscribe, fields[requested]{
	"no_local":        to(func(r *requested) **bool { return &r.noLocal }, flag),
	"rap":             to(func(r *requested) **bool { return &r.rap }, flag),
	"retain_handling": to(func(r *requested) **byte { return &r.retainHandling }, retainHandling),
})
