package bridgesim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func TestRetainedIsSentToAnEmptyRemote(t *testing.T) {
	for _, direction := range []string{"out", "both"} {
		runVersions(t, []string{".topic.1=* " + direction + " 1 retain"}, func(s *site, _ byte) {
			s.remote.start()
			s.publish("a", 1, true, "1")
			s.expectRetained(map[string]string{"a": "1"})
			s.remote.forget(true)
			s.expectRetained(map[string]string{"a": "1"})
		})
	}
}

func TestSendingRetainedSurvivesACrash(t *testing.T) {
	run(t, []string{".topic.1=* out 1 retain", ".mqtt_version=4"}, func(s *site) {
		s.remote.start()
		s.publish("a", 1, true, "1")
		s.expectRetained(map[string]string{"a": "1"})
		s.remote.judgePublishes(func(*packet.Publish) packet.Reason { return ignore })
		s.remote.forget(true)
		time.Sleep(3 * time.Second)
		s.remote.setJudge(nil)
		s.restart(s.node)
		s.expectRetained(map[string]string{"a": "1"})
		s.restart(s.node) // nothing is due any more
		time.Sleep(10 * time.Second)
		s.expectCrossed("1", "1")
	})
}

// TestNewerRetainedValuesWin: values change on both sides while the brokers are apart.
func TestNewerRetainedValuesWin(t *testing.T) {
	for _, clean := range []string{"on", "off"} {
		for _, isRestarted := range []bool{true, false} {
			runVersions(t, []string{".topic.1=* both 2 retain", ".cleansession=" + clean}, func(s *site, _ byte) {
				s.remote.deliversAtPubrel = true
				s.remote.start()
				for _, name := range []string{"here", "there", "deleted", "same"} {
					s.publish(name, 1, true, "old")
				}
				s.expectRetained(map[string]string{"here": "old", "there": "old", "deleted": "old", "same": "old"})
				s.remote.stop()
				s.publish("here", 1, true, "newer", "new")
				s.publish("deleted", 1, true, "")
				s.remote.publish("there", "new", 1, true)
				if isRestarted {
					s.restart(s.node)
				}
				s.remote.start()
				s.expectRetained(map[string]string{"here": "new", "there": "new", "same": "old"})
			})
		}
	}
}

func TestRetriedMessageDoesNotReplaceANewerValue(t *testing.T) {
	for _, verdict := range []packet.Reason{packet.QuotaExceeded, ignore} {
		run(t, []string{".topic.1=* out 1 retain", ".mqtt_version=5"}, func(s *site) {
			s.remote.start()
			s.expectState(bridge.Connected)
			time.Sleep(time.Second)
			next := verdict
			s.remote.judgePublishes(func(*packet.Publish) (r packet.Reason) { r, next = next, accept; return r })
			s.publish("a", 1, true, "old", "new")
			s.expectRetained(map[string]string{"a": "new"})
			s.expectCrossed("new", "old")
		})
	}
}

// With one copy, the older message waits for its node. With two, the next node of the bridge sends it first.
func TestReturningNodeDoesNotReplaceANewerValue(t *testing.T) {
	for _, tt := range []struct {
		copies        string
		before, after []string // the node's return
	}{
		{"1", []string{"new"}, []string{"new", "old"}},
		{"2", []string{"old", "new"}, []string{"old", "new"}},
	} {
		lines := []string{".topic.1=* out 1 retain", ".mqtt_version=4", "message_store.copies=" + tt.copies}
		runSite(t, simulation.Options{Nodes: 3}, lines, func(s *site) {
			s.remote.start()
			runner := s.awaitRunner()
			s.node = s.Nodes[(slices.Index(s.Nodes, runner)+1)%3]
			s.client = s.connect("other", s.node)
			s.remote.stop()
			time.Sleep(time.Second)
			s.publish("a", 1, true, "old")
			runner.Kill()
			s.remote.start()
			s.awaitRunner()
			s.publish("a", 1, true, "new")
			expect(s, "messages there", tt.before, s.remote.payloads)
			s.start(runner)
			time.Sleep(time.Minute)
			expect(s, "messages there", tt.after, s.remote.payloads)
			s.expectRetained(map[string]string{"a": "new"})
		})
	}
}

// TestSubscribingAgainRepeatsNoCommand: MQTT 3.1.1 replays retained messages for each SUBSCRIBE.
func TestSubscribingAgainRepeatsNoCommand(t *testing.T) {
	run(t, []string{".topic.1=* in 1", ".mqtt_version=4"}, func(s *site) {
		s.subscribe("#", 1)
		s.remote.publish("valve", "open", 1, true)
		s.remote.start()
		s.expectReceived("open")
		for range 2 {
			s.remote.stop()
			s.expectState(bridge.Waits)
			s.remote.start()
			s.expectState(bridge.Connected)
			s.expectReceived("open")
		}
		s.remote.publish("valve", "open", 1, true)
		s.expectReceived("open", "open")
	})
}

// TestUndeliverableRetainedValues: MQTT 3.1 sends retained messages again on each connection, and these close it.
func TestUndeliverableRetainedValues(t *testing.T) {
	run(t, []string{".topic.1=* out 1 retain", ".mqtt_version=3"}, func(s *site) {
		s.remote.judgePublishes(func(p *packet.Publish) packet.Reason {
			if len(p.Payload) > 10_000 {
				return hangUp
			}
			return accept
		})
		s.remote.start()
		s.publish("small", 1, true, "1")
		s.publish("a", 1, true, strings.Repeat("a", 20_000))
		s.publish("b", 1, true, strings.Repeat("b", 20_000))
		time.Sleep(time.Minute)
		s.remote.forget(true)
		time.Sleep(time.Minute)
		s.expectSetAside(2)
		if st := s.status(); st.State != bridge.Connected || time.Since(st.Since) < 30*time.Second || s.remote.retained["small"] != "1" {
			s.T.Errorf("%s since %v; retained there: %v", st.State, time.Since(st.Since), s.remote.retained)
		}
	})
}
