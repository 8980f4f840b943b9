package webhooks

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// The bodies of requests: names and order of the fields are VerneMQ's. Bytes that are not
// UTF-8 become U+FFFD wherever a field is not in base64.

// clientFields begin most of them.
type clientFields struct {
	Username   *string `json:"username"`
	Mountpoint string  `json:"mountpoint"`
	ClientID   string  `json:"client_id"`
}

func clientOf(c *hook.Client) clientFields {
	f := clientFields{Mountpoint: c.ID.Mountpoint, ClientID: c.ID.ClientID}
	if c.HasUsername {
		f.Username = &c.Username
	}
	return f
}

// sessionFields are all that is known of a session without a connection.
type sessionFields struct {
	Mountpoint string `json:"mountpoint"`
	ClientID   string `json:"client_id"`
}

type peerFields struct {
	PeerAddr string `json:"peer_addr"`
	PeerPort uint16 `json:"peer_port"`
	clientFields
}

// localAddress stands for the address of a Unix socket.
const localAddress = "local"

func peerOf(c *hook.Client) peerFields {
	f := peerFields{PeerAddr: localAddress, clientFields: clientOf(c)}
	if c.Connection != nil && c.Connection.Peer.IsValid() {
		f.PeerAddr, f.PeerPort = c.Connection.Peer.Addr().Unmap().String(), c.Connection.Peer.Port()
	}
	return f
}

// listenerFields are present if the listener has forward_connection_opts.
type listenerFields struct {
	ListenerAddr string  `json:"listener_addr,omitempty"`
	ListenerPort *uint16 `json:"listener_port,omitempty"`
	ListenerType string  `json:"listener_type,omitempty"`
	ClientCert   []byte  `json:"client_cert,omitempty"` // in base64
}

// listenerTypes are VerneMQ's names of the types of listeners.
var listenerTypes = map[string]string{"tcp": "mqtt", "ssl": "mqtts", "ws": "mqttws", "wss": "mqttwss"}

func listenerOf(c *hook.Connection) listenerFields {
	if c == nil || c.Endpoint == nil {
		return listenerFields{}
	}
	e := c.Endpoint
	f := listenerFields{ListenerAddr: localAddress, ListenerPort: new(e.Local.Port()), ListenerType: listenerTypes[e.ListenerType]}
	if e.Local.IsValid() {
		f.ListenerAddr = e.Local.Addr().Unmap().String()
	}
	if f.ListenerType == "" {
		f.ListenerType = e.ListenerType
	}
	if e.Certificate != nil {
		f.ClientCert = e.Certificate.Raw
	}
	return f
}

// registerRequest is that of auth_on_register and its _m5 variant.
type registerRequest struct {
	peerFields
	Password *string `json:"password"`
	// PasswordEncoding is "base64" for a password that is not UTF-8. VerneMQ has no such field: it
	// replaces the invalid bytes, so that different passwords become equal.
	PasswordEncoding string `json:"password_encoding,omitempty"`
	CleanSession     *bool  `json:"clean_session,omitempty"`
	CleanStart       *bool  `json:"clean_start,omitempty"`
	listenerFields
	Properties *properties `json:"properties,omitempty"`
}

func newRegisterRequest(r *hook.Register) *registerRequest {
	out := &registerRequest{peerFields: peerOf(&r.Client), listenerFields: listenerOf(r.Client.Connection)}
	if r.HasPassword {
		out.Password = new(string(r.Password))
		if !utf8.Valid(r.Password) {
			out.Password, out.PasswordEncoding = new(base64.StdEncoding.EncodeToString(r.Password)), "base64"
		}
	}
	if r.Client.Version == packet.V5 {
		out.CleanStart, out.Properties = &r.CleanStart, connectProperties(r.Connect)
	} else {
		out.CleanSession = &r.CleanStart
	}
	return out
}

// withoutPort is the request as the cache knows it: each connection has another port.
func (r *registerRequest) withoutPort() *registerRequest {
	r.PeerPort = 0
	return r
}

// registeredRequest is that of on_register.
type registeredRequest struct {
	peerFields
	Properties *properties `json:"properties,omitempty"`
}

func newRegisteredRequest(r *hook.Register) *registeredRequest {
	out := &registeredRequest{peerFields: peerOf(&r.Client)}
	if r.Client.Version == packet.V5 {
		out.Properties = connackProperties(r.Connack)
	}
	return out
}

// publishRequest is that of auth_on_publish, on_publish and on_deliver.
type publishRequest struct {
	clientFields
	QoS        byte        `json:"qos"`
	Topic      string      `json:"topic"`
	Payload    *string     `json:"payload,omitempty"`
	Retain     bool        `json:"retain"`
	Properties *properties `json:"properties,omitempty"`
}

func newPublishRequest(r *hook.Publish, inBase64, noPayload bool) *publishRequest {
	out := &publishRequest{clientFields: clientOf(&r.Client), QoS: r.QoS, Topic: r.Topic, Retain: r.Retain}
	if !noPayload {
		out.Payload = payloadText(r.Payload, inBase64)
	}
	if r.Client.Version == packet.V5 {
		out.Properties = publishProperties(r)
	}
	return out
}

func newDeliverRequest(d *hook.Deliver, inBase64 bool) *publishRequest {
	return &publishRequest{
		clientFields: clientOf(&d.Client), QoS: d.QoS, Topic: d.Topic, Payload: payloadText(d.Payload, inBase64), Retain: d.Retain,
		Properties: deliverProperties(d),
	}
}

