package advice

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func listHistoryRows() []row {
	return []row{
		{kind: finding.GroupHistory, run: func(s *site) {
			s.run("mqadmin group add name=history topic=jobs/# history=1m")
			if s.connect(s.newClient("curious"), s.n1).Subscribe("$share/history/jobs/#", 1) == nil {
				s.fail("a client has subscribed to the history")
			}
			s.publishJobs(s.n2, 3)
			s.find().wait("The history has 3 messages")
			s.isRemarkLeft = true
			time.Sleep(2 * time.Minute)
			s.expectBacklogs("billing jobs/# 13", "history jobs/# 0")
			if losses := s.cluster.Losses(); len(losses) > 0 {
				s.fail("the losses are %v", losses)
			}
		}},
		{kind: finding.GroupHistoryShort, way: "limit", run: func(s *site) {
			s.run("mqadmin group add name=history topic=jobs/# history=2m max-messages=2")
			s.publishJobs(s.n2, 3)
			s.find().do("Raise max-messages", func() { s.run("mqadmin group set name=history max-messages=100") })
			s.publishJobs(s.n2, 3)
			s.expectBacklogs("billing jobs/# 16", "history jobs/# 5")
			time.Sleep(2 * time.Minute)
		}},
		{kind: finding.GroupHistoryShort, way: "disk of the second copy", prepare: measureDisks, run: func(s *site) {
			s.run("mqadmin group add name=history topic=jobs/# history=1d")
			s.publishJobs(s.n1, 3)
			s.n2.SetDiskUsage(100*megabyte, 200*megabyte)
			time.Sleep(10 * time.Second)
			s.publishJobs(s.n1, 3)
			s.expectBacklogs("billing jobs/# 16", "history jobs/# 0")
			s.find().do("Add disk space", func() { measureDisks(s) })
			time.Sleep(time.Minute)
			s.publishJobs(s.n1, 3)
			s.run("mqadmin group set name=history history=50s")
			s.expectBacklogs("billing jobs/# 19", "history jobs/# 3")
		}},
	}
}

func TestCopyAfterTheLossOfANode(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts a cluster")
	}
	for lost := range 2 {
		t.Run(fmt.Sprint("node ", lost+1), func(t *testing.T) {
			inSite(t, row{}, func(s *site) {
				s.run("mqadmin group purge name=billing")
				s.jobs = nil
				s.run("mqadmin group add name=history topic=jobs/# history=7d")
				s.run("mqadmin group add name=again topic=jobs/#")
				s.startWorker(s.worker, s.n1, 2)
				s.publishJobs(s.n1, 300)
				s.publishJobs(s.n2, 300)
				s.expectJobsDone()
				s.run("mqadmin group purge name=again")
				var want []string
				for _, job := range s.jobs {
					want = append(want, job.Payload)
				}

				down, survivor := s.cluster.Nodes[lost], s.cluster.Nodes[1-lost]
				down.Kill()
				s.onPause = func() {}
				s.workOn(survivor)
				s.await("the history is complete", func() error {
					if r := s.try("mqadmin group copy name=history to=again --dry-run"); r.code != 0 {
						return fmt.Errorf("%+v", r)
					}
					return nil
				})
				if got := s.readHistory("--limit 250"); !slices.Equal(got, want[:250]) {
					s.fail("the history begins with %q", got)
				}
				if r := s.try("mqadmin group copy name=history to=again"); r.code != 0 || !strings.Contains(r.stderr, "from its second copy") {
					s.fail("the copy: %+v", r)
				}
				again := s.connect(s.newWorker("again", 2), survivor)
				s.check(again.Subscribe("$share/again/jobs/#", 2))
				s.start(down)
				time.Sleep(time.Minute)
				if got := again.Done(); !slices.Equal(got, want) {
					s.fail("the worker has got %d jobs: %q", len(got), got)
				}
				if got := s.readHistory("--no-limit"); !slices.Equal(got, want) {
					s.fail("the history has %d messages: %q", len(got), got)
				}
			})
		})
	}
}

func (s *site) readHistory(flags string) (payloads []string) {
	for line := range strings.Lines(s.try("mqadmin group read name=history --format jsonl " + flags).stdout) {
		var message struct{ Payload string }
		s.check(json.Unmarshal([]byte(line), &message))
		payloads = append(payloads, message.Payload)
	}
	return payloads
}

func TestMissingPartOfAHistoryIsCopiedLater(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts a cluster")
	}
	inSite(t, row{nodes: 3, settings: setNetsplit("on")}, func(s *site) { // the remaining node has to store the copied jobs alone
		s.run("mqadmin group add name=history topic=jobs/# history=7d")
		s.publishJobs(s.n1, 1)
		s.publishJobs(s.n3, 2)
		s.run("mqadmin group add name=again topic=jobs/#")
		s.onPause = func() {}
		s.n2.Kill()
		s.n3.Kill() // a node without a majority takes nothing over
		r := s.try("mqadmin group copy name=history to=again")
		if r.code != 3 || !strings.Contains(r.stderr, "from-node="+s.n3.FullName()) {
			s.fail("the copy: %+v", r)
		}
		s.start(s.n2)
		s.start(s.n3)
		s.run("mqadmin cluster wait")
		s.run("mqadmin group copy name=history to=again from-node=" + s.n3.FullName())
		s.expectBacklogs("again jobs/# 3", "billing jobs/# 18", "history jobs/# 3")
	})
}

func TestHistoryRefusesNoPublisher(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts a cluster")
	}
	for name, breakStore := range map[string]func(*site){
		"full disk":      func(s *site) { s.n1.SetDiskUsage(megabyte, 200*megabyte) },
		"no second copy": func(s *site) { s.n2.Kill() },
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, row{prepare: measureDisks, settings: map[string]string{"message_store.without_copy": "refuse"}}, func(s *site) {
				s.run("mqadmin group add name=history topic=readings history=7d")
				sensor := s.connect(s.cluster.Client("sensor", packet.V5, false), s.n1)
				s.awaitAccepted(sensor.Publish("readings", "before", 2, false))
				breakStore(s)
				for i := range 100 {
					s.awaitAccepted(sensor.Publish("readings", fmt.Sprint(i), byte(1+i%2), false))
					time.Sleep(200 * time.Millisecond)
				}
				if r := s.try("mqadmin group inspect name=history"); !strings.Contains(r.stdout, "reaches back only") {
					s.fail("the history: %+v", r)
				}
			})
		})
	}
}
