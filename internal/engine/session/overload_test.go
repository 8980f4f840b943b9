package session

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// The cluster registers 100 clients per second. 300 arrive, and each gives up after a second.
func TestStormKeepsRegistering(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := admission{settings: func() *Settings { return &Settings{MaxConcurrentConnects: 10, MaxConnectWait: time.Minute} }}
		var clients sync.WaitGroup
		var connected atomic.Int64
		for range 3000 {
			time.Sleep(time.Second / 300)
			began := time.Now()
			isGone := func() bool { return time.Since(began) > time.Second }
			clients.Go(func() {
				if a.acquire(isGone) == nil {
					defer a.release()
					if time.Sleep(100 * time.Millisecond); !isGone() {
						connected.Add(1)
					}
				}
			})
		}
		if connected.Load() < 950 || a.countWaiting() > 310 {
			t.Errorf("%d clients have connected in 10 s, and %d are waiting", connected.Load(), a.countWaiting())
		}
		clients.Wait()
	})
}

// The node registers 100 clients per second, one after the other, so a full limit takes longer than they wait.
func TestStormOnSlowNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := admission{settings: func() *Settings { return &Settings{MaxConcurrentConnects: 512, MaxConnectWait: time.Minute} }}
		var clients sync.WaitGroup
		var connected atomic.Int64
		processor := make(chan struct{}, 1)
		for range 300 * 60 {
			time.Sleep(time.Second / 300)
			began := time.Now()
			isGone := func() bool { return time.Since(began) > 2*time.Second }
			clients.Go(func() {
				if a.acquire(isGone) != nil {
					return
				}
				defer a.release()
				processor <- struct{}{}
				time.Sleep(10 * time.Millisecond)
				<-processor
				if a.adaptLimit(time.Since(began), isGone); !isGone() {
					connected.Add(1)
				}
			})
		}
		if t.Log(connected.Load(), "of 6000 possible clients have connected"); connected.Load() < 4200 {
			t.Error("want at least 70 %")
		}
		clients.Wait()
	})
}

func TestHopelessConnectsAreRefusedEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := admission{settings: func() *Settings { return &Settings{MaxConcurrentConnects: 1, MaxConnectWait: 10 * time.Second} }}
		var clients sync.WaitGroup
		var refused atomic.Int64
		for range 300 {
			clients.Go(func() {
				if errors.Is(a.acquire(func() bool { return false }), errBusy) {
					refused.Add(1)
					return
				}
				time.Sleep(99 * time.Millisecond)
				a.release()
			})
		}
		time.Sleep(2 * time.Second)
		early := refused.Load()
		if clients.Wait(); early < 190 || refused.Load() > 205 {
			t.Errorf("%d were refused early and %d in all, want about 200", early, refused.Load())
		}
	})
}

func TestConnectWaitEndsWithServerBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, with(func(s *Settings) { s.MaxConcurrentConnects, s.MaxConnectWait = 1, time.Second }))
		n.m.admission.acquire(nil)
		if ack := n.dial(packet.V5).connect(&packet.Connect{ClientID: "a"}); ack.Reason != packet.ServerBusy || n.metric("mqtt_connect_shed") != 1 {
			t.Errorf("got %v", ack.Reason)
		}
		n.m.admission.release()
		n.join(packet.V5, &packet.Connect{ClientID: "a"})
		n.join(packet.V5, &packet.Connect{ClientID: "b"})
	})
}

func TestRetainedReplayLeavesRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, with(func(s *Settings) { s.MaxInflight, s.MaxOnline = 1, 20 }))
		for i := range 100 {
			n.router.retained[fmt.Sprint(i)] = &message.Message{Topic: fmt.Sprint(i), Payload: []byte("x"), QoS: 1, Retain: true}
		}
		sub, pub := n.join(packet.V311, &packet.Connect{ClientID: "sub"}), n.join(packet.V311, &packet.Connect{ClientID: "pub"})
		sub.subscribe("#", 1)
		synctest.Wait()
		for range 10 {
			pub.send(&packet.Publish{Topic: "live", QoS: 1, PacketID: 1})
			expect[*packet.Ack](pub)
		}
		for range 110 {
			sub.send(ackOf(packet.TypePuback, expect[*packet.Publish](sub).PacketID))
		}
	})
}

func TestLargePacketsShareTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.m.cfg.Budget = budget.New(16 << 20)
		large := &packet.Publish{Topic: "t", Payload: make([]byte, 900<<10)}
		rand.NewChaCha8([32]byte{}).Read(large.Payload)
		stuck, c := n.join(packet.V5, &packet.Connect{ClientID: "stuck"}), n.join(packet.V5, &packet.Connect{ClientID: "c"})
		c.subscribe("t", 0)
		stuck.nc.Write(packet.Append(nil, packet.V5, large)[:800<<10])
		c.send(large, large, &packet.Publish{Topic: "t"})
		if p := expect[*packet.Disconnect](stuck); p.Reason != packet.QuotaExceeded {
			t.Errorf("the client that stopped in the middle of its packet got %v", p.Reason)
		}
		for _, want := range [][]byte{large.Payload, large.Payload, nil} {
			if !bytes.Equal(expect[*packet.Publish](c).Payload, want) {
				t.Error("wrong payload")
			}
		}
		time.Sleep(2 * readTurnTimeout) // it must not outlast its packet
		c.send(&packet.Publish{Topic: "t", Payload: make([]byte, 1<<20)})
		if p := expect[*packet.Disconnect](c); p.Reason != packet.PacketTooLarge {
			t.Errorf("a packet above a sixteenth of the budget got %v", p.Reason)
		}
		if synctest.Wait(); n.m.cfg.Budget.Incoming.Used() != 0 {
			t.Errorf("%d bytes are still counted", n.m.cfg.Budget.Incoming.Used())
		}
	})
}

func TestConnackAnnouncesTheLowerPacketLimit(t *testing.T) {
	for _, c := range []struct {
		name           string
		budget         int64
		maxMessageSize int
		want           uint32
	}{
		{"budget", 16 << 20, 0, 1 << 20},
		{"budget below the setting", 16 << 20, 2 << 20, 1 << 20},
		{"setting below the budget", 16 << 20, 100, 102},
		{"neither", budget.Unlimited, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, with(func(s *Settings) { s.MaxMessageSize = c.maxMessageSize }))
			n.m.cfg.Budget = budget.New(c.budget)
			client := n.dial(packet.V5)
			if got := client.connect(&packet.Connect{ClientID: "c"}).MaximumPacketSize; got != c.want {
				t.Fatalf("%s: the maximum packet size is %d, want %d", c.name, got, c.want)
			}
			if c.want == 0 {
				return
			}
			client.nc.Write([]byte{0x30, 0xFF, 0xFF, 0xFF, 0x7F}) // a PUBLISH of 256 MB, without its body
			if p := expect[*packet.Disconnect](client); p.Reason != packet.PacketTooLarge {
				t.Errorf("%s: the header of a packet that is too large got %v", c.name, p.Reason)
			}
		})
	}
}

// fullHeap exceeds every budget.
type fullHeap struct{}

func (fullHeap) Used() int64                     { return budget.Unlimited }
func (fullHeap) Collect()                        {}
func (fullHeap) NextCollection() <-chan struct{} { return nil }
func (fullHeap) SetLimit(int64) int64            { return 0 }

func TestExhaustedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, durable)
		hello := &packet.Connect{ClientID: "c", SessionExpiry: 60, HasSessionExpiry: true}
		c, large := n.join(packet.V5, hello), make([]byte, smallMessage)
		c.send(&packet.Publish{Topic: "t", QoS: 2, PacketID: 1, Payload: large})
		expect[*packet.Ack](c)
		go n.m.cfg.Budget.Watch(t.Context(), fullHeap{}, n.queues, n.log)
		synctest.Wait()
		if ack := n.dial(packet.V5).connect(&packet.Connect{ClientID: "new"}); ack.Reason != packet.ServerBusy {
			t.Errorf("a new session got %v", ack.Reason)
		}
		c = n.join(packet.V5, hello)
		for i, step := range []struct {
			p         packet.Packet
			isRefused bool
		}{
			{&packet.Publish{Topic: "t", QoS: 2, PacketID: 1, Payload: large, Dup: true}, false},
			{ackOf(packet.TypePubrel, 1), false},
			{&packet.Publish{Topic: "t", QoS: 2, PacketID: 2, Payload: large}, true},
			{&packet.Publish{Topic: "t", QoS: 2, PacketID: 2, Payload: large[:1]}, false},
			{&packet.Publish{Topic: "t", QoS: 1, PacketID: 3, Payload: large[:1], Retain: true}, true},
			{&packet.Publish{Topic: "t", QoS: 1, PacketID: 3, Retain: true}, false},
		} {
			c.send(step.p)
			if ack := expect[*packet.Ack](c); ack.Reason.Failed() != step.isRefused {
				t.Errorf("packet %d got %v", i, ack.Reason)
			}
		}
		if refusals, incoming := n.metric("memory_refusals"), n.m.cfg.Budget.Incoming.Used(); refusals != 3 || incoming != 0 {
			t.Errorf("%d refusals and %d incoming bytes are counted", refusals, incoming)
		}
	})
}
