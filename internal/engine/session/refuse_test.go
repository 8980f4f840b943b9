package session

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// seen is a Tracer that records the packets of one session.
type seen struct {
	id  message.SessionID
	got []string
}

func (s *seen) WantsSession(id message.SessionID) bool { return id == s.id }
func (s *seen) OnPacket(t TracedPacket)                { s.got = append(s.got, t.Packet.Type().String()) }
func (s *seen) OnConnectionEnded(_, reason string)     { s.got = append(s.got, reason) }

// TestRefuse: the trace of a refused client has CONNECT, CONNACK and the reason.
func TestRefuse(t *testing.T) {
	connect := func(v byte) []byte {
		return packet.Append(nil, v, &packet.Connect{Version: v, ClientID: "a", CleanStart: true})
	}
	for name, c := range map[string]struct{ in, want []byte }{
		"3.1":           {connect(3), []byte{0x20, 2, 0, 3}},
		"3.1.1":         {connect(4), []byte{0x20, 2, 0, 3}},
		"5":             {connect(5), []byte{0x20, 3, 0, 0x9F, 0}},
		"other packet":  {[]byte{0xC0, 0}, nil},
		"rubbish":       {[]byte("GET / HTTP/1.1\r\n\r\n"), nil},
		"unknown level": {[]byte("\x10\x0d\x00\x04MQTT\x07\x02\x00\x00\x00\x01a"), []byte{0x20, 2, 0, 1}},
		"half":          {connect(4)[:5], nil},
		"too large":     {[]byte{0x10, 0xff, 0xff, 0xff, 0x7f}, nil},
	} {
		m := New(Config{Logger: slog.New(slog.DiscardHandler), Metrics: metrics.New(), Settings: func() *Settings { return &Settings{} }})
		t.Cleanup(m.group.Close)
		trace := &seen{id: message.SessionID{Mountpoint: "mp", ClientID: "a"}}
		m.SetTracer(trace)
		near, far := net.Pipe()
		done := make(chan struct{})
		go func() {
			defer close(done)
			m.RefuseConnect(near, &ListenerInfo{Listener: &Listener{Mountpoint: "mp"}})
			near.Close()
		}()
		go func() {
			for i := range c.in { // in pieces, as a network may bring it
				if _, err := far.Write(c.in[i : i+1]); err != nil {
					return
				}
			}
			if c.want == nil {
				far.Close()
			}
		}()
		got, _ := io.ReadAll(far)
		<-done
		far.Close()
		if !bytes.Equal(got, c.want) {
			t.Errorf("%s: % x, want % x", name, got, c.want)
		}
		var shown []string
		if strings.HasPrefix(name, "3.1") || name == "5" { // else the client is not known
			shown = []string{"CONNECT", "CONNACK", noRoom}
		}
		if !slices.Equal(trace.got, shown) {
			t.Errorf("%s: the trace shows %q, want %q", name, trace.got, shown)
		}
	}
}
