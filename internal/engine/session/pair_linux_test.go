package session

import (
	"fmt"
	"io"
	"syscall"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// BenchmarkPair sends bursts of messages from one client to another, over sockets, and reports the CPU
// time of broker and clients.
func BenchmarkPair(b *testing.B) {
	for qos := range byte(2) {
		for _, burst := range []int{1, 16} {
			b.Run(fmt.Sprintf("qos%d/burst%d", qos, burst), func(b *testing.B) { benchmarkPair(b, qos, burst) })
		}
	}
}

func benchmarkPair(b *testing.B, qos byte, burst int) {
	n := newNode(b, sockets)
	dial := func(id string) io.ReadWriteCloser {
		here, there := n.socketPair()
		info := n.info
		n.m.Serve(there, &info, func() {})
		hello := packet.Append(nil, packet.V311, &packet.Connect{Version: packet.V311, ClientID: id, CleanStart: true})
		if _, err := here.Write(hello); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(here, make([]byte, 4)); err != nil {
			b.Fatal(err)
		}
		return here
	}
	pub, sub := dial("pub"), dial("sub")
	defer pub.Close()
	defer sub.Close()
	exchange := func(c io.ReadWriter, out, in []byte) {
		if _, err := c.Write(out); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(c, in); err != nil {
			b.Fatal(err)
		}
	}
	subscribe := &packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "a/b", QoS: qos}}}
	exchange(sub, packet.Append(nil, packet.V311, subscribe), make([]byte, 5))
	var out []byte
	for i := range burst {
		out = packet.Append(out, packet.V311, &packet.Publish{Topic: "a/b", QoS: qos, PacketID: uint16(i+1) * uint16(qos), Payload: make([]byte, 64)})
	}
	received, answers, acks := make([]byte, len(out)), make([]byte, 4*burst*int(qos)), make([]byte, 0, 4*burst)
	b.ReportAllocs()
	before := cpuTime(b)
	for i := 0; b.Loop(); i++ {
		if i%burst > 0 {
			continue
		}
		exchange(pub, out, answers)
		if _, err := io.ReadFull(sub, received); err != nil {
			b.Fatal(err)
		}
		if qos > 0 {
			acks = acks[:0]
			for at := 0; at < len(received); at += len(received) / burst {
				acks = append(acks, 0x40, 2, received[at+7], received[at+8])
			}
			if _, err := sub.Write(acks); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N), "cpu-ns/msg")
}

func cpuTime(b *testing.B) int64 {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return u.Utime.Nano() + u.Stime.Nano()
}
