package session

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/event"
)

// TestBannedClients: a banned client is refused, or disconnected if it is connected. Other clients
// stay.
func TestBannedClients(t *testing.T) {
	for _, version := range []byte{4, 5} {
		var list ban.List
		events := event.New(10)
		n := newNode(t, func(n *node) {
			n.events = events
			n.banned = func(id message.SessionID, user string, a netip.Addr) string {
				if list.Find(id, user, a) != nil {
					return "banned"
				}
				return ""
			}
		})
		one := n.join(version, &packet.Connect{ClientID: "one", Username: "u", HasUsername: true, CleanStart: true})
		two := n.join(version, &packet.Connect{ClientID: "two", CleanStart: true})
		list.Set(&ban.Ban{Target: ban.Target{Kind: ban.ByUser, Name: "u"}})
		n.m.CloseBanned()
		one.ended(packet.AdministrativeAction)
		two.alive()
		want := packet.Banned
		if version == 4 {
			want = packet.NotAuthorized
		}
		c := n.dial(version)
		if a := c.connect(&packet.Connect{ClientID: "other", Username: "u", HasUsername: true, CleanStart: true}); a.Reason != want {
			t.Errorf("version %d: CONNACK %v", version, a.Reason)
		}
		c.closed()
		n.stop()
		var refused int
		got, _, _ := events.Read(0, 100)
		for _, e := range got {
			if e.Type == event.ClientRefused && e.Reason == "banned" && e.Client.ClientID == "other" && e.User == "u" {
				refused++
			}
		}
		if refused != 1 {
			t.Errorf("%+v", got)
		}
	}
}

// TestMaxConnectRate: a client that connects too often has to wait, another client does not.
func TestMaxConnectRate(t *testing.T) {
	bubble(t, func(s *Settings) { s.MaxConnectRate, s.ConnectPause = 3, 2*time.Second }, func(n *node) {
		start := time.Now()
		connect := func(id string) time.Duration {
			c := n.join(5, &packet.Connect{ClientID: id, CleanStart: true})
			c.send(&packet.Disconnect{})
			c.closed()
			synctest.Wait()
			return time.Since(start)
		}
		for i, want := range []time.Duration{0, 0, 0, 2 * time.Second, 4 * time.Second} {
			if got := connect("busy"); got != want {
				t.Errorf("connect %d after %v, want %v", i+1, got, want)
			}
		}
		connect("other")
		n.count("mqtt_connect_slowed", 2)
		time.Sleep(time.Minute)
		connect("busy")
		n.count("mqtt_connect_slowed", 2)
	})
}

// TestMaxMessageRatePerUser: the clients of a user share one rate. Clients without a user name have
// no such limit.
func TestMaxMessageRatePerUser(t *testing.T) {
	bubble(t, func(s *Settings) { s.MaxUserMessageRate = 10 }, func(n *node) {
		sub := n.join(5, &packet.Connect{ClientID: "sub"})
		sub.subscribe("t", 0)
		start := time.Now()
		for _, p := range []*packet.Connect{
			{ClientID: "a", Username: "u", HasUsername: true},
			{ClientID: "b", Username: "u", HasUsername: true},
			{ClientID: "c", Username: "v", HasUsername: true},
			{ClientID: "d"},
		} {
			pub := n.join(5, p)
			n.wg.Go(func() {
				for range 10 {
					pub.send(&packet.Publish{Topic: "t"})
				}
			})
		}
		for range 40 {
			expect[*packet.Publish](sub)
		}
		if took := time.Since(start); took < 500*time.Millisecond || took > time.Second {
			t.Errorf("20 messages of a user came within %v", took)
		}
		if n.metric("mqtt_publish_throttled_user") == 0 {
			t.Error("nothing was counted")
		}
		synctest.Wait()
	})
}
