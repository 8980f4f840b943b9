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
			removal := "mqadmin cluster remove node=" + s.n3.FullName()
			s.expectAnswerLater("mqadmin node safe-to-stop", removal)
			s.expectAnswer("mqadmin node stop --dry-run", removal)
			s.expectAnswer("mqadmin cluster wait --members 2", "warning: the witness")
			for _, line := range []string{
				"session show", "group show", "dead-letter show group=billing", "plugin show --all-nodes", "backup create " + filepath.Join(s.t.TempDir(), "backup"),
				"metrics show --sum", "losses show", "cluster wait --members 2",
			} {
				s.run("mqadmin " + line) // the result is complete without the witness
			}
			a := s.find()
			a.expectWords("plain pair")
			a.runCommand()
			s.run("mqadmin node safe-to-stop --wait")
		}}),
		withWitness(row{kind: finding.OnlyWitnessLeft, way: "with a backup", run: func(s *site) {
			file := filepath.Join(s.t.TempDir(), "cluster.backup")
			s.leaveSubscriber()
			s.run("mqadmin backup " + file)
			s.rebuildFromWitness()
			s.run("mqadmin restore " + file)
		}}),
		withWitness(row{kind: finding.OnlyWitnessLeft, way: "without a backup", run: func(s *site) {
			s.leaveSubscriber()
			s.run("mqadmin pub topic=state message=newest --retain --qos 1")
			s.run("mqadmin restore " + s.rebuildFromWitness())
			s.expectAnswer("mqadmin retain show", "newest")
			s.expectAnswer("mqadmin session show", "device")
			s.jobs = nil // they were on the lost disks
			s.publishJobs(s.n1, 3)
		}}),
		withWitness(row{kind: finding.NewDisk, way: "of a witness", run: func(s *site) {
			s.loseDisk(s.n3)
			s.expectAnswerLater("mqadmin cluster replace --dry-run node="+s.n3.FullName(), "nothing is lost")
			s.find().runCommand()
		}}),
	}
}

// rebuildFromWitness destroys the disks of both data nodes, and follows the advice up to the restore. It returns the witness's backup.
func (s *site) rebuildFromWitness() (file string) {
	const steps = "mqadmin backup witness.backup --partial"
	time.Sleep(time.Second) // no commit waits for the witness
	s.n2.Kill()
	s.loseDisk(s.n1)
	s.n2.Wipe()
	s.start(s.n2)
	s.expectAnswerLater("mqadmin cluster replace --yes node="+s.n1.FullName(), steps)
	s.workOn(s.n3)
	s.expectAnswer("mqadmin cluster leave --yes --accept-risk=quorum-loss node="+s.n1.FullName(), steps)
	if r := s.try("mqadmin doctor"); strings.Contains(r.stdout, "cluster replace") || strings.Contains(r.stdout, "--accept-risk") {
		s.fail("doctor advises a command that is refused: %s", r.stdout)
	}
	file = filepath.Join(s.t.TempDir(), "witness.backup")
	a := s.find()
	a.do(steps, func() { s.run("mqadmin backup " + file + " --partial") })
	a.do("including the witness, with empty data directories", func() { s.loseDisk(s.n3) })
	s.check(s.n2.Join(s.n1))
	s.check(s.n3.Join(s.n1))
	s.workOn(s.n1)
	return file
}

func TestRemovedNodeIgnoresItsSeeds(t *testing.T) {
	for name, r := range map[string]row{"witness": withWitness(row{}), "data node": {nodes: 3}} {
		t.Run(name, func(t *testing.T) {
			inSite(t, r, func(s *site) {
				restartAndCount := func() int {
					s.restart(s.n3)
					time.Sleep(20 * time.Second)
					return len(s.n1.Parts().Meta.Members())
				}
				s.n3.HasSeeds = true
				s.n3.Kill()
				time.Sleep(10 * time.Second)
				s.run("mqadmin cluster remove --yes node=" + s.n3.FullName())
				_ = s.n3.Start() // it ends as soon as it learns of its removal
				time.Sleep(10 * time.Second)
				if restartAndCount() != 2 {
					s.fail("the removed node has joined by itself")
				}
				if _, err := s.newClient("device").Connect(s.n3); err == nil {
					s.fail("the removed node serves clients")
				}
				s.check(s.n3.Join(s.n1))
				s.run("mqadmin node uncordon --node " + s.n3.FullName())
				s.run("mqadmin cluster wait --members 3")
				s.expectJobsDone()
			})
		})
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
		s.expectAnswer("mqadmin bridge show", "is a witness")
		s.run("mqadmin node safe-to-stop --reserve --node " + s.n2.FullName())
		s.expectAnswerLater("mqadmin cluster show", s.n2.FullName()+" has reserved the stop")
		s.n2.Stop()
		s.expectAnswerLater("mqadmin node stop --dry-run", "not a majority")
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
