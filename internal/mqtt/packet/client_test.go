package packet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
)

func TestClientConnKeepsPayloadsAcrossReads(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	var sent [][]byte
	var stream []byte
	for i, size := range []int{1, 40, 1000, 3, 64, 64} { // smaller and larger than a read
		sent = append(sent, bytes.Repeat([]byte{byte('a' + i)}, size))
		stream = Append(stream, V5, &Publish{Topic: "t", Payload: sent[i]})
	}
	go func() {
		far.Write(append(stream, stream[:3]...))
		far.Close()
	}()
	c := NewClientConn(near, V5, 64)
	var received []*Publish
	for range sent {
		p, err := c.Receive()
		if err != nil {
			t.Fatal(err)
		}
		received = append(received, p.(*Publish))
	}
	if _, err := c.Receive(); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("after a part of a packet: got %v, want %v", err, io.ErrUnexpectedEOF)
	}
	for i, p := range received {
		if !bytes.Equal(p.Payload, sent[i]) {
			t.Errorf("payload %d: got %q, want %q", i, p.Payload, sent[i])
		}
	}
}
