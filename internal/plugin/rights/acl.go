package rights

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// ACL has the topics that a client may publish and subscribe to. It never changes and has no name
// of a client, so clients with equal lists share one. A nil ACL allows nothing.
type ACL struct {
	publish   []publishRule
	subscribe []subscribeRule
}

// publishRule is an entry of publish_acl. Limits that are exceeded make it not apply.
type publishRule struct {
	pattern    string
	maxQoS     byte
	maxPayload int
	noRetain   bool
	modifiers  *hook.PublishModifiers
}

// subscribeRule is an entry of subscribe_acl.
type subscribeRule struct {
	pattern string
	maxQoS  byte
	// instead are the filters that replace the requested one; nil leaves it.
	instead []hook.TopicModifier
}

// Parse parses the two lists of a row, document or script: tables with the keys pattern, max_qos,
// max_payload_size, allowed_retain and modifiers. version is the protocol level of the client: only
// with MQTT 5 do subscriptions have options. An entry without a valid pattern allows nothing; other invalid keys
// are ignored, as in VerneMQ. The error names both. Beside it the ACL is valid.
func Parse(publish, subscribe []any, version byte) (*ACL, error) {
	a := &ACL{}
	var problems problems
	for i, v := range publish {
		r := publishRule{maxQoS: maxQoS, maxPayload: math.MaxInt}
		at := fmt.Sprintf("publish_acl[%d]", i)
		ok := problems.read(at, v, &r.pattern, map[string]func(any) error{
			"max_qos":          qosInto(&r.maxQoS),
			"max_payload_size": func(v any) (err error) { r.maxPayload, err = number(v, math.MaxInt32); return err },
			"allowed_retain": func(v any) error {
				allowed, ok := v.(bool)
				if !ok {
					return errors.New("expected true or false")
				}
				r.noRetain = !allowed
				return nil
			},
			"modifiers": func(v any) (err error) {
				t, ok := v.(vernemq.Table)
				if !ok {
					return errors.New("expected an object")
				}
				r.modifiers, err = vernemq.ParsePublish(t, packet.V5, vernemq.Format{})
				return err
			},
		})
		if ok {
			a.publish = append(a.publish, r)
		}
	}
	for i, v := range subscribe {
		r := subscribeRule{maxQoS: maxQoS}
		at := fmt.Sprintf("subscribe_acl[%d]", i)
		ok := problems.read(at, v, &r.pattern, map[string]func(any) error{
			"max_qos":   qosInto(&r.maxQoS),
			"modifiers": func(v any) (err error) { r.instead, err = replacements(v, version); return err },
		})
		if ok {
			a.subscribe = append(a.subscribe, r)
		}
	}
	return a, problems.err()
}

const maxQoS = 2

// replacements reads the modifiers of a subscribe entry: [["new/topic", 1], …].
func replacements(v any, version byte) ([]hook.TopicModifier, error) {
	list, ok := v.([]any)
	if !ok || len(list) == 0 {
		return nil, errors.New(`expected a list of filters with their QoS: [["new/topic", 1]]`)
	}
	m, err := vernemq.ParseSubscribe(list, packet.V5)
	if err != nil {
		return nil, err
	}
	for i, t := range m.Topics {
		if err := topic.ValidateFilter(t.Subscription.Filter, 0); err != nil {
			return nil, err
		}
		if version != packet.V5 {
			m.Topics[i].Subscription = message.Subscription{Filter: t.Subscription.Filter, QoS: t.Subscription.QoS}
		}
	}
	return m.Topics, nil
}

// maxProblems limits the errors that are reported of one ACL.
const maxProblems = 5

// problems are the errors of the entries of an ACL.
type problems struct {
	errs []error
	more int
}

func (p *problems) add(at string, err error) {
	if len(p.errs) == maxProblems {
		p.more++
		return
	}
	p.errs = append(p.errs, fmt.Errorf("%s: %w", at, err))
}

