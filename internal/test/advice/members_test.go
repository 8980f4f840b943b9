package advice

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func listMemberRows() []row {
	return []row{
		{kind: finding.NoQuorum, run: func(s *site) {
			s.n2.Kill()
			a := s.find()
			a.look(s.n2.FullName())
			a.do("Start the nodes that are down", func() { s.start(s.n2) })
		}},
		{kind: finding.NodeDown, way: "start", run: func(s *site) {
			s.n2.Kill()
			s.publishJobs(s.n1, 3)
			s.find().do("Start the broker on that node", func() { s.start(s.n2) })
		}},
		{kind: finding.NodeDown, way: "recover", run: func(s *site) {
			s.n2.Kill()
			s.find().runCommand()
		}},
		{kind: finding.NodeDown, way: "remove", nodes: 3, run: func(s *site) {
			s.n3.Kill()
			time.Sleep(10 * time.Second) // during an election, there is no command
			s.find().runCommand()
			s.remaining = []finding.Kind{finding.PairWithoutFailover}
		}},
		{kind: finding.NodeRemoved, way: "seen on that node", run: func(s *site) {
			s.returnAfterRecovery()
			s.workOn(s.n2)
			s.find().runCommand()
		}},
		{kind: finding.NodeRemoved, way: "seen in the cluster", run: func(s *site) {
			s.returnAfterRecovery()
			a := s.find()
			a.do("On that node", func() { s.workOn(s.n2) })
			a.runCommand()
		}},
		{kind: finding.NodeDiverged, run: func(s *site) {
			s.isolate(s.n2)
			time.Sleep(10 * time.Second)
			s.check(s.n1.GiveUp(s.n2.FullName()))
			s.check(s.n2.GiveUp(s.n1.FullName()))
			s.publishJobs(s.n2, 3)
			s.cluster.Heal()
			a := s.find()
			a.do("On that node", func() { s.workOn(s.n2) })
			a.runCommand()
		}},
		{kind: finding.NodeCordoned, run: func(s *site) {
			s.run("mqadmin node cordon --node " + s.n2.FullName())
			s.find().runCommand()
		}},
		{kind: finding.NodeCordoned, way: "only node", nodes: 1, run: func(s *site) {
			s.run("mqadmin node cordon --yes")
			s.find().runCommand()
		}},
		{kind: finding.CopyHolderDown, run: func(s *site) {
			s.n2.Kill()
			s.publishJobs(s.n1, 3)
			s.find().do("Start that node", func() { s.start(s.n2) })
		}},
		{kind: finding.CopyRequired, settings: map[string]string{"message_store.without_copy": "refuse"}, run: func(s *site) {
			s.n2.Kill()
			s.find().runCommand()
			s.expectQuiet(finding.NoQuorum, finding.NodeDown, finding.CopyHolderDown, finding.GroupNoMembers)
			s.publishJobs(s.n1, 3)
			s.start(s.n2)
			s.remaining = []finding.Kind{finding.ConfigDiffers}
		}},
	}
}

// returnAfterRecovery starts n2 after a forced recovery has removed it.
func (s *site) returnAfterRecovery() {
	s.n2.Kill()
	time.Sleep(10 * time.Second)
	s.check(s.n1.GiveUp(s.n2.FullName()))
	s.start(s.n2)
}

// isolate cuts the network between a node and all others.
func (s *site) isolate(n *simulation.Node) {
	for _, other := range s.cluster.Nodes {
		if other != n {
			s.cluster.Split([]*simulation.Node{n}, []*simulation.Node{other})
		}
	}
}
