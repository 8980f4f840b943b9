package simulation_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// timetable has delayed jobs for the group of a workQueue.
type timetable struct {
	*workQueue
	a, b *simulation.Node
	due  map[string]time.Time
}

func runTimetable(t *testing.T, test func(*timetable), settings ...string) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		test(&timetable{q, a, b, map[string]time.Time{}})
	}, append(settings, "delayed_publish", "on")...)
}

func delayedTopic(seconds int64, topic string) string {
	return fmt.Sprintf("$delayed/%d/%s", seconds, topic)
}

// delay publishes jobs with QoS 2, which are due at times spread over a range of seconds.
func (s *timetable) delay(n *simulation.Node, jobs []string, from, until int) {
	s.T.Helper()
	cl := connect(s.Cluster, "producer-"+n.Name, 5, true, n)
	defer cl.Disconnect()
	var sent []*simulation.Sending
	for i, job := range jobs {
		seconds := from + i*7%(until-from+1)
		s.due[job] = time.Now().Add(time.Duration(seconds) * time.Second)
		sent = append(sent, cl.Publish(delayedTopic(int64(seconds), "jobs"), job, 2, false))
	}
	if refused := s.awaitAnswers(sent); refused > 0 {
		s.T.Fatalf("%d jobs were refused", refused)
	}
}

// expectOnce waits until the store is empty, and checks that the workers got each job once and not early. It returns the greatest lateness.
func (s *timetable) expectOnce(workers ...*simulation.Client) (lateness time.Duration) {
	s.T.Helper()
	for _, due := range s.due {
		time.Sleep(time.Until(due))
	}
	s.awaitMetric("delayed_messages", 0)
	time.Sleep(5 * time.Second)
	arrivals := map[string]int{}
	for _, w := range workers {
		for _, r := range w.Got() {
			arrivals[r.Payload]++
			late := r.At.Sub(s.due[r.Payload])
			if lateness = max(lateness, late); late < 0 || r.Topic != "jobs" {
				s.T.Errorf("%s arrived on %s, %v after its time", r.Payload, r.Topic, late)
			}
		}
	}
	for job := range s.due {
		if arrivals[job] != 1 {
			s.T.Errorf("%s arrived %d times", job, arrivals[job])
		}
	}
	return lateness
}

func (s *timetable) awaitMetric(name string, want int64) {
	s.T.Helper()
	s.Await(name, func() error { return expectCount(int(metric(s.Cluster, name)), int(want)) })
}

func (s *timetable) expectLosses(reason string, want int) {
	s.T.Helper()
	if got := s.Losses()[simulation.Lost{Reason: reason}]; got != want {
		s.T.Errorf("%d losses with the reason %s, want %d", got, reason, want)
	}
}

func TestDelayedJobsArriveOnTime(t *testing.T) {
	runTimetable(t, func(s *timetable) {
		first, second := s.join(s.newWorker("first", true, 0), s.a), s.join(s.newWorker("second", false, 0), s.b)
		s.delay(s.a, numbered("a", 60), 0, 20)
		s.delay(s.b, numbered("b", 60), 5, 25)
		if reports := s.a.Parts().Groups.Reports(); len(reports) != 1 {
			s.T.Errorf("operators see these groups: %+v", reports)
		}
		if lateness := s.expectOnce(first, second); lateness > 500*time.Millisecond {
			s.T.Errorf("a job was %v late", lateness)
		}
	})
}

