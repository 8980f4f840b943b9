package session

import (
	"fmt"
	"io"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// BenchmarkPublish measures the way of a PUBLISH from its client to its acknowledgement, over a socket, in bursts.
func BenchmarkPublish(b *testing.B) {
	for qos := byte(0); qos <= 2; qos++ {
		for _, burst := range []int{1, 64} {
			b.Run(fmt.Sprintf("qos%d/burst%d", qos, burst), func(b *testing.B) {
				n := newNode(b, sockets)
				n.router.publish = func(_ *message.Message, _ PublishOptions, done func(PublishResult)) { done(PublishResult{Matched: 1}) }
				out, in := exchange(qos, burst)
				run(b, n, out, in, burst)
			})
		}
	}
}

// BenchmarkSubscribe measures a SUBSCRIBE with one filter until SUBACK.
func BenchmarkSubscribe(b *testing.B) {
	n := newNode(b, sockets)
	n.router.subscribe = func(_ Subject, subs []message.Subscription) ([]SubscribeResult, error) {
		return make([]SubscribeResult, len(subs)), nil
	}
	out := packet.Append(nil, packet.V311, &packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "a/b"}}})
	run(b, n, out, 5, 1)
}

// exchange returns the packets of a burst of PUBLISHes, and the size of the answers.
func exchange(qos byte, burst int) (out []byte, in int) {
	for i := range burst {
		p := &packet.Publish{Topic: "a/b", QoS: qos, Payload: make([]byte, 64)}
		if qos > 0 {
			p.PacketID = uint16(i + 1)
			in += 4
		}
		out = packet.Append(out, packet.V311, p)
		if qos == 2 {
			out = packet.Append(out, packet.V311, ackOf(packet.TypePubrel, p.PacketID))
			in += 4
		}
	}
	return packet.Append(out, packet.V311, &packet.Pingreq{}), in + 2
}

// run sends out and reads in bytes of answers, once for each burst.
func run(b *testing.B, n *node, out []byte, in, burst int) {
	here, there := n.socketPair()
	info := n.info
	n.m.Serve(there, &info, func() {})
	answers := make([]byte, in+4)
	exchange := func(out []byte, in int) {
		if _, err := here.Write(out); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(here, answers[:in]); err != nil {
			b.Fatal(err)
		}
	}
	exchange(packet.Append(nil, packet.V311, &packet.Connect{Version: packet.V311, ClientID: "c", CleanStart: true}), 4)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if i%burst == 0 {
			exchange(out, in)
		}
	}
	here.Close()
}
