package lua

import (
	"context"
	"slices"
	"time"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/hook"
	"github.com/mqadmin/mqadmin/internal/message"
	"github.com/mqadmin/mqadmin/internal/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

func (st *state) authCache() map[string]gopher.LGFunction {
	return map[string]gopher.LGFunction{"insert": st.insertRights, "match_publish": st.matchPublish, "match_subscribe": st.matchSubscribe}
}

// insertRights is auth_cache.insert(mountpoint, client_id, username, publish_acl, subscribe_acl).
func (st *state) insertRights(L *gopher.LState) int {
	user, hasUser := L.Get(3).(gopher.LString)
	if !hasUser && L.Get(3) != gopher.LNil {
		L.TypeError(3, gopher.LTString)
	}
	c := hook.Client{
		ID:       message.SessionID{Mountpoint: value.CheckString(L, 1), ClientID: value.CheckString(L, 2)},
		Username: string(user), HasUsername: hasUser, Version: packet.V5,
	}
	ctx := st.script.engine.life
	if st.client != nil {
		c.Version = st.client.Version
		if st.client.ID == c.ID { // then they end with the connection
			c.Connection, ctx = st.client.Connection, st.ctx
		}
	}
	acl, err := rights.Parse(st.aclList(4), st.aclList(5), c.Version)
	if err != nil {
		if more, ok := st.script.repeats.claimLogLine(err.Error()); ok {
			st.script.log.Warn("auth_cache.insert: a part of the rights cannot be used and is left out", "client", c.ID.String(), "error", err, "repeated", more)
		}
	}
	e, entry := st.script.engine, rights.Entry{ACL: acl, Username: c.Username, HasUsername: hasUser, Since: time.Now()}
	e.useCache()
	if !e.o.Rights.Replace(&c, entry) {
		if ctx == e.life { // a notification has no context that ends with the connection, so the rights end with the session
			c.Connection = nil
		}
		e.o.Rights.Insert(ctx, &c, entry)
	}
	L.Push(gopher.LTrue)
	return 1
}

// aclList reads an ACL; nil, an empty table and JSON's null have no entries.
func (st *state) aclList(argument int) []any {
	v := st.L.Get(argument)
	if v == gopher.LNil || v == jsonNull {
		return nil
	}
	converted, err := st.toGo(v)
	if err != nil {
		st.L.ArgError(argument, err.Error())
	}
	list, ok := converted.([]any)
	if t, isTable := converted.(map[string]any); !ok && (!isTable || len(t) > 0) {
		st.L.ArgError(argument, `want a list of entries such as {pattern = "a/#"}`)
	}
	return list
}

// matchPublish is match_publish(mountpoint, client_id, topic, qos, payload, retain).
func (st *state) matchPublish(L *gopher.LState) int {
	p := &hook.Publish{
		Client: hook.Client{ID: message.SessionID{Mountpoint: value.CheckString(L, 1), ClientID: value.CheckString(L, 2)}},
		Topic:  value.CheckString(L, 3), QoS: byte(value.CheckInt(L, 4)), Payload: []byte(value.CheckString(L, 5)), Retain: L.ToBool(6),
	}
	m, r := st.script.engine.o.Rights.AuthOnPublish(context.Background(), p)
	if m == nil || !r.Allowed() {
		L.Push(gopher.LBool(r.Allowed()))
		return 1
	}
	o := st.object(4)
	if m.Topic != nil {
		o.text("topic", *m.Topic)
	}
	if m.Payload != nil {
		o.text("payload", string(*m.Payload))
	}
	if m.QoS != nil {
		o.number("qos", int(*m.QoS))
	}
	if m.Retain != nil {
		o.flag("retain", *m.Retain)
	}
	if m.Mountpoint != nil {
		o.text("mountpoint", *m.Mountpoint)
	}
	if m.Throttle != nil {
		o.number("throttle", int(m.Throttle.Milliseconds()))
	}
	if properties := m.Apply(nil); properties != nil || m.MessageExpiry != nil {
		t := st.messageProperties(properties)
		if m.MessageExpiry != nil {
			t.number("p_message_expiry_interval", int(*m.MessageExpiry))
		}
		o.RawSetString("properties", t.LTable)
	}
	L.Push(o.LTable)
	return 1
}

// matchSubscribe is match_subscribe(mountpoint, client_id, filter, qos).
func (st *state) matchSubscribe(L *gopher.LState) int {
	s := &hook.Subscribe{
		Client:        hook.Client{ID: message.SessionID{Mountpoint: value.CheckString(L, 1), ClientID: value.CheckString(L, 2)}},
		Subscriptions: []message.Subscription{{Filter: value.CheckString(L, 3), QoS: byte(value.CheckInt(L, 4))}},
	}
	m, r := st.script.engine.o.Rights.AuthOnSubscribe(context.Background(), s)
	if m == nil || !r.Allowed() {
		L.Push(gopher.LBool(r.Allowed()))
		return 1
	}
	filters := st.list()
	for _, t := range slices.Concat(m.Topics, m.Additional) {
		filters.Append(st.list(gopher.LString(t.Subscription.Filter), gopher.LNumber(t.Subscription.QoS)))
	}
	L.Push(filters)
	return 1
}