// Each fault hits node a while it releases messages and splits their segments.
func TestDelayedJobsSurviveFaults(t *testing.T) {
	t.Parallel()
	outage := func(end func(*simulation.Node), length time.Duration) func(*timetable) {
		return func(s *timetable) {
			end(s.a)
			time.Sleep(length)
			startNode(s.Cluster, s.a)
		}
	}
	for name, fault := range map[string]func(*timetable){
		"restart":               outage((*simulation.Node).Stop, 0),
		"power cut":             outage((*simulation.Node).PowerOff, 0),
		"stop, takeover":        outage((*simulation.Node).Stop, 15*time.Second),
		"crash, takeover":       outage((*simulation.Node).Kill, 15*time.Second),
		"crash without return":  func(s *timetable) { s.a.Kill() },
		"node leaves":           func(s *timetable) { s.must(s.b.Leave(s.a.FullName())) },
		"clock steps":           func(s *timetable) { s.a.StepClock(time.Hour); s.b.StepClock(-time.Hour) },
		"clock steps when down": outage(func(n *simulation.Node) { n.Stop(); n.StepClock(time.Hour) }, time.Second),
		"dead node is removed": func(s *timetable) {
			s.a.Kill()
			time.Sleep(10 * time.Second)
			s.must(s.b.GiveUp(s.a.FullName()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			runTimetable(t, func(s *timetable) {
				worker := s.join(s.newWorker("worker", true, 0), s.b)
				s.delay(s.a, numbered("job", 120), 1, 40)
				time.Sleep(time.Until(s.due["job 00"].Add(7*time.Second + 103*time.Millisecond)))
				fault(s)
				s.expectOnce(worker)
			})
		})
	}
}

// The workers have clean sessions, so their group ends with the outage.
func TestMissedJobsWaitForWorkersAndArePaced(t *testing.T) {
	runTimetable(t, func(s *timetable) {
		worker := s.join(s.newWorker("worker", false, 0), s.a)
		jobs := numbered("job", 100)
		s.delay(s.a, jobs, 5, 5)
		s.a.Kill()
		s.b.Kill()
		time.Sleep(time.Minute)
		startNode(s.Cluster, s.a)
		startNode(s.Cluster, s.b)
		s.awaitMetric("delayed_blocked", 100)
		s.expectOnce(s.join(worker, s.b))
		got := worker.Got()
		if took := got[len(got)-1].At.Sub(got[0].At); took < 4500*time.Millisecond || took > 7*time.Second {
			s.T.Errorf("100 jobs took %v at 20 a second", took)
		}
		if !slices.EqualFunc(got, jobs, func(r simulation.Received, job string) bool { return r.Payload == job }) {
			s.T.Error("the jobs have changed their order")
		}
	}, "delayed_catch_up_rate", "20")
}

func TestFullGroupBlocksOnlyItsOwnDelayedJobs(t *testing.T) {
	runTimetable(t, func(s *timetable) {
		s.declare(groupRules{MaxMessages: 5})
		other := connect(s.Cluster, "other", 5, false, s.b)
		subscribe(s.Cluster, other, "other", 2)
		s.delay(s.a, numbered("job", 30), 1, 1)
		publish(s.Cluster, connect(s.Cluster, "pub", 5, false, s.a), "$delayed/2/other", "passes", 2, false)
		expect(s.Cluster, other, "passes")
		s.awaitMetric("delayed_blocked", 25)
		s.a.Stop()
		startNode(s.Cluster, s.a)
		s.expectOnce(s.join(s.newWorker("worker", true, 0), s.b))
		s.expectFigures(groupFigures{completed: 30})
	})
}

func TestDelayedMessagesAreInBackups(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("delayed_publish", "on"), func(c *simulation.Cluster) {
		t := c.T
		s := &timetable{&workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}, c.Nodes[0], c.Nodes[1], map[string]time.Time{}}
		s.declare(groupRules{})
		s.delay(s.a, numbered("a", 20), 5, 40)
		s.delay(s.b, numbered("b", 20), 5, 40)
		file, contents := mustSave(c, s.a, false)
		if contents.GetDelayedMessages() != 40 || contents.GetMessages() != 0 {
			t.Errorf("the backup has %v", contents)
		}
		s.a.Stop()
		s.b.Stop()
		s.Cluster = restoreIntoNew(t, file, pairWith()) // waiting messages do not need the setting
		s.expectOnce(s.join(s.newWorker("worker", true, 0), s.Nodes[0]))
	})
}

func TestDelayedMessageIsRetainedAndExpiresFromItsDueTime(t *testing.T) {
	runTimetable(t, func(s *timetable) {
		sub, pub := connect(s.Cluster, "sub", 5, true, s.b), connect(s.Cluster, "pub", 5, false, s.a)
		subscribe(s.Cluster, sub, "t", 2)
		publish(s.Cluster, pub, "$delayed/5/t", "retained", 1, true)
		publish(s.Cluster, pub, "$delayed/5/t", "at most once", 0, false)
		publish(s.Cluster, pub, delayedTopic(time.Now().Unix()+6, "t"), "at a time", 2, false)
		publish(s.Cluster, pub, delayedTopic(time.Now().Unix()-60, "t"), "in the past", 2, false)
		pub.Lifetime = 2
		publish(s.Cluster, pub, "$delayed/5/t", "outlives its interval", 2, false)
		publish(s.Cluster, pub, "$delayed/20/t", "expires in the outage", 2, false)
		time.Sleep(4 * time.Second)
		expect(s.Cluster, sub, "in the past")
		if got := readRetained(s.b, "t"); got != "" {
			s.T.Errorf("%q is retained before its time", got)
		}
		expect(s.Cluster, sub, "in the past", "retained", "at most once", "at a time", "outlives its interval")
		s.awaitMetric("delayed_messages", 1)
		if got := readRetained(s.b, "t"); got != "retained" {
			s.T.Errorf("%q is retained", got)
		}
		s.b.Stop()
		s.a.Stop()
		time.Sleep(time.Minute)
		startNode(s.Cluster, s.a)
		startNode(s.Cluster, s.b)
		s.awaitMetric("delayed_messages", 0)
		s.expectLosses("expired", 1)
	})
}

