package advice

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func listNetsplitRows() []row {
	return []row{
		{kind: finding.PairWithoutFailover, nodes: 2, run: func(s *site) {
			s.find().runCommand()
			s.restart(s.n1) // the change must last
			s.expectGone()
			s.awaitCopies()
			s.n2.Kill()
			time.Sleep(10 * time.Second)
			s.publishJobs(s.n1, 3)
			s.expectJobsDone()
			s.start(s.n2)
		}},
		{kind: finding.PairIndirect, run: func(s *site) {
			reconnect := func() {
				s.cluster.Net.Reset(s.n1.Name, s.n2.Name)
				time.Sleep(10 * time.Second)
			}
			s.cluster.Net.StartProxy(s.n1.Name, s.n2.Name)
			reconnect()
			const note = "If n1@127.0.0.1 or n2@127.0.0.1 crashes"
			s.expectAnswerLater("mqadmin doctor", note)
			s.expectAnswerLater("mqadmin doctor", "Add a witness")
			s.cluster.Net.RemoveProxy(s.n1.Name, s.n2.Name)
			reconnect()
			if out := s.try("mqadmin doctor").stdout; strings.Contains(out, "crashes") {
				s.fail("with a direct link, doctor prints %s", out)
			}
			s.isRemarkLeft = true // doctor has it only as a note
			s.awaitCopies()
			s.n2.Kill()
			time.Sleep(10 * time.Second)
			s.expectJobsDone()
			s.start(s.n2)
		}},
		{kind: finding.NotReadyCutOff, way: "on the leader", nodes: 3, run: func(s *site) {
			s.cluster.Split([]*simulation.Node{s.n2}, []*simulation.Node{s.n3})
			time.Sleep(15 * time.Second)
			s.find().do("Check the network between all nodes", s.cluster.Heal)
		}},
		{kind: finding.NotReadyCutOff, way: "on that node", nodes: 3, run: func(s *site) {
			s.cluster.Split([]*simulation.Node{s.n2}, []*simulation.Node{s.n3})
			time.Sleep(15 * time.Second)
			for _, n := range s.cluster.Nodes {
				if n.Parts().Port.IsIsolated() {
					s.workOn(n)
				}
			}
			s.find().do("Check the network between all nodes", s.cluster.Heal)
		}},
		{kind: finding.NetsplitSettingsOn, nodes: 3, settings: setNetsplit("on"), run: func(s *site) {
			s.find().runCommand()
			s.expectGone()
			s.isolate(s.n3)
			time.Sleep(10 * time.Second)
			if _, err := s.newClient("device").Connect(s.n3); err == nil {
				s.fail("the node that is cut off accepts clients")
			}
			s.publishJobs(s.n1, 3)
			s.cluster.Heal()
		}},
	}
}

// The commands in the warnings of join lead from one node to a pair with failover, and on to three nodes with the default settings.
func TestJoinAdvisesNetsplitSettings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := simulation.New(t, simulation.Options{Nodes: 4, Apart: true})
		o := newSite(t, c).operator
		for i, want := range []string{"cannot survive the failure of a node", "netsplit settings are still on", ""} {
			o.dial = c.Nodes[i+1].DialAdmin
			r := o.try("mqadmin cluster join discovery-node=n1@127.0.0.1:44101")
			_, warning, _ := strings.Cut(r.stderr, "warning: ")
			if r.code != 0 || r.stdout != "Done\n" || !strings.Contains(warning, want) || want == "" && warning != "" {
				t.Fatalf("joining node %d: %+v, want the warning %q", i+2, r, want)
			}
			if _, command, ok := strings.Cut(warning, ": mqadmin "); ok {
				o.run("mqadmin " + strings.TrimSpace(command))
			}
			o.expectQuiet()
		}
	})
}
