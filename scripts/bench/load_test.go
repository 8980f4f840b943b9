package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// serve runs a mochi server in this process and returns its address.
func serve(t *testing.T, hooks ...mqtt.Hook) string {
	t.Helper()
	addr, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	ctx := t.Context()
	go func() { ended <- RunMochi(ctx, addr, hooks...) }()
	for deadline := time.Now().Add(10 * time.Second); ; {
		c, err := dial(ctx, login{Address: addr, Version: packet.V311, ID: "await"})
		if err == nil {
			c.Abort()
			return addr
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		select {
		case err := <-ended:
			t.Fatal(err)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func newTestLauncher(t *testing.T) *Launcher {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return &Launcher{Self: self, Dir: t.TempDir()}
}

// findPrograms returns a directory with the broker and mqadmin.
func findPrograms(t *testing.T) string {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("brokers are measured through /proc")
	}
	return clustertest.Bin()
}

// startOurs starts our broker.
func startOurs(t *testing.T) (*Launcher, *Server) {
	t.Helper()
	l := newTestLauncher(t)
	l.Bin = findPrograms(t)
	server, err := l.Start(t.Context(), Ours)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Stop() })
	return l, server
}

// short is a run of a fraction of a second.
func short(t *testing.T, addr string, s Spec) Spec {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("brokers are measured through /proc")
	}
	s.Address, s.PID, s.Warmup, s.Measure, s.Patience = addr, os.Getpid(), 20*time.Millisecond, 150*time.Millisecond, 20*time.Second
	return s
}

func TestFlows(t *testing.T) {
	_, server := startOurs(t)
	for _, shape := range []loadgen.Shape{Pair, All, Shared} {
		for qos := range byte(3) {
			t.Run(fmt.Sprintf("%s QoS %d", shape, qos), func(t *testing.T) {
				s := short(t, server.Address, Spec{
					Kind: Flow, Shape: shape, Version: packet.V311, QoS: qos, Publishers: 2, Subscribers: 2, Window: 10,
				})
				s.PID = server.PID()
				r, err := Run(t.Context(), s)
				if err != nil {
					t.Fatal(err)
				}
				if r.Units == 0 || r.Seconds < 0.15 || r.P50 <= 0 || r.P99 < r.P50 || r.RSS == 0 {
					t.Errorf("result %+v", r)
				}
			})
		}
	}
}

func TestFlowOfVersion5(t *testing.T) {
	addr := serve(t)
	r, err := Run(t.Context(), short(t, addr, Spec{
		Kind: Flow, Shape: Pair, Version: packet.V5, Publishers: 2, Subscribers: 2, Window: 10,
	}))
	if err != nil || r.Units == 0 {
		t.Fatalf("result %+v, error %v", r, err)
	}
}

func TestRateIsKept(t *testing.T) {
	addr := serve(t)
	began := time.Now()
	r, err := Run(t.Context(), short(t, addr, Spec{
		Kind: Rate, Shape: Pair, Version: packet.V311, Publishers: 2, Subscribers: 2, Window: 100, Rate: 400,
	}))
	if err != nil {
		t.Fatal(err)
	}
	if got := float64(r.Units) / time.Since(began).Seconds(); got > 500 { // a busy machine only lowers this figure
		t.Errorf("%.0f messages a second instead of 400 at most", got)
	}
}

func TestMany(t *testing.T) {
	addr := serve(t)
	r, err := Run(t.Context(), short(t, addr, Spec{Kind: Connects, Version: packet.V5, Connections: 40, Parallel: 4}))
	if err != nil {
		t.Fatal(err)
	}
	if r.Units != 40 || r.RSS == 0 {
		t.Errorf("result %+v", r)
	}
}

// tamper changes the messages of the server.
type tamper struct {
	mqtt.HookBase
	count int
	fn    func(n int, pk packets.Packet) (packets.Packet, error)
}

func (h *tamper) ID() string { return "tamper" }

func (h *tamper) Provides(b byte) bool { return b == mqtt.OnPublish }

func (h *tamper) OnPublish(_ *mqtt.Client, pk packets.Packet) (packets.Packet, error) {
	h.count++
	return h.fn(h.count, pk)
}

func TestWrongBrokersAreFound(t *testing.T) {
	for name, fn := range map[string]func(n int, pk packets.Packet) (packets.Packet, error){
		"loses a message": func(n int, pk packets.Packet) (packets.Packet, error) {
			if n == 5 {
				return pk, packets.ErrRejectPacket
			}
			return pk, nil
		},
		"changes a payload": func(n int, pk packets.Packet) (packets.Packet, error) {
			if n == 5 {
				pk.Payload[Payload-1] ^= 0x02
			}
			return pk, nil
		},
		"shortens a payload": func(n int, pk packets.Packet) (packets.Packet, error) {
			if n == 5 {
				pk.Payload = pk.Payload[:10]
			}
			return pk, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := short(t, serve(t, &tamper{fn: fn}), Spec{
				Kind: Flow, Shape: Pair, Version: packet.V311, Publishers: 1, Subscribers: 1, Window: 10,
			})
			s.First = 20
			if _, err := Run(t.Context(), s); !errors.Is(err, loadgen.ErrMisbehaved) {
				t.Errorf("error %v", err)
			}
		})
	}
}

func TestSilentBroker(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		if c, err := ln.Accept(); err == nil {
			c.Close()
		}
	}()
	defer ln.Close()
	_, err = Run(t.Context(), short(t, ln.Addr().String(), Spec{Kind: Flow, Shape: Pair, Version: packet.V311, Publishers: 1, Subscribers: 1, Window: 1}))
	if err == nil {
		t.Error("a connection that ends is no error")
	}
}
