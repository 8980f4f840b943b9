package advice

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func listReadinessRows() []row {
	staleUsers := map[string]string{"vmq_users.allow_stale": "off"}
	shortJournal := map[string]string{"metadata.max_overlay_commands": "10"}
	noDiskTimeout := map[string]string{"disk.timeout": "0"}
	return []row{
		{kind: finding.NotReadySeeking, nodes: 3, run: func(s *site) {
			s.check(s.n1.Leave(s.n3.FullName()))
			s.n3.Stop()
			s.n3.Wipe()
			s.n3.HasSeeds = true
			s.isolate(s.n3)
			awaitStart := s.startInBackground(s.n3)
			s.workOn(s.n3)
			s.find().do("the other nodes are running and reachable", s.cluster.Heal)
			awaitStart()
		}},
		{kind: finding.NotReadyStarting, run: func(s *site) {
			s.n2.Stop()
			s.isolate(s.n2) // the node waits a few seconds for a majority
			awaitStart := s.startInBackground(s.n2)
			s.workOn(s.n2)
			time.Sleep(500 * time.Millisecond) // the state lasts from one whole second to the next, at which find would poll
			s.find().wait("Wait until it has opened its MQTT listeners")
			awaitStart()
			s.expectGone()
			s.cluster.Heal()
		}},
		{kind: finding.NotReadyUpgrading, way: "start", prepare: imitateOldRelease, run: func(s *site) {
			awaitStart := s.upgradeFirstNodeAlone()
			s.find().do("Upgrade and start "+s.n2.FullName(), func() { s.start(s.n2) })
			awaitStart()
		}},
		{kind: finding.NotReadyListenerStopped, run: func(s *site) {
			const listener = " address=127.0.0.1 port=18832"
			s.run("mqadmin listener stop --node " + s.n2.FullName() + listener)
			a := s.find()
			a.look("suspended")
			s.workOn(s.n2)
			a.do("Restart or delete it", func() { s.run("mqadmin listener restart" + listener) })
			s.publishJobs(s.n2, 3)
		}},
		{kind: finding.NotReadyUsersStale, way: "start", settings: staleUsers, run: func(s *site) {
			s.restartAloneWithRule()
			s.find().do("Start the nodes that are down", func() { s.start(s.n2) })
		}},
		{kind: finding.NotReadyUsersStale, way: "allow", settings: staleUsers, run: func(s *site) {
			s.restartAloneWithRule()
			s.find().do("turn vmq_users.allow_stale on", func() { s.run("mqadmin set vmq_users.allow_stale=on") })
			s.expectGone()
			s.start(s.n2)
			s.run("mqadmin config reset")
		}},
		{kind: finding.NotReadyNoQuorum, nodes: 3, run: func(s *site) {
			s.isolate(s.n1)
			s.find().do("check the network between the nodes", s.cluster.Heal)
		}},
		{kind: finding.NotReadyMetadataBehind, nodes: 3, settings: noDiskTimeout, run: func(s *site) {
			time.AfterFunc(20*time.Second, s.blockMetadata(s.n3))
			s.find().wait("Wait until the node has caught up")
		}},
		{kind: finding.NotReadyStalled, nodes: 3, settings: noDiskTimeout, run: func(s *site) {
			release := s.blockMetadata(s.n3)
			s.find().do("Restart the broker on that node", func() {
				s.n3.Kill()
				release()
				s.start(s.n3)
			})
		}},
		{kind: finding.NotReadyJournalFull, way: "start", settings: shortJournal, run: func(s *site) {
			s.fillJournal()
			s.find().do("Start the nodes that are down", func() { s.start(s.n2) })
		}},
		{kind: finding.NotReadyJournalFull, way: "raise", settings: shortJournal, run: func(s *site) {
			s.fillJournal()
			s.find().do("raise metadata.max_overlay_commands and restart this node", func() {
				s.n1.Settings["metadata.max_overlay_commands"] = "1000"
				s.restart(s.n1)
			})
			s.publishJobs(s.n1, 3)
			s.expectGone()
			s.n2.Settings["metadata.max_overlay_commands"] = "1000"
			s.start(s.n2)
		}},
		{kind: finding.NotReadyRestoring, run: func(s *site) {
			// This is what remains of a restore that was interrupted at once.
			s.await("the publishers' sessions have ended", func() error { return s.n1.Parts().Meta.BeginRestore(s.t.Context(), 1) })
			s.find().do("cancel it", func() { s.run("mqadmin restore --cancel") })
		}},
		{kind: finding.NotReadyPartnerMissing, way: "start", run: func(s *site) {
			s.startAloneAfterPowerCut()
			s.find().do("Start "+s.n2.FullName(), func() { s.start(s.n2) })
		}},
		{kind: finding.NotReadyPartnerMissing, way: "release", run: func(s *site) {
			s.startAloneAfterPowerCut()
			s.find().do(`"mqadmin node release-held"`, func() { s.run("mqadmin node release-held") })
			s.publishJobs(s.n1, 3)
			s.expectJobsDoneSoon()
			s.start(s.n2)
		}},
		{kind: finding.NotReadyCopyMissing, settings: map[string]string{"message_store.without_copy": "refuse"}, run: func(s *site) {
			s.n2.Kill()
			s.find().do("Check the node that holds the copy", func() { s.start(s.n2) })
			s.expectGone()
			s.publishJobs(s.n1, 3)
		}},
		{kind: finding.NotReadyDamaged, run: func(s *site) {
			s.restart(s.n1) // the jobs are now in a table
			s.awaitCopies()
			s.n1.Stop()
			s.n2.Stop()
			s.damageTables(s.n1)
			awaitStart := s.startInBackground(s.n1)
			s.find().do("Make sure that the node with the second copy is running", func() { s.start(s.n2) })
			awaitStart()
		}},
	}
}

