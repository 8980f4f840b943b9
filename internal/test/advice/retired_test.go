package advice

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/base/human"
)

func listRetiredRows() []row {
	return []row{
		{kind: finding.GroupRetired, way: "move", run: func(s *site) {
			s.apply("groups: [{name: invoices, topic: 'jobs/#'}]", "--prune")
			s.publishJobs(s.n2, 3)
			s.restart(s.n2)
			time.Sleep(3 * time.Minute) // longer than an empty group lasts
			s.expectBacklogs("billing jobs/# 10", "invoices jobs/# 3")
			s.find().do("mqadmin group move name=billing", func() { s.run("mqadmin group move billing to=invoices") })
			s.expectBacklogs("invoices jobs/# 13")
			s.expectDoneOnce("$share/invoices/jobs/#")
			s.awaitDeclarations(1)
		}},
		{kind: finding.GroupRetired, way: "purge", nodes: 1, run: func(s *site) {
			target, err := net.Listen("tcp", "127.0.0.1:0")
			s.check(err)
			defer target.Close()
			s.run("mqadmin sink add name=shop topic=jobs/# type=http url=http://" + target.Addr().String())
			s.run("mqadmin sink pause shop")
			s.publishJobs(s.n1, 2)
			s.apply("sinks: []", "--prune")
			s.publishJobs(s.n1, 1)
			s.expectBacklogs("billing jobs/# 8", "shop jobs/# 2")
			s.find().do("mqadmin group purge name=shop", func() { s.run("mqadmin group purge shop") })
		}},
		{kind: finding.GroupRetired, way: "former workers and dead letters", run: func(s *site) {
			s.startFailingWorker(1)
			s.expectBacklogs("billing jobs/# 0")
			s.run("mqadmin group set billing new-topic=jobs/+")
			s.publishJobs(s.n2, 3)
			s.find().runCommand()
			s.expectBacklogs("billing jobs/# 0", "billing jobs/+ 3") // the former worker gets only the replayed job
			s.find().do(`subscribe to "$share/billing/jobs/+"`, func() {
				_, err := s.worker.Unsubscribe(groupFilter)
				s.check(err)
			})
			s.expectDoneOnce("$share/billing/jobs/+")
		}},
	}
}

func (s *site) apply(manifest, flags string) string {
	s.t.Helper()
	path := filepath.Join(s.t.TempDir(), "cluster.yaml")
	s.check(os.WriteFile(path, []byte(manifest), 0o600))
	return s.run(strings.TrimSpace("mqadmin apply -f " + human.ShellQuote(path) + " " + flags))
}

// expectBacklogs waits until the groups are the given ones, in the form "NAME TOPIC JOBS".
func (s *site) expectBacklogs(want ...string) {
	s.t.Helper()
	s.await(fmt.Sprintf("the groups are %q", want), func() error {
		got := s.try(`mqadmin group show --jq '.groups[] | "\(.name) \(.topic) \(.unfinished)"'`)
		if strings.TrimSpace(got.stdout) != strings.Join(want, "\n") {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
}

func (s *site) awaitDeclarations(want int) {
	s.t.Helper()
	s.await("the retired declarations are deleted", func() error {
		if got := s.n1.Parts().Meta.Declarations(); len(got) != want {
			return fmt.Errorf("there are %d declarations", len(got))
		}
		return nil
	})
}

func (s *site) expectDoneOnce(filter string) {
	s.t.Helper()
	if s.worker.Connected() == nil {
		s.connect(s.worker, s.n1)
	}
	s.check(s.worker.Subscribe(filter, 2))
	s.expectJobsDone()
	time.Sleep(10 * time.Second) // a repetition would arrive by now
	if done := slices.Sorted(slices.Values(s.worker.Done())); len(slices.Compact(slices.Clone(done))) != len(done) {
		s.fail("jobs were repeated: %q", done)
	}
}

func TestTopicChangesUnderLoad(t *testing.T) {
	inSite(t, row{}, func(s *site) {
		stop := sync.OnceFunc(s.startLoad(20 * time.Millisecond))
		defer stop()
		for _, filter := range []string{"jobs/a", "jobs/+", "jobs/a", "#"} {
			time.Sleep(200 * time.Millisecond) // jobs arrive under each topic
			if got := s.apply("groups: [{name: billing, topic: '"+filter+"'}]", ""); !strings.HasPrefix(got, "Updated 1 group") {
				s.fail("applying %s: %s", filter, got)
			}
		}
		stop()
		s.expectDoneOnce("$share/billing/#")
		s.awaitDeclarations(1)
	})
}

func TestBacklogOfStoppedNodeFollowsTwoTopics(t *testing.T) {
	inSite(t, row{nodes: 3}, func(s *site) {
		s.n3.Stop()
		s.run("mqadmin group set billing new-topic=jobs/+")
		s.run("mqadmin group set billing new-topic=jobs/a")
		time.Sleep(3 * time.Minute) // longer than an empty group lasts
		s.awaitDeclarations(3)
		s.start(s.n3)
		s.expectDoneOnce("$share/billing/jobs/a")
		s.awaitDeclarations(1)
	})
}

func TestJobsOutsideTheNewTopicStay(t *testing.T) {
	inSite(t, row{nodes: 1}, func(s *site) {
		for range 2 {
			s.apply("groups: [{name: billing, topic: other}]", "--prune --yes")
			s.expectBacklogs("billing jobs/# 5", "billing other 0")
		}
		s.run("mqadmin group add billing topic=jobs/#")
		s.publishJobs(s.n1, 1)
		s.expectDoneOnce(groupFilter)
	})
}

func TestSecondGroupOfOneNameIsNoNewTopic(t *testing.T) {
	inSite(t, row{nodes: 1}, func(s *site) {
		s.apply("groups: [{name: billing, topic: other}]", "")
		s.check(s.connect(s.worker, s.n1).Subscribe("$share/billing/jobs/+", 2))
		s.publishJobs(s.n1, 1) // the worker has done it, so a move would repeat it
		s.apply("groups: [{name: billing, topic: other}, {name: billing, topic: jobs/+}]", "--prune")
		s.expectBacklogs("billing jobs/# 6", "billing jobs/+ 0", "billing other 0")
	})
}

func TestSubscribersOfPrunedGroupStillGetJobs(t *testing.T) {
	inSite(t, row{}, func(s *site) {
		s.startWorker(s.worker, s.n1, 2)
		s.apply("groups: []", "--prune")
		s.publishJobs(s.n2, 3)
		s.expectDoneOnce(groupFilter)
	})
}
