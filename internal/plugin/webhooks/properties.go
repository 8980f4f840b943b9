package webhooks

import (
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// properties are those of MQTT 5 packets with VerneMQ's names. Missing ones are left out. Binary
// data is in base64, except for the correlation data.
type properties struct {
	User              []userProperty `json:"p_user_property,omitempty"`
	SessionExpiry     *uint32        `json:"p_session_expiry_interval,omitempty"`
	ReceiveMax        uint16         `json:"p_receive_max,omitempty"`
	TopicAliasMax     uint16         `json:"p_topic_alias_max,omitempty"`
	MaxPacketSize     uint32         `json:"p_max_packet_size,omitempty"`
	RequestResponse   *bool          `json:"p_request_response_info,omitempty"`
	RequestProblem    *bool          `json:"p_request_problem_info,omitempty"`
	AuthMethod        *string        `json:"p_authentication_method,omitempty"`
	AuthData          []byte         `json:"p_authentication_data,omitempty"`
	PayloadFormat     string         `json:"p_payload_format_indicator,omitempty"`
	MessageExpiry     *uint32        `json:"p_message_expiry_interval,omitempty"`
	ContentType       *string        `json:"p_content_type,omitempty"`
	ResponseTopic     string         `json:"p_response_topic,omitempty"`
	Correlation       *string        `json:"p_correlation_data,omitempty"`
	WillDelay         uint32         `json:"p_will_delay_interval,omitempty"`
	SubscriptionID    []uint32       `json:"p_subscription_id,omitempty"`
	AssignedClientID  string         `json:"p_assigned_client_id,omitempty"`
	ServerKeepAlive   *uint16        `json:"p_server_keep_alive,omitempty"`
	MaxQoS            *byte          `json:"p_max_qos,omitempty"`
	RetainAvailable   *bool          `json:"p_retain_available,omitempty"`
	WildcardAvailable *bool          `json:"p_wildcard_subs_available,omitempty"`
	SubIDsAvailable   *bool          `json:"p_sub_ids_available,omitempty"`
	SharedAvailable   *bool          `json:"p_shared_subs_available,omitempty"`
	ResponseInfo      string         `json:"p_response_info,omitempty"`
	ServerReference   string         `json:"p_server_ref,omitempty"`
	ReasonString      string         `json:"p_reason_string,omitempty"`
}

// noReceiveMax is the value for packets without a receive maximum.
const noReceiveMax = 65535

// connectProperties are those of a CONNECT; c may be nil.
func connectProperties(c *packet.Connect) *properties {
	p := &properties{}
	if c == nil {
		return p
	}
	p.User, p.TopicAliasMax, p.MaxPacketSize, p.AuthData = userProperties(c.User), c.TopicAliasMaximum, c.MaximumPacketSize, c.AuthData
	if c.HasSessionExpiry {
		p.SessionExpiry = &c.SessionExpiry
	}
	if c.ReceiveMaximum != noReceiveMax {
		p.ReceiveMax = c.ReceiveMaximum
	}
	if c.RequestResponse {
		p.RequestResponse = &c.RequestResponse
	}
	if !c.RequestProblem {
		p.RequestProblem = &c.RequestProblem
	}
	if c.HasAuthMethod {
		p.AuthMethod = &c.AuthMethod
	}
	return p
}

// connackProperties are those of the answer to a CONNECT; a may be nil.
func connackProperties(a *packet.Connack) *properties {
	p := &properties{}
	if a == nil {
		return p
	}
	p.User, p.TopicAliasMax, p.MaxPacketSize, p.AuthData = userProperties(a.User), a.TopicAliasMaximum, a.MaximumPacketSize, a.AuthData
	p.AssignedClientID, p.ResponseInfo, p.ServerReference, p.ReasonString = a.AssignedClientID, a.ResponseInfo, a.ServerReference, a.ReasonString
	if a.HasSessionExpiry {
		p.SessionExpiry = &a.SessionExpiry
	}
	if a.ReceiveMaximum != noReceiveMax {
		p.ReceiveMax = a.ReceiveMaximum
	}
	if a.HasServerKeepAlive {
		p.ServerKeepAlive = &a.ServerKeepAlive
	}
	if a.HasMaximumQoS {
		p.MaxQoS = &a.MaximumQoS
	}
	if a.AuthMethod != "" {
		p.AuthMethod = &a.AuthMethod
	}
	for field, lacks := range map[**bool]bool{
		&p.RetainAvailable: a.NoRetain, &p.WildcardAvailable: a.NoWildcard, &p.SubIDsAvailable: a.NoSubscriptionID, &p.SharedAvailable: a.NoShared,
	} {
		if lacks {
			*field = new(false)
		}
	}
	return p
}

// publishProperties are those of a PUBLISH or a will.
func publishProperties(r *hook.Publish) *properties {
	p := messageProperties(r.Properties)
	p.WillDelay = r.WillDelay
	if r.HasExpiry {
		p.MessageExpiry = &r.Expiry
	}
	return p
}

func deliverProperties(d *hook.Deliver) *properties {
	p := messageProperties(d.Properties)
	p.SubscriptionID = d.SubscriptionIDs
	if d.HasExpiry {
		p.MessageExpiry = &d.Expiry
	}
	return p
}

// messageProperties are those that travel with a message; m may be nil.
func messageProperties(m *message.Properties) *properties {
	p := &properties{}
	if m == nil {
		return p
	}
	p.User, p.ResponseTopic = userProperties(m.User), m.ResponseTopic
	if m.HasFormat {
		p.PayloadFormat = "unspecified"
		if m.PayloadFormat == 1 {
			p.PayloadFormat = "utf8"
		}
	}
	if m.ContentType != "" || m.EmptyContentType {
		p.ContentType = &m.ContentType
	}
	if m.HasCorrelation {
		p.Correlation = new(string(m.CorrelationData))
	}
	return p
}
