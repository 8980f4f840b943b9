package bridgesim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
)

func TestBacklogOfQoS2FitsTheRemoteWindow(t *testing.T) {
	runVersions(t, []string{".topic.1=t out 2"}, func(s *site, _ byte) {
		s.publish("t", 2, false, numbers(100)...)
		s.remote.start()
		s.expectCrossed(numbers(100)...)
	})
}

// throttle accepts so many messages in any second.
func throttle(rate int, otherwise packet.Reason) func(*packet.Publish) packet.Reason {
	var times []time.Time
	return func(*packet.Publish) packet.Reason {
		if len(times) >= rate && time.Since(times[len(times)-rate]) < time.Second {
			return otherwise
		}
		times = append(times, time.Now())
		return accept
	}
}

func TestRateSetting(t *testing.T) {
	run(t, []string{".topic.1=t out 1", ".max_message_rate=100"}, func(s *site) {
		s.publish("t", 1, false, numbers(500)...)
		s.remote.start()
		s.expectCrossed(numbers(500)...)
		if took := s.remote.got[499].at.Sub(s.remote.got[0].at); took < 4800*time.Millisecond || took > 6*time.Second {
			s.T.Errorf("500 messages at 100 per second took %v", took)
		}
	})
}

func TestWindowSetting(t *testing.T) {
	run(t, []string{".topic.1=t out 1", ".max_inflight_messages=3"}, func(s *site) {
		s.publish("t", 1, false, numbers(10)...)
		sent := 0
		s.remote.judgePublishes(func(*packet.Publish) packet.Reason { sent++; return ignore })
		s.remote.start()
		s.expectState(bridge.Connected)
		time.Sleep(time.Second)
		expect(s, "messages in flight", 3, func() (n int) { s.remote.with(func() { n = sent }); return n })
	})
}

// TestThrottledBacklogCrosses: a cloud service discards or refuses what exceeds its rate.
func TestThrottledBacklogCrosses(t *testing.T) {
	for version, verdict := range map[string]packet.Reason{"4": ignore, "5": packet.QuotaExceeded} {
		run(t, []string{".topic.1=t out 1", ".mqtt_version=" + version}, func(s *site) {
			s.publish("t", 1, false, numbers(350)...)
			s.remote.judgePublishes(throttle(100, verdict))
			s.remote.start()
			s.expectCrossed(numbers(350)...)
			s.expectLost(nil)
		})
	}
}

// TestOutageLosesNothing: while the remote broker accepts connections but no message, all messages wait in their order.
func TestOutageLosesNothing(t *testing.T) {
	for _, verdict := range []packet.Reason{packet.ImplementationSpecificError, packet.QuotaExceeded, hangUp, ignore} {
		for _, n := range []int{1, 50} {
			t.Run(fmt.Sprintf("%#x, %d messages", byte(verdict), n), func(t *testing.T) {
				run(t, []string{".topic.1=t out 2", ".mqtt_version=5"}, func(s *site) {
					attempts := 0
					s.remote.judgePublishes(func(*packet.Publish) packet.Reason { attempts++; return verdict })
					s.remote.start()
					s.publish("t", 2, false, numbers(n)...)
					time.Sleep(3 * time.Minute)
					s.expectState(bridge.Stalled)
					s.remote.setJudge(nil)
					if attempts > 60 {
						s.T.Errorf("%d attempts in 3 minutes", attempts)
					}
					if verdict == ignore { // a probe may pass while the bridge waits for an answer
						expect(s, "messages there", n, func() int { return len(s.remote.payloads()) })
					} else {
						s.expectCrossed(numbers(n)...)
					}
					s.expectState(bridge.Connected)
					s.expectLost(nil)
				})
			})
		}
	}
}

