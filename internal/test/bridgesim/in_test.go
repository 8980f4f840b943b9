package bridgesim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func TestOneFilterInEachSubscribe(t *testing.T) {
	var rules []string
	for _, n := range numbers(9) {
		rules = append(rules, fmt.Sprintf(".topic.%s=%s in 1", n, n))
	}
	run(t, rules, func(s *site) {
		s.remote.setJudge(func(p packet.Packet) packet.Reason {
			if p, ok := p.(*packet.Subscribe); ok && len(p.Subscriptions) > 1 {
				return hangUp
			}
			return accept
		})
		s.remote.start()
		s.expectState(bridge.Connected)
		if got := s.remote.filters(); !slices.Equal(got, numbers(9)) {
			s.T.Errorf("connected with the subscriptions %v", got)
		}
	})
}

// TestFailedSubscriptionIsShownAndRetried: it also keeps neither other filters nor outgoing messages from working.
func TestFailedSubscriptionIsShownAndRetried(t *testing.T) {
	for _, verdict := range []packet.Reason{packet.NotAuthorized, hangUp, ignore} {
		run(t, []string{".topic.1=a in 1", ".topic.2=b in 1", ".topic.3=t out 1", ".mqtt_version=4"}, func(s *site) {
			s.remote.setJudge(func(p packet.Packet) packet.Reason {
				if p, ok := p.(*packet.Subscribe); ok && p.Subscriptions[0].Filter == "a" {
					return verdict
				}
				return accept
			})
			s.remote.start()
			s.publish("t", 1, false, "out")
			expect(s, "subscriptions", []string{"b"}, s.remote.filters)
			s.expectCrossed("out")
			expect(s, "the status has the error", true, func() bool {
				m := s.status().Missing
				return len(m) == 1 && m[0].Filter == "a" && m[0].Error != ""
			})
			s.remote.setJudge(nil)
			expect(s, "subscriptions", []string{"a", "b"}, s.remote.filters)
			expect(s, "missing subscriptions", nil, func() []bridge.MissingSubscription { return s.status().Missing })
		})
	}
}

// TestNewSessionReusesAnIdentifier: the remote broker loses its session before PUBREL, and counts from 1 again.
func TestNewSessionReusesAnIdentifier(t *testing.T) {
	for _, lost := range [][]packet.Type{nil, {packet.TypeConnack, packet.TypePublish}} {
		runVersions(t, []string{".topic.1=t in 2"}, func(s *site, _ byte) {
			s.subscribe("t", 2)
			toLose := []packet.Type{packet.TypePubrel}
			s.remote.breaksAt = func(p packet.Packet) bool {
				if len(toLose) == 0 || p.Type() != toLose[0] {
					return false
				}
				if toLose = toLose[1:]; p.Type() == packet.TypePubrel {
					s.remote.session, toLose = nil, lost
				}
				return true
			}
			s.remote.start()
			s.expectState(bridge.Connected)
			s.remote.publish("t", "one", 2, false)
			s.expectReceived("one")
			expect(s, "subscriptions", []string{"t"}, s.remote.filters)
			s.remote.publish("t", "two", 2, false)
			s.expectReceived("one", "two")
		})
	}
}

func TestUnacceptableIncomingMessagesAreCounted(t *testing.T) {
	runVersions(t, []string{".topic.1=t/* in 2", "max_message_size=4KB", "topic_max_depth=5"}, func(s *site, _ byte) {
		s.subscribe("#", 2)
		s.remote.start()
		s.expectState(bridge.Connected)
		s.remote.publish("t/large", strings.Repeat("x", 200_000), 2, false)
		s.remote.publish("t/large", strings.Repeat("x", 5000), 1, false)
		s.remote.publish("t/1/2/3/4/5", "deep", 1, false)
		s.remote.publish("t/small", "small", 2, false)
		s.expectReceived("small")
		s.expectLost(map[string]uint64{"too_large": 2, "invalid_topic": 1})
		expect(s, "unfinished messages there", 0, func() (n int) { s.remote.with(func() { n = len(s.remote.session.queue) }); return n })
	})
}

// TestIncomingMessagesWaitForAMajority: even a clean session at the remote broker loses nothing.
func TestIncomingMessagesWaitForAMajority(t *testing.T) {
	runSite(t, simulation.Options{Nodes: 2}, []string{".topic.1=t in 1", ".cleansession=on"}, func(s *site) {
		s.subscribe("t", 1)
		s.remote.start()
		s.awaitRunner()
		s.Split(s.Nodes[:1], s.Nodes[1:])
		time.Sleep(15 * time.Second)
		for _, n := range numbers(5) {
			s.remote.publish("t", n, 1, false)
		}
		time.Sleep(15 * time.Second)
		s.Heal()
		s.expectReceived(numbers(5)...)
	})
}

// awaitRunner returns the node on which the bridge is connected.
func (s *site) awaitRunner() (runner *simulation.Node) {
	s.T.Helper()
	expect(s, "a node runs the bridge", true, func() bool {
		for _, n := range s.Nodes {
			if n.Running() && n.Parts().Bridges().List()[0].State == bridge.Connected {
				runner = n
			}
		}
		return runner != nil
	})
	return runner
}

func TestProtocolLevelFallback(t *testing.T) {
	for _, c := range []struct {
		version string
		known   byte
		verdict packet.Reason
	}{{"3", 3, hangUp}, {"3", 4, hangUp}, {"3", 4, packet.UnsupportedProtocolVersion}, {"5", 4, hangUp}, {"4", 5, hangUp}} {
		run(t, []string{".topic.1=t out 1", ".mqtt_version=" + c.version}, func(s *site) {
			s.remote.setJudge(func(p packet.Packet) packet.Reason {
				if p, ok := p.(*packet.Connect); ok && levelOf(p) != c.known {
					return c.verdict
				}
				return accept
			})
			s.remote.start()
			s.publish("t", 1, false, "a")
			s.expectCrossed("a")
		})
	}
}

// TestStartingRemoteKeepsTheLevel: a broker that closes one connection has not refused its protocol level.
func TestStartingRemoteKeepsTheLevel(t *testing.T) {
	run(t, []string{".topic.1=t out 1", ".mqtt_version=5"}, func(s *site) {
		s.remote.setJudge(func(packet.Packet) packet.Reason {
			if len(s.remote.levels) == 1 {
				return hangUp
			}
			return accept
		})
		s.remote.start()
		s.expectState(bridge.Connected)
		if levels := s.remote.levels; levels[len(levels)-1] != packet.V5 {
			s.T.Errorf("levels: %v", levels)
		}
	})
}