// The node fails after it has routed the message, and before the metadata has it.
func TestDelayedMessageIsRetainedAfterACrash(t *testing.T) {
	runTimetable(t, func(s *timetable) {
		worker := s.join(s.newWorker("worker", true, 0), s.b)
		s.due["job"] = time.Now().Add(3 * time.Second)
		publish(s.Cluster, connect(s.Cluster, "pub", 5, false, s.a), "$delayed/3/jobs", "job", 2, true)
		s.Net.SetDelay(50 * time.Millisecond)
		for metric(s.Cluster, "delayed_blocked") == 0 {
			time.Sleep(5 * time.Millisecond)
		}
		time.Sleep(5 * time.Millisecond)
		s.a.Kill()
		startNode(s.Cluster, s.a)
		s.expectOnce(worker)
		if got := readRetained(s.b, "jobs"); got != "job" {
			s.T.Errorf("%q is retained", got)
		}
	})
}

func TestDelayedWill(t *testing.T) {
	runTimetable(t, func(s *timetable) {
		worker, device := s.join(s.newWorker("worker", true, 0), s.b), s.Client("device", 5, false)
		device.Will = &packet.Will{Topic: "$delayed/soon/jobs", Payload: []byte("will"), QoS: 2}
		_, err := device.Connect(s.a)
		if refusal, ok := errors.AsType[*simulation.RefusedError](err); !ok || refusal.Reason != packet.TopicNameInvalid {
			s.T.Errorf("a will with a bad delay: %v", err)
		}
		device.Will.Topic = "$delayed/5/jobs"
		_, err = device.Connect(s.a)
		s.must(err)
		time.Sleep(6 * time.Second)
		s.due["will"] = time.Now().Add(5 * time.Second)
		device.Drop()
		s.expectOnce(worker)
	})
}

func TestDelayedMessagesAreRefusedOpenly(t *testing.T) {
	runTimetable(t, func(s *timetable) {
		pub := connect(s.Cluster, "pub", 5, false, s.a)
		s.delay(s.a, numbered("job", 2), 50, 50)
		for topic, want := range map[string]packet.Reason{
			"$delayed/soon/t": packet.TopicNameInvalid, "$delayed/-1/t": packet.TopicNameInvalid, "$delayed/1.5/t": packet.TopicNameInvalid,
			"$delayed/5": packet.TopicNameInvalid, "$delayed/5/": packet.TopicNameInvalid, "$delayed/5/$delayed/5/t": packet.TopicNameInvalid,
			"$delayed/61/t": packet.TopicNameInvalid, "$delayed/42949670/t": packet.TopicNameInvalid,
			delayedTopic(time.Now().UnixMilli(), "t"): packet.TopicNameInvalid,
			"$delayed/5/$SYS/t":                       packet.NotAuthorized,
			"$delayed/60/t":                           packet.QuotaExceeded,
		} {
			sent := pub.Publish(topic, topic, 2, false)
			if s.awaitAnswers([]*simulation.Sending{sent}); sent.Refused != want {
				s.T.Errorf("%s got 0x%02X, want 0x%02X", topic, byte(sent.Refused), byte(want))
			}
		}
		s.expectLosses("publish_denied", 10)
		for _, topic := range []string{"$delayed/soon/t", "$delayed/60/t"} {
			old := connect(s.Cluster, "old", 4, false, s.a)
			old.Publish(topic, "at most once", 0, false)
			sent := old.Publish(topic, "at least once", 1, false)
			time.Sleep(5 * time.Second)
			waitsForRoom := topic == "$delayed/60/t"
			if isConnected := old.Connected() != nil; sent.Kept || isConnected != waitsForRoom {
				s.T.Errorf("MQTT 3: %s: acknowledged %t, connected %t", topic, sent.Kept, isConnected)
			}
		}
		s.expectLosses("publish_denied", 12)
		s.expectLosses("publish_refused", 2)
		s.awaitMetric("delayed_messages", 2)
	}, "max_publish_delay", "1m", "max_delayed_messages", "2", "overflow_wait", "1s")
}

