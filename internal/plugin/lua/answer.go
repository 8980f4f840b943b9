package lua

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/hook"
	"github.com/mqadmin/mqadmin/internal/message"
	"github.com/mqadmin/mqadmin/internal/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
	"github.com/mqadmin/mqadmin/internal/plugin/modifier"
)

func compare(a, b string) int { return cmp.Compare(a, b) }

// toGo converts a value that leaves the script, within the limits of the call.
func (st *state) toGo(v gopher.LValue) (any, error) { return value.ToGo(v, st.Budget().Spend) }

// tableOf wants an object.
func tableOf(v any) (modifier.Table, error) {
	t, ok := v.(modifier.Table)
	switch {
	case !ok:
		return nil, errors.New("want a table with names, not a list")
	case len(t) == 0:
		return nil, errors.New("an empty table changes nothing: return true")
	}
	return t, nil
}

// nameUserProperties turns {{name = value}, …} into the form of package modifier.
func nameUserProperties(t modifier.Table) {
	properties, _ := t["properties"].(modifier.Table)
	list, _ := properties["p_user_property"].([]any)
	for i, v := range list {
		if one, ok := v.(modifier.Table); ok && len(one) == 1 {
			for key, val := range one {
				list[i] = modifier.Table{"key": key, "val": val}
			}
		}
	}
}

func registerAnswer(v any, version byte) (*hook.RegisterModifiers, error) {
	t, err := tableOf(v)
	if err != nil {
		return nil, err
	}
	if id, ok := t["subscriber_id"].(modifier.Table); ok {
		delete(t, "subscriber_id")
		for key, v := range id {
			if key != "mountpoint" && key != "client_id" {
				return nil, fmt.Errorf("subscriber_id: %.100q is neither mountpoint nor client_id", key)
			}
			t[key] = v
		}
	}
	nameUserProperties(t)
	return modifier.Register(t, version, modifier.Options{})
}

func publishAnswer(v any, p *hook.Publish) (*hook.PublishModifiers, error) {
	t, err := tableOf(v)
	if err != nil {
		return nil, err
	}
	nameUserProperties(t)
	m, err := modifier.Publish(t, p.Client.Version, modifier.Options{})
	if err == nil {
		mergeUser(&m.PropertyModifiers, p.Properties)
	}
	return m, err
}

func deliverAnswer(v any, d *hook.Deliver) (*hook.DeliverModifiers, error) {
	t, err := tableOf(v)
	if err != nil {
		return nil, err
	}
	nameUserProperties(t)
	m, err := modifier.Deliver(t, d.Client.Version, modifier.Options{})
	if err == nil {
		mergeUser(&m.PropertyModifiers, d.Properties)
	}
	return m, err
}

// mergeUser keeps the user properties of a message with names that the answer does not have.
func mergeUser(m *hook.PropertyModifiers, p *message.Properties) {
	if m.User == nil || p == nil {
		return
	}
	merged := slices.DeleteFunc(slices.Clone(p.User), func(u message.UserProperty) bool {
		return slices.ContainsFunc(*m.User, func(n message.UserProperty) bool { return n.Name == u.Name })
	})
	merged = append(merged, *m.User...)
	m.User = &merged
}

// topicsOf returns the list of filters: the answer itself, or with MQTT 5 its field topics.
func topicsOf(v any, version byte) ([]any, error) {
	if t, ok := v.(modifier.Table); ok && version == packet.V5 {
		for key := range t {
			if key != "topics" {
				return nil, fmt.Errorf("%.100q is no modifier of this hook", key)
			}
		}
		v = t["topics"]
	}
	list, ok := v.([]any)
	if !ok && version == packet.V5 {
		return nil, errors.New("want {topics = {…}}")
	}
	if !ok {
		return nil, errors.New("want a list of topics")
	}
	return list, nil
}

func subscribeAnswer(v any, version byte) (*hook.SubscribeModifiers, error) {
	list, err := topicsOf(v, version)
	if err != nil {
		return nil, err
	}
	for i := range list {
		list[i] = filterOf(list[i])
	}
	return modifier.Subscribe(list, version)
}

// filterOf turns {"a/b", 1} and {"a/b", {1, {rap = true}}} into objects.
func filterOf(v any) any {
	pair, ok := v.([]any)
	if !ok || len(pair) != 2 {
		return v
	}
	t := modifier.Table{"topic": pair[0], "qos": pair[1]}
	if more, ok := pair[1].([]any); ok && len(more) > 0 {
		t["qos"] = more[0]
		options, _ := more[len(more)-1].(modifier.Table)
		for key, v := range options {
			if key != "sub_id" { // from the argument of the hook; it cannot be changed
				t[key] = v
			}
		}
	}
	return t
}

func unsubscribeAnswer(v any, version byte) ([]string, error) {
	list, err := topicsOf(v, version)
	if err != nil {
		return nil, err
	}
	return modifier.Unsubscribe(list)
}

func authAnswer(v any) (hook.AuthAnswer, error) {
	t, err := tableOf(v)
	if err != nil {
		return hook.AuthAnswer{}, err
	}
	nameUserProperties(t)
	return modifier.Auth(t, modifier.Options{})
}
