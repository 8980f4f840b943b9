package bridgesim

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func TestLimitsForClientsDoNotApply(t *testing.T) {
	lines := []string{
		".topic.1=t out 1", "max_online_messages=5", "max_offline_messages=5",
		"queue_type=lifo", "max_client_id_size=6", "allow_multiple_sessions=on",
	}
	run(t, lines, func(s *site) {
		s.publish("t", 1, false, numbers(50)...)
		s.restart(s.node)
		s.publish("t", 0, false, "upgraded")
		s.remote.start()
		s.expectCrossed(append(numbers(50), "upgraded")...)
	})
}

func TestQueueLimitOfTheBridge(t *testing.T) {
	run(t, []string{".topic.1=t out 1", ".topic.2=lossy out 0", ".max_outgoing_buffered_messages=30"}, func(s *site) {
		s.publish("lossy", 0, false, "a")
		s.publish("t", 1, false, numbers(50)...)
		s.remote.start()
		s.expectCrossed(numbers(30)...)
		s.expectLost(map[string]uint64{"queue_full": 20, "offline": 1})
	})
}

func TestPurgeDeletesAllThatWaits(t *testing.T) {
	run(t, []string{".topic.1=t out 1"}, func(s *site) {
		s.publish("t", 1, false, numbers(5)...)
		if n, err := s.node.Parts().Sessions.Purge(s.T.Context(), bridgeSession); n != 5 || err != nil {
			s.T.Errorf("%d purged: %v", n, err)
		}
		s.expectLost(map[string]uint64{"purged": 5})
	})
}

func TestNobodyTakesTheSession(t *testing.T) {
	run(t, []string{".topic.1=t out 1"}, func(s *site) {
		s.publish("t", 1, false, numbers(5)...)
		_, err := s.Client(bridgeSession.ClientID, packet.V5, false).Connect(s.node)
		if refusal, ok := errors.AsType[*simulation.RefusedError](err); !ok || refusal.Reason != packet.ClientIdentifierNotValid {
			s.T.Errorf("CONNECT with the id of the bridge: %v", err)
		}
		if _, err := s.node.Parts().Sessions.Import(s.T.Context(), bridgeSession, nil, false); !errors.Is(err, message.ErrBridgeID) {
			s.T.Errorf("import of the bridge's session: %v", err)
		}
		s.remote.start()
		s.expectCrossed(numbers(5)...)
	})
}

func (s *site) set(n *simulation.Node, key, value string) {
	s.T.Helper()
	if _, _, err := n.Parts().Settings.Set([]config.Override{{Key: key, Value: value}}, false); err != nil {
		s.T.Fatal(err)
	}
}

func TestRemovedBridgeKeepsItsQueue(t *testing.T) {
	for name, remove := range map[string]func(*site){
		"at run time":      func(s *site) { s.set(s.node, bridgeKey, "") },
		"other mountpoint": func(s *site) { s.set(s.node, bridgeKey+".mountpoint", "other") },
		"from the file":    func(s *site) { delete(s.settings, bridgeKey); s.restart(s.node) },
		"plugin off":       func(s *site) { s.settings["plugins.vmq_bridge"] = "off"; s.restart(s.node) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, []string{".topic.1=t out 1"}, func(s *site) {
				s.publish("t", 1, false, numbers(5)...)
				remove(s)
				time.Sleep(time.Minute)
				s.publish("t", 1, false, "5")
				s.settings[bridgeKey], s.settings["plugins.vmq_bridge"] = remoteAddress, "on"
				s.restart(s.node)
				s.remote.start()
				s.expectCrossed(numbers(6)...)
			})
		})
	}
}

// TestSessionStaysWhileAMemberHasTheBridge: also while that member has stopped it.
func TestSessionStaysWhileAMemberHasTheBridge(t *testing.T) {
	runSite(t, simulation.Options{Nodes: 2}, []string{".topic.1=t out 1"}, func(s *site) {
		s.remote.start()
		runner := s.awaitRunner()
		s.remote.stop()
		time.Sleep(time.Second)
		s.publish("t", 1, false, numbers(5)...)
		s.set(runner, bridgeKey, "")
		if s.node == runner {
			s.node = s.Nodes[1]
		}
		time.Sleep(20 * time.Second)
		if err := s.node.Parts().Bridges().Stop("b"); err != nil {
			s.T.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		if err := s.node.Parts().Bridges().Start("b"); err != nil {
			s.T.Fatal(err)
		}
		s.remote.start()
		s.expectCrossed(numbers(5)...)
	})
}

func TestMessagesOfARemovedRuleAreSetAside(t *testing.T) {
	run(t, []string{".topic.1=a out 2"}, func(s *site) {
		s.publish("a", 2, false, "1", "2")
		s.set(s.node, bridgeKey+".topic.1", "b out 2")
		s.remote.start()
		s.expectCrossed()
		s.expectSetAside(2)
	})
}

// TestRestartedNodeLeavesTheBridgeAlone: the metadata on the disk of a restarted node still says that this node runs
// the bridge. It must not take the bridge from the member that has replaced it.
func TestRestartedNodeLeavesTheBridgeAlone(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+max(*seeds/3, 1); seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			lines := []string{fmt.Sprint(".mqtt_version=", 4+seed%2), ".topic.1=out out 2", ".topic.2=in in 2"}
			runSite(t, simulation.Options{Seed: uint64(seed), Nodes: 3}, lines, restartFormerRunner)
		})
	}
}

func restartFormerRunner(s *site) {
	s.remote.start()
	former := s.awaitRunner()
	former.Kill()
	s.awaitRunner()
	time.Sleep(5 * time.Second) // if both members find the bridge free at the same moment, the second takes it from the first
	s.node = s.awaitRunner()
	s.client = s.connect("other", s.node)
	s.subscribe("in", 2)
	time.Sleep(5 * time.Second)
	connected := s.status().Since

	want := numbers(300)
	var traffic sync.WaitGroup
	traffic.Go(func() {
		for _, payload := range want {
			s.client.Publish("out", payload, 2, false)
			s.remote.publish("in", payload, 2, false)
			time.Sleep(3 * time.Millisecond)
		}
	})
	s.start(former)
	traffic.Wait()
	time.Sleep(20 * time.Second)
	if now := s.status(); now.State != bridge.Connected || !now.Since.Equal(connected) {
		s.T.Errorf("the bridge was interrupted and is %s; of %d messages each way, %d went out and %d came in",
			now.State, len(want), len(s.remote.payloads()), len(s.client.Got()))
	}
	s.expectCrossed(want...)
	s.expectReceived(want...)
}