func TestUndeliverableMessageBlocksNothing(t *testing.T) {
	for _, c := range []struct {
		name, version string
		verdict       packet.Reason
		payload       string
		bad           int
	}{
		{"closed for its size", "3", hangUp, strings.Repeat("x", 20_000), 1},
		{"more than a window", "3", hangUp, strings.Repeat("x", 20_000), 25},
		{"closed for its topic", "4", hangUp, "x", 1},
		{"ignored", "4", ignore, "x", 1},
		{"unspecific refusal", "5", packet.ImplementationSpecificError, "x", 1},
		{"quota", "5", packet.QuotaExceeded, "x", 1},
		{"final refusal", "5", packet.NotAuthorized, "x", 1},
	} {
		for _, qos := range []byte{1, 2} {
			t.Run(fmt.Sprint(c.name, " QoS ", qos), func(t *testing.T) {
				run(t, []string{fmt.Sprint(".topic.1=* out ", qos), ".mqtt_version=" + c.version}, func(s *site) {
					s.remote.judgePublishes(func(p *packet.Publish) packet.Reason {
						if p.Topic == "bad" {
							return c.verdict
						}
						return accept
					})
					s.remote.start()
					s.publish("good", qos, false, "before")
					s.expectCrossed("before")
					s.publish("bad", qos, false, slices.Repeat([]string{c.payload}, c.bad)...)
					s.publish("good", qos, false, numbers(30)...)
					expect(s, "good messages", append([]string{"before"}, numbers(30)...), s.remote.payloads)
					s.expectSetAside(c.bad)
					expect(s, "waiting messages", 0, func() int { return s.status().Waiting })
					if log := s.History.About(100, "has set a message aside"); !strings.Contains(log, "topic=bad") {
						s.T.Errorf("the log does not name the message:\n%s", log)
					}
					s.remote.setJudge(nil)
					s.retrySetAside()
					s.expectCrossed(slices.Concat([]string{"before"}, numbers(30), slices.Repeat([]string{c.payload}, c.bad))...)
					s.expectSetAside(0)
				})
			})
		}
	}
}

// TestUnstableLinkDropsNothing: connections break for other reasons, so a message is not to blame for a series of failures.
func TestUnstableLinkDropsNothing(t *testing.T) {
	run(t, []string{".topic.1=* out 1", ".mqtt_version=4"}, func(s *site) {
		failures := 0
		s.remote.judgePublishes(func(p *packet.Publish) packet.Reason {
			if p.Topic == "unlucky" && failures < 7 {
				failures++
				return hangUp
			}
			return accept
		})
		s.remote.start()
		s.expectState(bridge.Connected)
		s.publish("unlucky", 1, false, "first")
		s.publish("lucky", 1, false, "second")
		for range 20 {
			time.Sleep(3 * time.Second)
			s.remote.with(s.remote.closeLink)
		}
		s.expectCrossed("second", "first")
		s.expectLost(nil)
	})
}

// TestFailedProbeIsNotChosenForEver: the probe is behind the window, so the next connection does not see it.
func TestFailedProbeIsNotChosenForEver(t *testing.T) {
	run(t, []string{".topic.1=* out 1", ".mqtt_version=4", ".max_inflight_messages=2"}, func(s *site) {
		s.remote.judgePublishes(func(p *packet.Publish) packet.Reason {
			if p.Topic != "good" {
				return hangUp
			}
			return accept
		})
		s.publish("bad", 1, false, numbers(2)...)
		s.publish("also bad", 1, false, "probe")
		s.publish("good", 1, false, "x")
		s.remote.start()
		expect(s, "good messages", []string{"x"}, s.remote.payloads)
	})
}

// TestFailingMessagesDoNotFillTheWindow: messages that are singled out fill the window, and another one fails behind
// them. Their failures count again only after a success, so the bridge must look for a good message behind the window.
func TestFailingMessagesDoNotFillTheWindow(t *testing.T) {
	for _, verdict := range []packet.Reason{hangUp, ignore} {
		for _, window := range []int{1, 2, 4} {
			t.Run(fmt.Sprintf("%#x, window %d", byte(verdict), window), func(t *testing.T) {
				lines := []string{".topic.1=* out 1", ".mqtt_version=4", ".answer_timeout=40", fmt.Sprint(".max_inflight_messages=", window)}
				run(t, lines, func(s *site) {
					s.remote.judgePublishes(func(p *packet.Publish) packet.Reason {
						if p.Topic == "bad" {
							return verdict
						}
						return accept
					})
					for _, n := range numbers(6) {
						s.publish("bad", 1, false, n)
						s.publish("good", 1, false, n)
					}
					s.remote.start()
					time.Sleep(30 * time.Minute)
					expect(s, "good messages", numbers(6), func() []string { return slices.Compact(s.remote.payloads()) })
				})
			})
		}
	}
}

func TestLoneLargeMessageIsSetAside(t *testing.T) {
	run(t, []string{".topic.1=t out 1"}, func(s *site) {
		s.remote.judgePublishes(func(*packet.Publish) packet.Reason { return hangUp })
		s.remote.start()
		s.publish("t", 1, false, strings.Repeat("x", 20_000))
		s.expectSetAside(1)
		s.expectState(bridge.Connected)
	})
}

func TestRefusedMessagesSurviveACrashUntilTheyArePurged(t *testing.T) {
	run(t, []string{".topic.1=t out"}, func(s *site) {
		s.remote.judgePublishes(func(*packet.Publish) packet.Reason { return packet.NotAuthorized })
		s.remote.start()
		s.publish("t", 2, false, numbers(5)...)
		s.expectSetAside(5)
		s.restart(s.node)
		s.expectSetAside(5)
		if n, err := s.node.Parts().Sessions.Purge(s.T.Context(), bridgeSession); n != 5 || err != nil {
			s.T.Errorf("%d purged: %v", n, err)
		}
		s.remote.setJudge(nil)
		s.publish("t", 2, false, "later")
		s.retrySetAside()
		s.expectCrossed("later")
		expect(s, "messages that are set aside", 0, func() int { return s.status().SetAside })
	})
}