func (p *problems) err() error {
	if p.more > 0 {
		return errors.Join(append(p.errs, fmt.Errorf("and %d more", p.more))...)
	}
	return errors.Join(p.errs...)
}

// read fills one entry. It reports false if the entry has no valid pattern.
func (p *problems) read(at string, v any, pattern *string, known map[string]func(any) error) bool {
	t, ok := v.(vernemq.Table)
	if !ok {
		p.add(at, errors.New(`expected an object such as {"pattern": "a/#"}`))
		return false
	}
	*pattern, ok = t["pattern"].(string)
	if err := checkPattern(*pattern); !ok || err != nil {
		if !ok {
			err = errors.New("expected a string")
		}
		p.add(at+".pattern", err)
		return false
	}
	for key, v := range t {
		if key == "pattern" {
			continue
		}
		set, ok := known[key]
		if !ok {
			p.add(at, fmt.Errorf("unknown key %.100q is ignored", key))
			continue
		}
		if err := set(v); err != nil {
			p.add(at+"."+key, fmt.Errorf("%w; it is ignored", err))
		}
	}
	return true
}

// checkPattern allows wildcards in the group of "$share/", too.
func checkPattern(p string) error {
	return topic.ValidateFilter(strings.TrimPrefix(p, sharePrefix), 0)
}

func qosInto(dst *byte) func(any) error {
	return func(v any) error {
		n, err := number(v, maxQoS)
		if err == nil {
			*dst = byte(n)
		}
		return err
	}
}

// number returns a whole number from 0 to limit. JSON and Lua have floats.
func number(v any, limit int) (int, error) {
	var f float64
	switch n := v.(type) {
	case float64:
		f = n
	case int64:
		f = float64(n)
	case int:
		f = float64(n)
	default:
		return 0, errors.New("expected a number")
	}
	if f != math.Trunc(f) || f < 0 || f > float64(limit) {
		return 0, fmt.Errorf("expected a number from 0 to %d", limit)
	}
	return int(f), nil
}

// allowPublish returns the first rule that fits the message, nil if none does.
func (a *ACL) allowPublish(n *names, p *hook.Publish) *publishRule {
	if a == nil {
		return nil
	}
	for i := range a.publish {
		r := &a.publish[i]
		if p.QoS <= r.maxQoS && len(p.Payload) <= r.maxPayload && !(p.Retain && r.noRetain) && n.covers(r.pattern, p.Topic) {
			return r
		}
	}
	return nil
}

// allowSubscribe applies the first rule that matches a subscription. It returns the filter that takes the place of the
// subscription, and the further filters of the rule.
func (a *ACL) allowSubscribe(n *names, s message.Subscription) (first hook.TopicModifier, further []hook.TopicModifier) {
	refused := hook.TopicModifier{Subscription: s, Refuse: packet.NotAuthorized}
	if a == nil {
		return refused, nil
	}
	for i := range a.subscribe {
		r := &a.subscribe[i]
		if s.QoS > r.maxQoS || !n.coversFilter(r.pattern, s.Filter) {
			continue
		}
		if r.instead == nil {
			return hook.TopicModifier{Subscription: s}, nil
		}
		first = r.instead[0]
		first.Subscription.Identifier = s.Identifier
		return first, r.instead[1:]
	}
	// A session has its filters authorized again as they were rewritten.
	for i := range a.subscribe {
		for _, m := range a.subscribe[i].instead {
			if m.Refuse == 0 && m.Subscription.Filter == s.Filter && s.QoS <= m.Subscription.QoS {
				return hook.TopicModifier{Subscription: s}, nil
			}
		}
	}
	return refused, nil
}

// rewritten returns the filters to which a SUBSCRIBE with filter was rewritten, nil if it was not.
func (a *ACL) rewritten(n *names, filter string) []hook.TopicModifier {
	if a == nil {
		return nil
	}
	for i := range a.subscribe {
		if r := &a.subscribe[i]; n.coversFilter(r.pattern, filter) {
			return r.instead
		}
	}
	return nil
}
