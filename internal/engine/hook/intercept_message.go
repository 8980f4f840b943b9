package hook

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

const refusedByProgram = "a hook of the program refuses it"

// V3Refusal says how a PUBLISH is refused for an MQTT 3 client, whose acknowledgements have no reason code.
type V3Refusal uint8

const (
	// RefuseByVersion follows the protocol version and disconnect_on_unauthorized_publish_v3.
	RefuseByVersion V3Refusal = iota
	// RefuseQuietly keeps the connection, and sends no acknowledgement.
	RefuseQuietly
	// RefuseByClosing closes the connection without an acknowledgement.
	RefuseByClosing
)

// ChooseV3Refusal returns the refusal that never acknowledges a message, and keeps the connection if it can.
func ChooseV3Refusal(qos byte) V3Refusal {
	if qos == 0 {
		return RefuseQuietly
	}
	return RefuseByClosing
}

// interceptPublish is AuthOnPublishBatched, after the deny rules, for an Interceptor with an interest in messages.
func (c *Chain) interceptPublish(ctx context.Context, t *table, p *Publish, beforeWait func(), refusal *Result) (isAllowed bool) {
	i, qos := t.interceptor.call, p.QoS
	defer func() {
		if v := recover(); v != nil {
			*refusal, isAllowed = c.refusePanicked(t.interceptor.plugin, PointAuthOnPublish, v), false
			refusal.V3 = ChooseV3Refusal(qos)
		}
	}()
	if t.asksPlugins(&p.Client) && !c.askPublishPlugins(ctx, t, p, beforeWait, refusal) {
		return false
	}
	if t.interests.Topics == AsksInterceptor {
		beforeWait()
		if !i.MayAccess(&p.Client, p.Topic, true) {
			*refusal = Deny(packet.NotAuthorized, "").Because(refusedByProgram)
			refusal.V3 = ChooseV3Refusal(qos)
			return false
		}
	}
	if !t.interests.ChangesPublishes || p.Will {
		return true
	}
	beforeWait()
	return c.changePublish(t, p, refusal)
}

// changePublish passes an authorized message to the Interceptor, and checks its changes.
func (c *Chain) changePublish(t *table, p *Publish, refusal *Result) (isAllowed bool) {
	name, properties, qos := p.Topic, p.Properties, p.QoS
	if res := t.interceptor.call.ChangePublish(p); res.Verdict != OK {
		*refusal = completeRefusal(res, t.interceptor.plugin)
		return false
	}
	if p.Topic == name && p.Properties == properties && p.QoS == qos {
		return true
	}
	if err := p.Check(); err != nil {
		*refusal = c.invalid(t.interceptor.plugin, PointAuthOnPublish, err)
	} else if isWriteDenied(t.denySources, &p.Client, p.Topic) {
		*refusal = refuseDenied()
	} else {
		return true
	}
	refusal.V3 = ChooseV3Refusal(qos)
	return false
}

// Check returns an error if MQTT does not allow a message that has not passed the decoder.
func (p *Publish) Check() error {
	m := PublishModifiers{Topic: &p.Topic, QoS: &p.QoS}
	if v := p.Properties; v != nil {
		m.PayloadFormat, m.ContentType = &v.PayloadFormat, &v.ContentType
		m.CorrelationData, m.User = &v.CorrelationData, &v.User
		if v.ResponseTopic != "" {
			m.ResponseTopic = &v.ResponseTopic
		}
	}
	return m.check()
}

// FindTracker returns the Interceptor if it tracks messages, and otherwise nil. Its methods recover from panics themselves.
func (c *Chain) FindTracker() PublishInterceptor {
	if t := c.load(); t != nil && t.interests.TracksPublishes {
		return t.interceptor.call
	}
	return nil
}

// The methods below call a PacketInterceptor.

// Interests returns those of the Interceptor, or the zero value.
func (c *Chain) Interests() Interests {
	if t := c.load(); t != nil {
		return t.interests
	}
	return Interests{}
}

// ReadPacket asks the Interceptor.
func (c *Chain) ReadPacket(t *Transport, version byte, encoded []byte) (replacement []byte, res Result) {
	res = c.askInterceptor(PointAuthOnPublish, func(i Interceptor) (res Result) {
		replacement, res = i.ReadPacket(t, version, encoded)
		return res
	})
	return replacement, res
}

// OnOutput notifies the Interceptor.
func (c *Chain) OnOutput(t *Transport, version byte, encoded []byte) {
	c.askInterceptor(PointOnDeliver, func(i Interceptor) Result { i.OnOutput(t, version, encoded); return Pass() })
}

// OnExchangeEnd notifies the Interceptor.
func (c *Chain) OnExchangeEnd(client *Client, ack *packet.Ack) {
	c.askInterceptor(PointOnDeliver, func(i Interceptor) Result { i.OnExchangeEnd(client, ack); return Pass() })
}

// OnWillSent notifies the Interceptor.
func (c *Chain) OnWillSent(client *Client, will *message.Message) {
	c.askInterceptor(PointOnPublish, func(i Interceptor) Result { i.OnWillSent(client, will); return Pass() })
}