func TestRuleWithoutQoSKeepsThatOfEachMessage(t *testing.T) {
	runVersions(t, []string{".topic.1=t out", ".topic.2=fixed out 1"}, func(s *site, _ byte) {
		s.remote.start()
		s.expectState(bridge.Connected)
		want := map[string]byte{}
		for qos := range byte(3) {
			kept, fixed := fmt.Sprint("kept ", qos), fmt.Sprint("fixed ", qos)
			s.publish("t", qos, false, kept)
			s.publish("fixed", qos, false, fixed)
			want[kept], want[fixed] = qos, 1
		}
		expect(s, "the QoS of the messages", want, func() map[string]byte {
			got := map[string]byte{}
			s.remote.with(func() {
				for _, a := range s.remote.got {
					got[string(a.Payload)] = a.QoS
				}
			})
			return got
		})
	})
}

// TestUnreleasedMessageOutlivesTheRemoteSession: mosquitto delivers QoS 2 at PUBREL, so a new session needs it again.
func TestUnreleasedMessageOutlivesTheRemoteSession(t *testing.T) {
	run(t, []string{".topic.1=t out 2", ".mqtt_version=4"}, func(s *site) {
		s.remote.deliversAtPubrel = true
		s.remote.setJudge(func(p packet.Packet) packet.Reason {
			if p.Type() == packet.TypePubrel {
				return ignore
			}
			return accept
		})
		s.remote.start()
		s.publish("t", 2, false, numbers(3)...)
		time.Sleep(4 * time.Second)
		s.remote.forget(true)
		s.remote.setJudge(nil)
		s.expectCrossed(numbers(3)...)
	})
}

// TestCopiesSurviveBreaks: two rules send each message under two names.
func TestCopiesSurviveBreaks(t *testing.T) {
	run(t, []string{".topic.1=t out 2 $empty a", ".topic.2=t out 2 $empty b", ".mqtt_version=4"}, func(s *site) {
		pubrels := 0
		s.remote.setJudge(func(p packet.Packet) packet.Reason {
			if p.Type() == packet.TypePubrel {
				if pubrels++; pubrels%13 == 0 {
					return hangUp
				}
			}
			return accept
		})
		s.remote.start()
		s.publish("t", 2, false, numbers(30)...)
		expect(s, "waiting messages", 0, func() int { return s.status().Waiting })
		copies := map[string]bool{}
		for _, a := range s.remote.got {
			copies[a.Topic+" "+string(a.Payload)] = true
		}
		if len(copies) != 60 {
			s.T.Errorf("%d of 60 copies have arrived", len(copies))
		}
	})
}

func TestRemoteWithoutQoS2(t *testing.T) {
	run(t, []string{".topic.1=t out 2", ".mqtt_version=5"}, func(s *site) {
		s.remote.maxQoS1 = true
		s.remote.start()
		s.publish("t", 2, false, numbers(30)...)
		s.expectCrossed(numbers(30)...)
		if qos := s.remote.got[0].QoS; qos != 1 {
			s.T.Errorf("sent with QoS %d", qos)
		}
	})
}

func TestMessagesExpireWhileTheyWait(t *testing.T) {
	runVersions(t, []string{".topic.1=t out 2"}, func(s *site, version byte) {
		s.client.Lifetime = 5
		s.publish("t", 2, false, "a", "b", "c")
		s.client.Lifetime = 100
		s.publish("t", 2, false, "lasts")
		time.Sleep(10 * time.Second)
		s.remote.start()
		s.expectCrossed("lasts")
		s.expectLost(map[string]uint64{"expired": 3})
		if left := s.remote.got[0].Expiry; version == packet.V5 && (left > 90 || left < 60) {
			s.T.Errorf("sent with an expiry of %d s", left)
		}
	})
}

func TestRefusedMessageExpires(t *testing.T) {
	run(t, []string{".topic.1=t out 1", ".mqtt_version=5"}, func(s *site) {
		s.remote.judgePublishes(func(*packet.Publish) packet.Reason { return packet.QuotaExceeded })
		s.remote.start()
		s.expectState(bridge.Connected)
		s.client.Lifetime = 5
		s.publish("t", 1, false, "a", "b")
		time.Sleep(6 * time.Second)
		s.remote.setJudge(nil)
		s.expectCrossed()
		s.expectLost(map[string]uint64{"expired": 2})
	})
}
