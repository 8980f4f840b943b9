package vernemq

import (
	"errors"
	"fmt"
	"maps"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Table is an object of an answer. Its values are strings, bools, float64 or int64, []any and
// Tables. An empty Table is also an empty list, as scripts cannot distinguish them.
type Table = map[string]any

// Format describes the encoding of an answer. The zero value is for scripts.
type Format struct {
	// Base64: payload, user properties and authentication data are in base64.
	Base64 bool
	// PlainPayload: the payload is never in base64, whatever Base64 is.
	PlainPayload bool
	// Replace: "properties" replace all properties of the message. Otherwise those that
	// are not given stay.
	Replace bool
}

// mqtt5 is the protocol level with the hooks that end in _m5.
const mqtt5 = 5

// ParseRegister reads the modifiers of auth_on_register, of its _m5 variant if version is 5.
func ParseRegister(t Table, version byte, o Format) (*hook.RegisterModifiers, error) {
	_, client := t["client_id"]
	if _, mountpoint := t["mountpoint"]; client != mountpoint {
		return nil, errors.New("client_id and mountpoint must be changed together, but one of them is missing")
	}
	return read(t, o, pick(version, register, register5))
}

// ParsePublish reads the modifiers of auth_on_publish.
func ParsePublish(t Table, version byte, o Format) (*hook.PublishModifiers, error) {
	m, err := read(t, o, pick(version, publish, publish5))
	if _, ok := t["properties"]; ok && err == nil {
		m.Replace = o.Replace
	}
	return m, err
}

// ParseDeliver reads the modifiers of on_deliver.
func ParseDeliver(t Table, version byte, o Format) (*hook.DeliverModifiers, error) {
	m, err := read(t, o, pick(version, deliver, deliver5))
	if _, ok := t["properties"]; ok && err == nil {
		m.Replace = o.Replace
	}
	return m, err
}

// ParseAuth reads the modifiers of on_auth. A reason_code of 24 asks the client for another
// step; 0, which is also the default, completes the authentication.
func ParseAuth(t Table, o Format) (hook.AuthAnswer, error) {
	a, err := read(t, o, auth)
	if err != nil {
		return hook.AuthAnswer{}, err
	}
	return *a, nil
}

// ParseSubscribe reads the filters that replace those of a SUBSCRIBE:
// [{topic, qos, no_local, rap, retain_handling}], of which MQTT 3 has the first two. Scripts and ACLs write a filter as
// a pair: ["a/b", 1] or ["a/b", [1, {"rap": true}]].
func ParseSubscribe(topics []any, version byte) (*hook.SubscribeModifiers, error) {
	out := &hook.SubscribeModifiers{Topics: make([]hook.TopicModifier, len(topics))}
	for i, v := range topics {
		s, err := subscription(v, version)
		if err != nil {
			return nil, fmt.Errorf("topics[%d]%w", i, err)
		}
		out.Topics[i] = s
	}
	return out, nil
}

// ParseUnsubscribe reads the filters that replace those of an UNSUBSCRIBE.
func ParseUnsubscribe(topics []any) ([]string, error) {
	out := make([]string, len(topics))
	for i, v := range topics {
		s, err := text(v, Format{})
		if err != nil {
			return nil, fmt.Errorf("topics[%d]: %w", i, err)
		}
		out[i] = s
	}
	return out, nil
}

// requested is one element of the answer to a SUBSCRIBE.
type requested struct {
	topic          *string
	qos            *int
	noLocal, rap   *bool
	retainHandling *byte
}

// subscription reads one filter. A QoS that is none refuses it: the SUBACK has it as
// reason code.
func subscription(v any, version byte) (hook.TopicModifier, error) {
	t, ok := pairToTable(v).(Table)
	if !ok {
		return hook.TopicModifier{}, fmt.Errorf(": expected an object with topic and qos, not %s", kind(v))
	}
	r, err := read(t, Format{}, pick(version, subscribe, subscribe5))
	switch {
	case err != nil:
		return hook.TopicModifier{}, fmt.Errorf(".%w", err)
	case r.topic == nil:
		return hook.TopicModifier{}, errors.New(".topic is missing")
	case r.qos == nil:
		return hook.TopicModifier{}, errors.New(".qos is missing")
	}
	m := hook.TopicModifier{Subscription: message.Subscription{
		Filter: *r.topic, NoLocal: value(r.noLocal), RetainAsPublished: value(r.rap), RetainHandling: value(r.retainHandling),
	}}
	switch qos := *r.qos; {
	case qos <= 2:
		m.Subscription.QoS = byte(qos)
	case version != mqtt5:
		m.Refuse = packet.UnspecifiedError
	case qos >= 0x80:
		m.Refuse = packet.Reason(qos)
	default:
		return m, fmt.Errorf(".qos: %d is neither a QoS nor an error reason code", qos)
	}
	return m, nil
}

// pairToTable converts a filter that is written as a pair, and returns any other value unchanged.
func pairToTable(v any) any {
	pair, ok := v.([]any)
	if !ok || len(pair) != 2 {
		return v
	}
	t := Table{"topic": pair[0], "qos": pair[1]}
	if more, ok := pair[1].([]any); ok && len(more) > 0 {
		t["qos"] = more[0]
		options, _ := more[len(more)-1].(Table)
		maps.Copy(t, options)
		delete(t, "sub_id") // scripts pass it on from their argument; it cannot be changed
	}
	return t
}

// value returns *p, or the zero value for nil.
func value[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// pick returns the fields of the protocol version.
func pick[M any](version byte, v3, v5 fields[M]) fields[M] {
	if version == mqtt5 {
		return v5
	}
	return v3
}
