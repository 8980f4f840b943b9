package advice

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// withWitness gives a row the pair and the witness n3, each in a zone of its own.
func withWitness(r row) row {
	r.nodes = 3
	r.prepare = func(s *site) {
		s.n1.Settings, s.n2.Settings, s.n3.IsWitness = setNetsplit("on"), setNetsplit("on"), true
		for _, n := range s.cluster.Nodes {
			n.Settings["cluster.zone"] = "room-" + n.Name
		}
	}
	return r
}

// expectAnswerLater repeats a command until it prints a text, whether it succeeds or not.
func (s *site) expectAnswerLater(line, want string) {
	s.t.Helper()
	s.await(line+" prints "+want, func() error {
		if r := s.try(line); !strings.Contains(r.stdout+r.stderr, want) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

func listWitnessRows() []row {
	return []row{
		withWitness(row{kind: finding.WitnessUnreachable, run: func(s *site) {
			s.cluster.Split([]*simulation.Node{s.n2}, []*simulation.Node{s.n3})
			a := s.find()
			s.expectAnswerLater("mqadmin node safe-to-stop", "cannot reach the witness")
			a.do("Check the network", s.cluster.Heal)
		}}),
		withWitness(row{kind: finding.WitnessSharesZone, run: func(s *site) {
			moveTo := func(zone string) {
				s.n3.Settings["cluster.zone"] = zone
				s.restart(s.n3)
			}
			moveTo("room-n1")
			s.find().do("Move the witness", func() { moveTo("office") })
		}}),
		withWitness(row{kind: finding.WitnessWithoutPair, run: func(s *site) {
			s.run("mqadmin cluster remove --yes node=" + s.n2.FullName())
			s.find().runCommand()
		}}),
		withWitness(row{kind: finding.NodeDown, way: "remove the witness", run: func(s *site) {
			s.n3.Kill()
			s.expectAnswerLater("mqadmin node safe-to-stop", "not a majority")
			for _, line := range []string{
				"session show", "group show", "dead-letter show group=billing", "plugin show --all-nodes", "backup create " + filepath.Join(s.t.TempDir(), "backup"),
			} {
				s.run("mqadmin " + line) // the result is complete without the witness
			}
			s.find().runCommand()
		}}),
		withWitness(row{kind: finding.NewDisk, way: "of a witness", run: func(s *site) {
			s.loseDisk(s.n3)
			s.expectAnswerLater("mqadmin cluster replace --dry-run node="+s.n3.FullName(), "nothing is lost")
			s.find().runCommand()
		}}),
	}
}

func TestCommandsKnowTheWitness(t *testing.T) {
	inSite(t, withWitness(row{}), func(s *site) {
		s.expectAnswerLater("mqadmin cluster show", "| true    | room-n3 |")
		s.run("mqadmin node safe-to-stop")
		s.run("mqadmin node cordon --node " + s.n2.FullName())
		s.expectAnswerLater("mqadmin node safe-to-stop", "no other data node accepts clients")
		s.expectAnswerLater("mqadmin node drain", "is a witness")
		s.run("mqadmin node uncordon --node " + s.n2.FullName())

		s.workOn(s.n3)
		s.expectJobsDone()
		s.expectQuiet()
		s.run("mqadmin node safe-to-stop")
		for _, line := range []string{"pub topic=a message=b", "plugin enable --name vmq_bridge", "listener start address=127.0.0.1 port=1999"} {
			s.expectAnswerLater("mqadmin "+line, "run the command on a data node")
		}
		s.n2.Stop()
		s.expectAnswerLater("mqadmin node safe-to-stop", "not a majority")
		s.start(s.n2)
		s.awaitCopies()

		s.workOn(s.n1)
		s.expectAnswerLater("mqadmin cluster remove --yes node="+s.n3.FullName(), "settings apply again")
		time.Sleep(5 * time.Second)
		s.restart(s.n3)
		s.expectAnswerLater("mqadmin cluster join discovery-node=n3@127.0.0.1:44103", "settings have no effect")
		s.expectQuiet()
	})
}
