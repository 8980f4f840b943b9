package hook

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file has the calls of a PacketInterceptor.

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