func payloadText(payload []byte, inBase64 bool) *string {
	if inBase64 {
		return new(base64.StdEncoding.EncodeToString(payload))
	}
	return new(string(payload))
}

// storedRequest is that of on_offline_message.
type storedRequest struct {
	sessionFields
	QoS     byte    `json:"qos"`
	Topic   string  `json:"topic"`
	Payload *string `json:"payload"`
	Retain  bool    `json:"retain"`
}

func newStoredRequest(m *hook.Message, inBase64 bool) *storedRequest {
	return &storedRequest{
		sessionFields: sessionFields{m.Session.Mountpoint, m.Session.ClientID},
		QoS:           m.QoS, Topic: m.Message.Topic, Payload: payloadText(m.Message.Payload, inBase64), Retain: m.Message.Retain,
	}
}

// subscribeRequest is that of auth_on_subscribe and on_subscribe.
type subscribeRequest struct {
	clientFields
	Topics     []filterFields `json:"topics"`
	Properties *properties    `json:"properties,omitempty"`
}

// filterFields are one filter; MQTT 3 has the first two.
type filterFields struct {
	Topic          string `json:"topic"`
	QoS            byte   `json:"qos"`
	NoLocal        *bool  `json:"no_local,omitempty"`
	RAP            *bool  `json:"rap,omitempty"`
	RetainHandling string `json:"retain_handling,omitempty"`
}

var retainHandlings = [...]string{"send_retain", "send_if_new_sub", "dont_send"}

// refusedQoS stands for a refused filter, as in the SUBACK of MQTT 3.
const refusedQoS = 128

// newSubscribeRequest returns the request for a SUBSCRIBE. After authorization, VerneMQ marks the refused filters for
// MQTT 3 and omits them for MQTT 5.
func newSubscribeRequest(s *hook.Subscribe, isDecided bool) *subscribeRequest {
	out := &subscribeRequest{clientFields: clientOf(&s.Client), Topics: make([]filterFields, 0, len(s.Subscriptions))}
	for i := range s.Subscriptions {
		sub := &s.Subscriptions[i]
		f := filterFields{Topic: sub.Filter, QoS: sub.QoS}
		if isDecided && i < len(s.Reasons) && s.Reasons[i].Failed() {
			if s.Client.Version == packet.V5 {
				continue
			}
			f.QoS = refusedQoS
		}
		if s.Client.Version == packet.V5 {
			f.NoLocal, f.RAP = &sub.NoLocal, &sub.RetainAsPublished
			f.RetainHandling = retainHandlings[min(int(sub.RetainHandling), len(retainHandlings)-1)]
		}
		out.Topics = append(out.Topics, f)
	}
	if s.Client.Version == packet.V5 {
		out.Properties = &properties{User: userProperties(s.User)}
		if len(s.Subscriptions) > 0 && s.Subscriptions[0].Identifier != 0 {
			out.Properties.SubscriptionID = []uint32{s.Subscriptions[0].Identifier}
		}
	}
	return out
}

// unsubscribeRequest is that of on_unsubscribe.
type unsubscribeRequest struct {
	clientFields
	Topics     []string    `json:"topics"`
	Properties *properties `json:"properties,omitempty"`
}

func newUnsubscribeRequest(u *hook.Unsubscribe) *unsubscribeRequest {
	out := &unsubscribeRequest{clientFields: clientOf(&u.Client), Topics: u.Filters}
	if u.Client.Version == packet.V5 {
		out.Properties = &properties{User: userProperties(u.User)}
	}
	return out
}

// authRequest is that of on_auth_m5.
type authRequest struct {
	clientFields
	Properties *properties `json:"properties"`
}

func newAuthRequest(a *hook.Auth) *authRequest {
	p := connectProperties(a.Connect)
	p.AuthMethod, p.AuthData, p.User = &a.Method, a.Data, userProperties(a.User)
	return &authRequest{clientFields: clientOf(&a.Client), Properties: p}
}

// encode writes a body as it is sent.
func encode(body any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(body) // of strings, numbers and bools: it cannot fail
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// fingerprint identifies a question in the cache.
type fingerprint [sha256.Size]byte

// hashRequest is the fingerprint of all that is sent.
func hashRequest(body any) fingerprint { return sha256.Sum256(encode(body)) }

// hashPublish is the fingerprint of a PUBLISH without its payload. It runs for
// every message, so it encodes nothing but the MQTT 5 properties.
func hashPublish(r *hook.Publish) fingerprint {
	var room [512]byte
	flags := r.QoS<<4 | r.Client.Version
	b := append(room[:0], flags, bit(r.Retain)|bit(r.Client.HasUsername)<<1)
	for _, s := range [...]string{r.Client.Username, r.Client.ID.Mountpoint, r.Client.ID.ClientID, r.Topic} {
		b = binary.AppendUvarint(b, uint64(len(s)))
		b = append(b, s...)
	}
	if r.Client.Version == packet.V5 && (r.Properties != nil || r.HasExpiry || r.WillDelay != 0) {
		b = append(b, encode(publishProperties(r))...)
	}
	return sha256.Sum256(b)
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// userProperty is one of MQTT 5; key and value are in base64.
type userProperty struct {
	Key []byte `json:"key"`
	Val []byte `json:"val"`
}

func userProperties(list []message.UserProperty) []userProperty {
	var out []userProperty
	for _, u := range list {
		out = append(out, userProperty{[]byte(u.Name), []byte(u.Value)})
	}
	return out
}
