package lua

import (
	"context"
	"slices"
	"time"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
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
	if st.client != nil {
		c.Version = st.client.Version
	}
	acl, err := rights.Parse(st.aclList(4), st.aclList(5), c.Version)
	if err != nil {
		if more, ok := st.script.repeats.admitLogLine(err.Error()); ok {
			st.script.log.Warn("auth_cache.insert: some permissions are invalid and are ignored", "client", c.ID.String(), "error", err, "repeated", more)
		}
	}
	st.cacheRights(c, rights.Entry{ACL: acl, Username: c.Username, HasUsername: hasUser, Since: time.Now()})
	L.Push(gopher.LTrue)
	return 1
}

// cacheRights stores the rights of a session. Those of the calling client end with its connection, and all others when
// their session goes offline.
func (st *state) cacheRights(c hook.Client, entry rights.Entry) {
	e := st.script.engine
	e.useCache()
	if st.client != nil && st.client.Connection != nil {
		// Also if the ids differ: the script may move the client to c.ID with the modifier subscriber_id. The end of the
		// connection that the client then takes over must not remove the new rights.
		own := c
		own.Connection = st.client.Connection
		isBound := e.o.Rights.Replace(&own, entry)
		if !isBound && st.ctx != e.life && (st.isLogin || st.client.ID == c.ID) { // the context of a notification outlives the connection
			e.o.Rights.Insert(st.ctx, &own, entry)
			isBound = true
		}
		if isBound && st.client.ID == c.ID {
			return
		}
	}
	ctx := e.life
	if st.client != nil && st.client.Connection == nil && st.client.ID == c.ID {
		ctx = st.ctx // a call without a connection, such as a publish over HTTP
	}
	e.o.Rights.Insert(ctx, &c, entry)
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
		st.L.ArgError(argument, `expected a list of entries such as {pattern = "a/#"}`)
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
