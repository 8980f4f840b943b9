package advice

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
)

func TestDoctorLeavesNoTraces(t *testing.T) {
	dir := t.TempDir()
	audited := func(s *site) {
		for _, n := range s.cluster.Nodes {
			n.Settings["log.audit"], n.Settings["log.audit.file"] = "on", filepath.Join(dir, n.Name)
		}
	}
	inSite(t, row{prepare: audited}, func(s *site) {
		s.expectJobsDone()
		readTraces := func() string {
			time.Sleep(5 * time.Second)
			traces := s.run("mqadmin events --format csv")
			for _, n := range s.cluster.Nodes {
				traces += s.run("mqadmin audit show --format csv --node " + n.FullName())
			}
			return traces
		}
		before := readTraces()
		if !strings.Contains(before, "AddGroup") || !strings.Contains(before, "client_connected") {
			s.fail("the audit log or the events are off:\n%s", before)
		}
		s.run("mqadmin doctor")
		s.run("mqadmin doctor --node " + s.n2.FullName())
		if after := readTraces(); after != before {
			s.fail("before doctor:\n%s\nafter doctor:\n%s", before, after)
		}
	})
}

func TestOneRefusedLoginIsNoFinding(t *testing.T) {
	inSite(t, row{nodes: 1}, func(s *site) {
		s.expectJobsDone()
		s.run("mqadmin ban add client-id=device")
		if _, err := s.newClient("device").Connect(s.n1); err == nil {
			s.fail("the client was accepted")
		}
		time.Sleep(time.Minute) // doctor reads the history of the metric
		s.expectOutput("mqadmin events type=client_refused", "device")
		s.run("mqadmin doctor")
	})
}

func TestEmptyGroupNeedsNoWorker(t *testing.T) {
	inSite(t, row{nodes: 1}, func(s *site) {
		s.expectJobsDone()
		s.leave(s.worker)
		s.run("mqadmin doctor")
	})
}

func TestGroupThatKeepsUpIsNotStalled(t *testing.T) {
	inSite(t, row{}, func(s *site) {
		s.startHungWorker(2)
		s.startWorker(s.newWorker("second", 2), s.n2, 2)
		s.startWorker(s.worker, s.n1, 2)
		stop := s.startLoad(500 * time.Millisecond)
		defer stop()
		time.Sleep(45 * time.Second)
		g, err := s.inspectGroup()
		if s.check(err); groupstats.Summarize(g) != "steady, 1 hung member" {
			s.fail("the state is %q: %v", groupstats.Summarize(g), g.GetVerdict())
		}
		if r := s.try("mqadmin doctor --format csv"); !strings.Contains(r.stdout, "client-id=hung") {
			s.fail("doctor does not name the hung worker: %+v", r)
		}
	})
}
