package main

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// connection adds the exchanges that only benchmarks need to a client of the load generator.
type connection struct{ *loadgen.Conn }

type login = loadgen.Login

func dial(ctx context.Context, l login) (*connection, error) {
	c, err := loadgen.Dial(ctx, l)
	if err != nil {
		return nil, err
	}
	return &connection{c}, nil
}

// subscribeEach sends n SUBSCRIBEs of one filter each, and waits for all of them.
func (c *connection) subscribeEach(qos byte, n int, filter func(int) string) error {
	var out []byte
	for i := range n {
		out = packet.Append(out, c.Version, &packet.Subscribe{
			PacketID: uint16(i + 1), Subscriptions: []message.Subscription{{Filter: filter(i), QoS: qos}},
		})
	}
	_, err := c.Write(out)
	for i := 0; err == nil && i < n; i++ {
		err = c.ExpectSuback(qos, filter(i))
	}
	return err
}

// message reads the next packet, a PUBLISH, and returns its payload and identifier.
func (c *connection) message() (payload []byte, pid uint16, err error) {
	f, err := c.Expect(packet.TypePublish)
	return f.Payload, f.PacketID, err
}

// publishBatch writes encoded PUBLISH packets of QoS 1, and waits for their acknowledgements.
func (c *connection) publishBatch(packets []byte, count int) error {
	_, err := c.Write(packets)
	for ; err == nil && count > 0; count-- {
		_, err = c.Expect(packet.TypePuback)
	}
	return err
}
