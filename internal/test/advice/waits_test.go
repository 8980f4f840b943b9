package advice

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func listWaitRows() []row {
	return []row{
		{kind: finding.WorkWaiting, way: "start", run: func(s *site) {
			s.n2.PowerOff()
			s.find().do("Start "+s.n2.FullName(), func() { s.start(s.n2) })
		}},
		{kind: finding.WorkWaiting, way: "release", run: func(s *site) {
			s.n2.PowerOff()
			a := s.find()
			a.expectWords("5 jobs of " + s.n2.FullName())
			a.expectWords("QoS 0 and 2 wait for " + s.n2.FullName() + " without a time limit")
			s.expectOutput("mqadmin cluster show", a.command)
			a.runCommand()
			s.expectJobsDoneSoon()
			s.start(s.n2)
		}},
		{kind: finding.GroupWaitsForNode, way: "start", run: func(s *site) {
			s.stopGroupByTopic()
			s.find().do("Start "+s.n2.FullName(), func() { s.start(s.n2) })
		}},
		{kind: finding.GroupWaitsForNode, way: "release", run: func(s *site) {
			s.stopGroupByTopic()
			a := s.find()
			a.expectWords("3 jobs with the policy by_topic, because " + s.n2.FullName() + " may have older ones")
			s.expectOutput("mqadmin group show", "waits for node")
			s.expectOutput("mqadmin doctor", a.command)
			a.runCommand()
			s.expectJobsDoneSoon()
			s.expectMetricLater("order_yielded", "operator")
			s.start(s.n2)
		}},
		{kind: finding.WorkHeld, way: "by_topic", run: func(s *site) {
			s.run("mqadmin group set billing policy=by_topic")
			s.publishJobs(s.n1, 3)
			s.startAloneAfterPowerCut()
			s.find().runCommand()
			s.publishJobs(s.n1, 3)
			s.expectJobsDoneSoon()
			s.start(s.n2)
		}},
	}
}

func (s *site) startAloneAfterPowerCut() {
	s.n1.PowerOff()
	s.n2.PowerOff()
	s.start(s.n1)
}

// stopGroupByTopic leaves three jobs and an idle worker on n1. The worker is clean, so that it causes no takeover.
func (s *site) stopGroupByTopic() {
	s.worker = s.cluster.Client("clean", packet.V5, false)
	s.workers = append(s.workers, s.worker)
	s.expectJobsDone()
	s.run("mqadmin group set billing policy=by_topic")
	s.n2.PowerOff()
	time.Sleep(10 * time.Second)
	s.publishJobs(s.n1, 3)
}

// expectJobsDoneSoon fails long before message_store.reassign_after has passed.
func (s *site) expectJobsDoneSoon() {
	s.t.Helper()
	s.limit = 30 * time.Second
	s.expectJobsDone()
	s.limit = patience
}

func TestReleaseHeldNamesTheWaitsThatItMayNotEnd(t *testing.T) {
	inSite(t, row{}, func(s *site) {
		device := s.connect(s.newClient("device"), s.n2)
		s.check(device.Subscribe("readings", 1))
		s.leave(device)
		s.n2.PowerOff()
		time.Sleep(10 * time.Second)
		s.publishReadings(0, 3)
		remaining := fmt.Sprintf("%s holds back 3 messages, because their receivers are on %s", s.n1.FullName(), s.n2.FullName())
		for _, step := range [][2]string{
			{"mqadmin node release-held --dry-run", "Would release the work"},
			{"mqadmin node release-held", "Released the work"},
			{"mqadmin node release-held", "Nothing changed: " + s.n1.FullName() + " has no wait that this command may end"},
			{"mqadmin doctor", "Its clients get their queues from the second copy"},
		} {
			r := s.try(step[0])
			t.Log(r.stdout, r.stderr)
			words := []string{step[1], remaining, "remove it from the cluster"}
			if slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(r.stdout+r.stderr, w) }) {
				s.fail("%s does not print all of %q: %+v", step[0], words, r)
			}
		}
		s.expectOutput("mqadmin node release-held", "no other node can stand in for "+s.n2.FullName())
	})
}
