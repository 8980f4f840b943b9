package lua

import (
	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// object is the argument of a hook. Fields that the packet does not have are missing.
type object struct{ *gopher.LTable }

func (st *state) object(fields int) object { return object{st.L.CreateTable(0, fields)} }

func (o object) text(key, v string)         { o.RawSetString(key, gopher.LString(v)) }
func (o object) number(key string, v int)   { o.RawSetString(key, gopher.LNumber(v)) }
func (o object) flag(key string, v bool)    { o.RawSetString(key, gopher.LBool(v)) }
func (o object) optional(key, v string)     { o.textIf(v != "", key, v) }
func (o object) positive(key string, v int) { o.numberIf(v != 0, key, v) }

func (o object) textIf(ok bool, key, v string) {
	if ok {
		o.text(key, v)
	}
}

func (o object) numberIf(ok bool, key string, v int) {
	if ok {
		o.number(key, v)
	}
}

// session has the two fields that all hooks have.
func (o object) session(id message.SessionID) {
	o.text("mountpoint", id.Mountpoint)
	o.text("client_id", id.ClientID)
}

func (o object) client(c *hook.Client) {
	o.session(c.ID)
	o.textIf(c.HasUsername, "username", c.Username)
}

// localAddress stands for the address of a Unix socket.
const localAddress = "local"

func (o object) peer(c *hook.Client) {
	o.client(c)
	if c.Connection != nil && c.Connection.Peer.IsValid() {
		o.text("addr", c.Connection.Peer.Addr().Unmap().String())
		o.number("port", int(c.Connection.Peer.Port()))
		return
	}
	o.text("addr", localAddress)
	o.number("port", 0)
}

// listenerTypes are VerneMQ's names of the types of listeners.
var listenerTypes = map[string]string{"tcp": "mqtt", "ssl": "mqtts", "ws": "mqttws", "wss": "mqttwss"}

// listener is present if the listener has forward_connection_opts.
func (o object) listener(c *hook.Connection) {
	if c == nil || c.Endpoint == nil {
		return
	}
	e := c.Endpoint
	address := localAddress
	if e.Local.IsValid() {
		address = e.Local.Addr().Unmap().String()
	}
	kind := listenerTypes[e.ListenerType]
	if kind == "" {
		kind = e.ListenerType
	}
	o.text("listener_addr", address)
	o.number("listener_port", int(e.Local.Port()))
	o.text("listener_type", kind)
	if e.Certificate != nil {
		o.text("client_cert", string(e.Certificate.Raw))
	}
}

func (st *state) newRegisterArgument(r *hook.Register) gopher.LValue {
	o := st.object(10)
	o.peer(&r.Client)
	o.listener(r.Client.Connection)
	o.textIf(r.HasPassword, "password", string(r.Password))
	if r.Client.Version != packet.V5 {
		o.flag("clean_session", r.CleanStart)
		return o.LTable
	}
	o.flag("clean_start", r.CleanStart)
	o.RawSetString("properties", st.connectProperties(r.Connect))
	return o.LTable
}

func (st *state) newRegisteredArgument(r *hook.Register) gopher.LValue {
	o := st.object(6)
	o.peer(&r.Client)
	if r.Client.Version == packet.V5 {
		o.RawSetString("properties", st.connackProperties(r.Connack))
	}
	return o.LTable
}

func (st *state) newPublishArgument(p *hook.Publish) gopher.LValue {
	o := st.object(8)
	o.client(&p.Client)
	o.message(p.Topic, p.Payload, p.QoS, p.Retain)
	if p.Client.Version == packet.V5 {
		properties := st.messageProperties(p.Properties)
		properties.numberIf(p.HasExpiry, "p_message_expiry_interval", int(p.Expiry))
		properties.positive("p_will_delay_interval", int(p.WillDelay))
		o.RawSetString("properties", properties.LTable)
	}
	return o.LTable
}

func (o object) message(topic string, payload []byte, qos byte, retain bool) {
	o.text("topic", topic)
	o.text("payload", string(payload))
	o.number("qos", int(qos))
	o.flag("retain", retain)
}

func (st *state) newDeliverArgument(d *hook.Deliver) gopher.LValue {
	o := st.object(8)
	o.client(&d.Client)
	o.message(d.Topic, d.Payload, d.QoS, d.Retain)
	properties := st.messageProperties(d.Properties)
	properties.numberIf(d.HasExpiry, "p_message_expiry_interval", int(d.Expiry))
	if len(d.SubscriptionIDs) > 0 {
		ids := st.L.CreateTable(len(d.SubscriptionIDs), 0)
		for _, id := range d.SubscriptionIDs {
			ids.Append(gopher.LNumber(id))
		}
		properties.RawSetString("p_subscription_id", ids)
	}
	o.RawSetString("properties", properties.LTable)
	return o.LTable
}

func (st *state) newStoredArgument(m *hook.Message) gopher.LValue {
	o := st.object(6)
	o.session(m.Session)
	o.message(m.Message.Topic, m.Message.Payload, m.QoS, m.Message.Retain)
	return o.LTable
}

func (st *state) newSessionArgument(id message.SessionID) gopher.LValue {
	o := st.object(2)
	o.session(id)
	return o.LTable
}

var retainHandlings = [...]string{"send_retain", "send_if_new_sub", "dont_send"}

// newSubscribeArgument has the filters of a SUBSCRIBE, or only those that were granted, as
// {filter, qos} or {filter, {qos, {options}}}.
func (st *state) newSubscribeArgument(s *hook.Subscribe, onlyGranted bool) gopher.LValue {
	o := st.object(5)
	o.client(&s.Client)
	topics := st.L.CreateTable(len(s.Subscriptions), 0)
	for i := range s.Subscriptions {
		sub := &s.Subscriptions[i]
		if onlyGranted && i < len(s.Reasons) && s.Reasons[i].Failed() {
			continue
		}
		qos := gopher.LValue(gopher.LNumber(sub.QoS))
		if s.Client.Version == packet.V5 {
			options := st.object(4)
			options.flag("no_local", sub.NoLocal)
			options.flag("rap", sub.RetainAsPublished)
			options.text("retain_handling", retainHandlings[min(int(sub.RetainHandling), len(retainHandlings)-1)])
			options.positive("sub_id", int(sub.Identifier))
			qos = st.list(qos, options.LTable)
		}
		topics.Append(st.list(gopher.LString(sub.Filter), qos))
	}
	o.RawSetString("topics", topics)
	if s.Client.Version == packet.V5 {
		properties := st.userProperties(st.object(2), s.User)
		if len(s.Subscriptions) > 0 && s.Subscriptions[0].Identifier != 0 { // a SUBSCRIBE has one for all its filters
			properties.RawSetString("p_subscription_id", st.list(gopher.LNumber(s.Subscriptions[0].Identifier)))
		}
		o.RawSetString("properties", properties)
	}
	return o.LTable
}

func (st *state) newUnsubscribeArgument(u *hook.Unsubscribe) gopher.LValue {
	o := st.object(5)
	o.client(&u.Client)
	topics := st.L.CreateTable(len(u.Filters), 0)
	for _, f := range u.Filters {
		topics.Append(gopher.LString(f))
	}
	o.RawSetString("topics", topics)
	if u.Client.Version == packet.V5 {
		o.RawSetString("properties", st.userProperties(st.object(1), u.User))
	}
	return o.LTable
}

func (st *state) newAuthArgument(a *hook.Auth) gopher.LValue {
	o := st.object(4)
	o.client(&a.Client)
	properties := object{st.connectProperties(a.Connect)}
	properties.text("p_authentication_method", a.Method)
	properties.textIf(a.Data != nil, "p_authentication_data", string(a.Data))
	st.userProperties(properties, a.User)
	o.RawSetString("properties", properties.LTable)
	return o.LTable
}

func (st *state) list(values ...gopher.LValue) *gopher.LTable {
	t := st.L.CreateTable(len(values), 0)
	for _, v := range values {
		t.Append(v)
	}
	return t
}

// userProperties adds {{name = value}, …}, which keeps order and repetitions.
func (st *state) userProperties(o object, user []message.UserProperty) *gopher.LTable {
	if len(user) > 0 {
		list := st.L.CreateTable(len(user), 0)
		for _, u := range user {
			one := st.object(1)
			one.text(u.Name, u.Value)
			list.Append(one.LTable)
		}
		o.RawSetString("p_user_property", list)
	}
	return o.LTable
}

// messageProperties are those that travel with a message; m may be nil.
func (st *state) messageProperties(m *message.Properties) object {
	o := st.object(4)
	if m == nil {
		return o
	}
	st.userProperties(o, m.User)
	o.optional("p_response_topic", m.ResponseTopic)
	o.textIf(m.ContentType != "" || m.EmptyContentType, "p_content_type", m.ContentType)
	o.textIf(m.HasCorrelation, "p_correlation_data", string(m.CorrelationData))
	if m.HasFormat {
		o.text("p_payload_format_indicator", payloadFormats[min(m.PayloadFormat, 1)])
	}
	return o
}

var payloadFormats = [...]string{"unspecified", "utf8"}

// noReceiveMax is the value for packets without a receive maximum.
const noReceiveMax = 65535

// connectProperties are those of a CONNECT; c may be nil.
func (st *state) connectProperties(c *packet.Connect) *gopher.LTable {
	o := st.object(4)
	if c == nil {
		return o.LTable
	}
	st.userProperties(o, c.User)
	o.numberIf(c.HasSessionExpiry, "p_session_expiry_interval", int(c.SessionExpiry))
	o.numberIf(c.ReceiveMaximum != noReceiveMax, "p_receive_max", int(c.ReceiveMaximum))
	o.positive("p_topic_alias_max", int(c.TopicAliasMaximum))
	o.positive("p_max_packet_size", int(c.MaximumPacketSize))
	if c.RequestResponse {
		o.flag("p_request_response_info", true)
	}
	o.flag("p_request_problem_info", c.RequestProblem)
	o.textIf(c.HasAuthMethod, "p_authentication_method", c.AuthMethod)
	o.textIf(c.AuthData != nil, "p_authentication_data", string(c.AuthData))
	return o.LTable
}

// connackProperties are those of the answer to a CONNECT; a may be nil.
func (st *state) connackProperties(a *packet.Connack) *gopher.LTable {
	o := st.object(4)
	if a == nil {
		return o.LTable
	}
	st.userProperties(o, a.User)
	o.numberIf(a.HasSessionExpiry, "p_session_expiry_interval", int(a.SessionExpiry))
	o.numberIf(a.ReceiveMaximum != noReceiveMax, "p_receive_max", int(a.ReceiveMaximum))
	o.numberIf(a.HasMaximumQoS, "p_max_qos", int(a.MaximumQoS))
	o.numberIf(a.HasServerKeepAlive, "p_server_keep_alive", int(a.ServerKeepAlive))
	o.positive("p_topic_alias_max", int(a.TopicAliasMaximum))
	o.positive("p_max_packet_size", int(a.MaximumPacketSize))
	o.optional("p_assigned_client_id", a.AssignedClientID)
	o.optional("p_response_info", a.ResponseInfo)
	o.optional("p_server_ref", a.ServerReference)
	o.optional("p_reason_string", a.ReasonString)
	o.optional("p_authentication_method", a.AuthMethod)
	o.textIf(a.AuthData != nil, "p_authentication_data", string(a.AuthData))
	for key, lacks := range map[string]bool{
		"p_retain_available": a.NoRetain, "p_wildcard_subs_available": a.NoWildcard,
		"p_sub_ids_available": a.NoSubscriptionID, "p_shared_subs_available": a.NoShared,
	} {
		if lacks {
			o.flag(key, false)
		}
	}
	return o.LTable
}
