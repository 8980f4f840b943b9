package advice

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func listNetworkRows() []row {
	return []row{
		{kind: finding.NodeSilent, run: runFlappingNetwork},
		{kind: finding.ClockUnreadable, run: runFlappingNetwork},
		{kind: finding.SubscribeFailed, run: runFlappingNetwork},
		{kind: finding.PublishFailed, run: runFlappingNetwork},
		{kind: finding.MessageMissing, run: runFlappingNetwork},
		{kind: finding.BridgeDisconnected, run: func(s *site) {
			s.startEdge()
			s.n1.Stop()
			s.publishAtEdge()
			s.find().do("Check the remote broker", func() { s.start(s.n1) })
		}},
		{kind: finding.BridgeSetAside, run: func(s *site) {
			s.startEdge()
			s.n1.Stop()
			s.publishAtEdge()
			s.run("mqadmin set 'vmq_bridge.tcp.hq.topic.1=mistake out 2'")
			s.start(s.n1)
			a := s.find()
			a.expectWords("no rule of the bridge matches")
			a.do("Correct the rules", func() { s.run("mqadmin set 'vmq_bridge.tcp.hq.topic.1=jobs/a out 2'") })
			a.runCommand()
		}},
		{kind: finding.BridgeRemoved, way: "restore", run: func(s *site) {
			s.removeEdgeBridge()
			s.find().do("Restore the settings", func() {
				s.n2.Settings["plugins.vmq_bridge"] = "on"
				s.restart(s.n2)
			})
		}},
		{kind: finding.BridgeRemoved, way: "delete", run: func(s *site) {
			s.removeEdgeBridge()
			a := s.find()
			a.expectWords("has 3 messages")
			a.runCommand()
			s.jobs = nil
		}},
		{kind: finding.BridgeStalled, run: func(s *site) {
			s.startEdge()
			s.workOn(s.n1)
			s.run("mqadmin group set billing max-messages=1")
			s.workOn(s.n2)
			s.publishAtEdge()
			s.find().do("Check the remote broker", func() { s.startWorker(s.worker, s.n1, 2) })
		}},
	}
}

// runFlappingNetwork covers the findings about a node that stops answering while doctor runs. The network fails later in
// each run, until it hits the step that the finding is about.
func runFlappingNetwork(s *site) {
	const delay = 20 * time.Millisecond
	s.cluster.Net.SetDelay(delay)
	for attempt := range 200 { // the delays are random, so one pass may miss the step
		cut := time.AfterFunc(delay*time.Duration(1+attempt%20), func() { s.isolate(s.n2) })
		a, err := s.lookForFinding()
		cut.Stop()
		if err == nil {
			a.doAtOnce("network between", s.cluster.Heal)
			return
		}
		s.cluster.Heal()
		s.expectQuiet(finding.GroupNoMembers)
	}
	s.fail("doctor has never reported the finding")
}

// startEdge turns n2 into a separate broker whose bridge forwards jobs to n1. The operator then works on n2.
func (s *site) startEdge() {
	s.check(s.n1.Leave(s.n2.FullName()))
	s.n2.Stop()
	s.n2.Wipe()
	acl := filepath.Join(s.t.TempDir(), "acl")
	s.check(os.WriteFile(acl, []byte("topic #\n"), 0o600))
	const bridge = "vmq_bridge.tcp.hq"
	s.n2.Settings = map[string]string{
		"listener.tcp.outside": "0.0.0.0:2000", // in the simulated network; with only loopback listeners, no plugins run
		"plugins.vmq_passwd":   "off", "vmq_acl.acl_file": acl, "plugins.vmq_bridge": "on",
		bridge: "127.0.0.1:18831", bridge + ".topic.1": "jobs/a out 2", bridge + ".mqtt_version": "5",
	}
	s.start(s.n2)
	s.workOn(s.n2)
	time.Sleep(5 * time.Second) // the bridge subscribes
}

// removeEdgeBridge starts the edge without its bridge, for which some jobs then wait.
func (s *site) removeEdgeBridge() {
	s.startEdge()
	s.n2.Settings["plugins.vmq_bridge"] = "off"
	s.restart(s.n2)
	s.publishAtEdge()
}

func (s *site) publishAtEdge() {
	for i := range 3 {
		payload := fmt.Sprint("edge-", i)
		s.run("mqadmin pub topic=jobs/a --qos 2 message=" + payload)
		s.jobs = append(s.jobs, &simulation.Sending{Payload: payload, Kept: true})
	}
}
