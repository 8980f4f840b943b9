package session

import (
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/netio"
)

func TestPacketsInPiecesOverSockets(t *testing.T) {
	n := newNode(t, sockets)
	nc, server := n.socketPair()
	n.wg.Go(func() { n.m.Serve(server, &n.info, func() {}) })
	c := &client{t: t, nc: nc, version: 4, in: make(chan packet.Packet, 64)}
	n.wg.Go(c.read)
	all := packet.Append(nil, 4, &packet.Connect{Version: 4, ClientID: "pieces", CleanStart: true})
	for _, size := range []int{0, 1, 42, 48, 144, 32 << 10} {
		all = packet.Append(all, 4, &packet.Publish{Topic: "t", QoS: 1, PacketID: uint16(size + 1), Payload: make([]byte, size)})
	}
	for at, piece := 0, 1; at < len(all); at, piece = at+piece, piece*2 {
		if _, err := nc.Write(all[at:min(at+piece, len(all))]); err != nil {
			t.Fatal(err)
		}
	}
	expect[*packet.Connack](c)
	for range 6 {
		if a := expect[*packet.Ack](c); a.Kind != packet.TypePuback {
			t.Errorf("%+v", a)
		}
	}
	nc.Close()
}

// TestFloodUsesItsShare: a reader that always finds more data counts its reads, so that it yields.
func TestFloodUsesItsShare(t *testing.T) {
	n := newNode(t, sockets)
	client, server := n.socketPair()
	defer client.Close()
	all := packet.Append(nil, 4, &packet.Connect{Version: 4, ClientID: "flood", CleanStart: true})
	for range 10 * netio.MinRound {
		all = packet.Append(all, 4, &packet.Publish{Topic: "t"})
	}
	if _, err := client.Write(all); err != nil {
		t.Fatal(err)
	}
	if err := client.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	c := n.m.addConn(server, &n.info, func() { close(ended) })
	c.in.Run()
	<-ended
	if netio.Raw(server) != nil && c.in.Share == (netio.Share{}) {
		t.Error("the reader did not count its share")
	}
}

// aboveSocket stands for TLS: a connection that is no socket, but can be read without waiting.
type aboveSocket struct{ net.Conn }

func (a aboveSocket) TryRead(b []byte) (int, error) { return netio.TryRead(a.Socket(), b) }
func (a aboveSocket) Socket() syscall.RawConn       { return netio.Raw(a.Conn) }

// TestIdleAboveSocket: an idle connection of that kind has no goroutine, and is served when it has data
// again.
func TestIdleAboveSocket(t *testing.T) {
	n := newNode(t)
	nc, server := n.socketPair()
	if netio.Raw(server) == nil {
		t.Skip("sockets of this system are not read so")
	}
	idle := make(chan struct{})
	n.wg.Go(func() {
		n.m.Serve(aboveSocket{server}, &n.info, func() {})
		close(idle)
	})
	c := &client{t: t, nc: nc, version: 4, in: make(chan packet.Packet, 64)}
	n.wg.Go(c.read)
	c.connect(&packet.Connect{ClientID: "above", CleanStart: true})
	select {
	case <-idle:
	case <-time.After(10 * time.Second):
		t.Fatal("the connection keeps the goroutine of its listener")
	}
	for range 3 {
		c.send(&packet.Pingreq{})
		expect[*packet.Pingresp](c)
		c.send(&packet.Publish{Topic: "t", QoS: 1, PacketID: 1, Payload: make([]byte, 48<<10)})
		expect[*packet.Ack](c)
	}
	n.m.Disconnect(message.SessionID{ClientID: "above"}, DisconnectOptions{Reason: packet.AdministrativeAction})
	c.closed()
}
