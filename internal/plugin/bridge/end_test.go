package bridge

import (
	"bytes"
	"fmt"
	"net"
	"sync"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// TestOversizedPublishIsNotBuffered: the packet behind it is read as usual.
func TestOversizedPublishIsNotBuffered(t *testing.T) {
	server, client := net.Pipe()
	defer client.Close()
	large := packet.Append(nil, packet.V311, &packet.Publish{Topic: "large", QoS: 1, PacketID: 7, Payload: make([]byte, 5<<20)})
	go server.Write(packet.Append(large, packet.V311, &packet.Publish{Topic: "small"}))
	e := &end{nc: client, dec: packet.Decoder{Version: packet.V311, Client: true}, maxMessage: 4096}
	p, err := e.next()
	if o, ok := p.(oversized); !ok || o.Topic != "large" || o.PacketID != 7 || cap(e.store) > 2*readSize {
		t.Fatalf("%T, %v, with a buffer of %d bytes", p, err, cap(e.store))
	}
	if p, err = e.next(); err != nil || p.(*packet.Publish).Topic != "small" {
		t.Errorf("%+v, %v", p, err)
	}
}

// TestFlush: data that the other side does not accept at once is written in order behind it, also
// if more data is added meanwhile.
func TestFlush(t *testing.T) {
	packets := make([]packet.Packet, 1000)
	var want []byte
	for i := range packets {
		packets[i] = &packet.Publish{Topic: fmt.Sprint("t/", i)}
		want = packet.Append(want, packet.V311, packets[i])
	}
	var mu sync.Mutex
	var got []byte
	complete := make(chan struct{})
	take := func(b []byte) {
		mu.Lock()
		defer mu.Unlock()
		before := len(got)
		if got = append(got, b...); before < len(want) && len(got) >= len(want) {
			close(complete)
		}
	}
	server, client := net.Pipe()
	received, written := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(received)
		b := make([]byte, 7)
		for {
			n, err := server.Read(b)
			if take(b[:n]); err != nil {
				return
			}
		}
	}()
	tries := 0
	e := &end{nc: client, version: packet.V311, ack: &packet.Connack{}, try: func(b []byte) int {
		tries++
		n := len(b) * (tries % 3) / 2 // nothing, a half, all
		take(b[:n])
		return n
	}}
	e.more.L = &e.mu
	go func() { written <- e.write() }()
	for i, p := range packets {
		if e.put(p); i%3 == 0 {
			e.flush()
		}
	}
	e.flush()
	<-complete
	e.close()
	<-written
	<-received
	if !bytes.Equal(got[:len(want)], want) {
		t.Error("the packets have not come in their order")
	}
}
