package advice

import (
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

const newCookie = "a-new-cookie-of-some-length"

// useRealCookies replaces the one secret that all simulated nodes share.
func useRealCookies(s *site) {
	for _, n := range s.cluster.Nodes {
		n.AdjustSystem = func(sys *broker.System) { sys.Secret = peer.NewSecret }
	}
}

func (s *site) loseDisk(n *simulation.Node) {
	n.Kill()
	time.Sleep(10 * time.Second)
	n.Wipe()
	s.start(n)
}

// expectAnswer runs a command as a script would. A command that needs a confirmation then only prints its plan.
func (s *site) expectAnswer(line, want string) {
	s.t.Helper()
	if r := s.try(line); !strings.Contains(r.stdout+r.stderr, want) {
		s.fail("%s does not print %q: %+v", line, want, r)
	}
}

// listLinkRows covers the members that are running, and whose link is down.
func listLinkRows() []row {
	return []row{
		{kind: finding.CookieMismatch, prepare: useRealCookies, run: func(s *site) {
			s.n2.Settings[config.CookieKey] = newCookie
			s.restart(s.n2)
			s.publishJobs(s.n1, 3)
			s.publishJobs(s.n2, 3)
			a := s.find()
			a.do("Put the same distributed_cookie into the files of all nodes", func() { s.n1.Settings[config.CookieKey] = newCookie })
			a.runCommand()
		}},
		{kind: finding.ConfigNotApplied, way: "cookie", nodes: 3, prepare: useRealCookies, run: func(s *site) {
			s.n2.Settings[config.CookieKey] = newCookie
			a := s.find()
			a.do("Put the same cookie into the files of all nodes", func() {
				s.n1.Settings[config.CookieKey], s.n3.Settings[config.CookieKey] = newCookie, newCookie
			})
			a.runCommand()
		}},
		{kind: finding.NewDisk, run: func(s *site) {
			offline := s.connect(s.newClient("offline"), s.n2)
			s.check(offline.Subscribe("jobs/#", 1))
			offline.Disconnect()
			s.publishJobs(s.n2, 3)
			s.loseDisk(s.n2)
			a := s.find()
			if _, err := s.newClient("early").Connect(s.n2); err == nil {
				s.fail("the empty node has accepted a client")
			}
			s.expectAnswer(a.command, "recover 1 durable session, 3 queued messages, 8 jobs and 0 dead letters")
			a.runCommand()
			s.expectAnswer(a.command, "Nothing changed")
		}},
		{kind: finding.NewDisk, way: "after the jobs are done", run: func(s *site) {
			s.loseDisk(s.n2)
			s.expectJobsDone()
			a := s.find()
			s.expectAnswer(a.command, " 0 jobs")
			a.runCommand()
		}},
		{kind: finding.NewDisk, way: "seeds", run: (*site).replaceSeekingNode},
		{kind: finding.NewDisk, way: "another node is down", nodes: 3, run: func(s *site) {
			s.n2.Kill()
			s.loseDisk(s.n3)
			a := s.find()
			s.expectAnswer(a.command, "first start "+s.n2.FullName())
			s.start(s.n2)
			s.await("n2 is linked", func() error {
				if !s.n1.Parts().Meta.Status().Quorum {
					return errors.New("no quorum")
				}
				return nil
			})
			a.runCommand()
		}},
		{kind: finding.NotReadyNewDisk, run: func(s *site) {
			s.loseDisk(s.n2)
			s.workOn(s.n2)
			a := s.find()
			if err := s.n2.Join(s.n1); err == nil || !strings.Contains(err.Error(), a.command) {
				s.fail("the join does not name the command: %v", err)
			}
			a.runCommand()
		}},
		{kind: finding.VersionTooOld, run: func(s *site) {
			s.n2.AdjustSystem = func(sys *broker.System) { sys.MaxProtocol = 1 }
			s.restart(s.n2)
			s.find().do("stop them all and upgrade them together", func() {
				s.n2.AdjustSystem = nil
				s.restart(s.n2)
			})
		}},
		{kind: finding.LinkCertificate, run: func(s *site) {
			ca := certtest.NewCA()
			cert, key := ca.Issue("n2").Files(s.t)
			maps.Copy(s.n2.Settings, map[string]string{
				"listener.vmqs.secure": "127.0.0.1:45000", "listener.vmqs.cafile": ca.File(s.t), "listener.vmqs.certfile": cert, "listener.vmqs.keyfile": key,
			})
			s.restart(s.n2)
			s.find().do("valid certificates of one CA, or none", func() {
				clear(s.n2.Settings)
				s.restart(s.n2)
			})
		}},
	}
}

// replaceSeekingNode replaces a node that keeps asking to join. Such a request waits for a leader, which the recovery provides.
func (s *site) replaceSeekingNode() {
	s.n2.PowerOff()
	s.n2.Wipe()
	s.n2.HasSeeds = true
	started := make(chan error, 1)
	go func() { started <- s.n2.Start() }()
	a := s.find()
	began := time.Now()
	a.runCommand()
	s.check(<-started)
	if took := time.Since(began); took > 20*time.Second {
		s.fail("the replacement took %v", took)
	}
}
