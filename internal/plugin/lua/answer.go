package lua

import (
	"errors"
	"fmt"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// toGo converts a value that leaves the script, within the limits of the call.
func (st *state) toGo(v gopher.LValue) (any, error) { return value.ToGo(v, st.Budget().Spend) }

// tableOf wants an object.
func tableOf(v any) (vernemq.Table, error) {
	t, ok := v.(vernemq.Table)
	switch {
	case !ok:
		return nil, errors.New("expected a table with string keys, not a list")
	case len(t) == 0:
		return nil, errors.New("an empty table of modifiers changes nothing; return true instead")
	}
	return t, nil
}

func registerAnswer(v any, version byte) (*hook.RegisterModifiers, error) {
	t, err := tableOf(v)
	if err != nil {
		return nil, err
	}
	if id, ok := t["subscriber_id"].(vernemq.Table); ok {
		delete(t, "subscriber_id")
		for key, v := range id {
			if key != "mountpoint" && key != "client_id" {
				return nil, fmt.Errorf("subscriber_id: %.100q is neither mountpoint nor client_id", key)
			}
			t[key] = v
		}
	}
	return vernemq.ParseRegister(t, version, vernemq.Format{})
}

func publishAnswer(v any, version byte) (*hook.PublishModifiers, error) {
	t, err := tableOf(v)
	if err != nil {
		return nil, err
	}
	return vernemq.ParsePublish(t, version, vernemq.Format{})
}

func deliverAnswer(v any, version byte) (*hook.DeliverModifiers, error) {
	t, err := tableOf(v)
	if err != nil {
		return nil, err
	}
	return vernemq.ParseDeliver(t, version, vernemq.Format{})
}

// topicsOf returns the list of filters: the answer itself, or with MQTT 5 its field topics.
func topicsOf(v any, version byte) ([]any, error) {
	if t, ok := v.(vernemq.Table); ok && version == packet.V5 {
		for key := range t {
			if key != "topics" {
				return nil, fmt.Errorf("%.100q is not a modifier that this hook may return", key)
			}
		}
		v = t["topics"]
	}
	list, ok := v.([]any)
	if !ok && version == packet.V5 {
		return nil, errors.New("want {topics = {…}}")
	}
	if !ok {
		return nil, errors.New("expected a list of topics")
	}
	return list, nil
}

func subscribeAnswer(v any, version byte) (*hook.SubscribeModifiers, error) {
	list, err := topicsOf(v, version)
	if err != nil {
		return nil, err
	}
	return vernemq.ParseSubscribe(list, version)
}

func unsubscribeAnswer(v any, version byte) ([]string, error) {
	list, err := topicsOf(v, version)
	if err != nil {
		return nil, err
	}
	return vernemq.ParseUnsubscribe(list)
}

func authAnswer(v any) (hook.AuthAnswer, error) {
	t, err := tableOf(v)
	if err != nil {
		return hook.AuthAnswer{}, err
	}
	return vernemq.ParseAuth(t, vernemq.Format{})
}