func TestDelayedPublishIsOffByDefault(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		sent := connect(q.Cluster, "pub", 5, false, a).Publish("$delayed/1/t", "job", 1, false)
		if q.awaitAnswers([]*simulation.Sending{sent}); sent.Refused != packet.NotAuthorized {
			q.T.Errorf("the message got 0x%02X", byte(sent.Refused))
		}
	})
}

// Large messages are read outside of the transaction, both for a split and for a release.
func TestDelayedMessagesReachEveryKindOfSubscriber(t *testing.T) {
	runTimetable(t, func(s *timetable) {
		var subs []*simulation.Client
		for i, id := range numbered("sub", 4) {
			subs = append(subs, connect(s.Cluster, id, 5, i < 2, s.Nodes[i%2]))
			subscribe(s.Cluster, subs[i], "t", 2)
		}
		pub, want := connect(s.Cluster, "pub", 4, false, s.a), []string{"0", "1", strings.Repeat("2", 300<<10)}
		for qos, payload := range want {
			publish(s.Cluster, pub, "$delayed/10/t", payload, byte(qos), false)
		}
		for _, sub := range subs {
			expect(s.Cluster, sub, want...)
		}
	})
}

// The survivor of two cannot know whether the other node is publishing the same messages.
func TestDelayedMessageAtMostOnceWaitsForItsNode(t *testing.T) {
	runTimetable(t, func(s *timetable) {
		sub, pub := connect(s.Cluster, "sub", 5, true, s.b), connect(s.Cluster, "pub", 5, false, s.a)
		subscribe(s.Cluster, sub, "t", 2)
		publish(s.Cluster, pub, "$delayed/10/t", "0", 0, false)
		publish(s.Cluster, pub, "$delayed/10/t", "2", 2, false)
		publish(s.Cluster, pub, "$delayed/10/t", "1", 1, false)
		s.a.PowerOff()
		time.Sleep(11 * time.Minute)
		expect(s.Cluster, sub, "1")
		startNode(s.Cluster, s.a)
		s.awaitMetric("delayed_messages", 0)
		expect(s.Cluster, sub, "0", "1", "2")
	})
}

func TestMessagesDeletedOnTheSurvivorStayDeleted(t *testing.T) {
	runTimetable(t, func(s *timetable) {
		worker := s.join(s.newWorker("worker", true, 0), s.b)
		publish(s.Cluster, connect(s.Cluster, "pub", 5, false, s.a), "$delayed/30/jobs", "canceled", 2, false)
		s.a.Kill()
		s.awaitMetric("delayed_messages", 1)
		if n, err := s.b.Parts().Groups.Delayed().DeleteDelayed(s.T.Context(), groupinfo.DelayedSelection{Topic: "jobs"}, false); n != 1 || err != nil {
			s.T.Fatalf("%d messages were deleted: %v", n, err)
		}
		startNode(s.Cluster, s.a)
		time.Sleep(30 * time.Second)
		s.awaitMetric("delayed_messages", 0)
		expect(s.Cluster, worker)
	})
}

// Between its start and the join, the node is a cluster of one that cannot ask its former holder.
func TestWipedNodeReleasesNoDelayedJobAgain(t *testing.T) {
	runTimetable(t, func(s *timetable) {
		worker := connect(s.Cluster, "worker", 5, true, s.a)
		subscribe(s.Cluster, worker, "$share/g/jobs", 2)
		s.delay(s.a, []string{"once"}, 5, 5)
		s.a.Stop()
		reconnectAll(s.Cluster, s.b, worker)
		expect(s.Cluster, worker, "once")
		s.Await("the recovery", func() error { return s.b.GiveUp(s.a.FullName()) })
		s.must(errors.Join(s.a.WipeMetadata(), s.a.Start()))
		time.Sleep(5 * time.Second)
		s.must(s.a.Join(s.b))
		s.expectOnce(worker)
	})
}