// startInBackground starts a node that will not serve clients for a while. Until awaitStart has returned, ended brokers are not restarted.
func (s *site) startInBackground(n *simulation.Node) (awaitStart func()) {
	started := make(chan error, 1)
	s.onPause = func() {}
	go func() { started <- startAsProgram(n) }()
	return func() {
		s.t.Helper()
		s.check(<-started)
		s.onPause = s.restartEnded
	}
}

func (s *site) restartAloneWithRule() {
	s.run("mqadmin acl add --all-clients topic=jobs/# access=readwrite")
	s.n2.Kill()
	s.n1.Kill()
	s.start(s.n1)
	time.Sleep(10 * time.Second)
}

// blockMetadata keeps a node from applying changes, and gives it one to apply.
func (s *site) blockMetadata(n *simulation.Node) (release func()) {
	release = n.HangDisk("meta")
	s.t.Cleanup(release)
	s.check(s.newClient("device").Abort(n))
	go func() { _, _ = s.newClient("other device").Connect(n) }() // it times out
	return release
}

func (s *site) fillJournal() {
	s.n2.Kill()
	time.Sleep(10 * time.Second)
	device := s.connect(s.cluster.Client("device", packet.V5, false), s.n1)
	for i := range 15 {
		device.Publish(fmt.Sprint("state/", i), "on", 0, true)
		time.Sleep(time.Second)
	}
}

// damageTables damages the tables of a node's own message store.
func (s *site) damageTables(n *simulation.Node) {
	for _, path := range n.ListFiles() {
		isOwn := strings.HasPrefix(path, "messages/") && !strings.HasPrefix(path, "messages/replicas/")
		if isOwn && strings.HasSuffix(path, ".sst") {
			s.check(n.DamageFile(path, faultfs.Truncate, rand.New(rand.NewPCG(1, 1))))
		}
	}
}

// imitateOldRelease lets the nodes form a cluster with the level of release 0.7.
func imitateOldRelease(s *site) {
	for _, n := range s.cluster.Nodes {
		n.AdjustSystem = func(sys *broker.System) { sys.MaxLevel = state.LevelV07 }
	}
}

// upgradeFirstNodeAlone stops and upgrades all nodes, but starts only n1.
func (s *site) upgradeFirstNodeAlone() (awaitStart func()) {
	for _, n := range s.cluster.Nodes {
		n.Stop()
		n.AdjustSystem = nil
	}
	return s.startInBackground(s.n1)
}
