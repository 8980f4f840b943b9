package advice

import (
	"maps"

	"github.com/mqadmin/mqadmin/internal/admin/admintest"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
)

const newCookie = "a-new-cookie-of-some-length"

// useRealCookies replaces the one secret that all simulated nodes share.
func useRealCookies(s *site) {
	for _, n := range s.cluster.Nodes {
		n.AdjustSystem = func(sys *broker.System) { sys.Secret = peer.NewSecret }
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
		{kind: finding.LinkCertificate, run: func(s *site) {
			ca := admintest.New(s.t)
			cert, key := ca.Issue("n2", "")
			maps.Copy(s.n2.Settings, map[string]string{
				"listener.vmqs.secure": "127.0.0.1:45000", "listener.vmqs.cafile": ca.File, "listener.vmqs.certfile": cert, "listener.vmqs.keyfile": key,
			})
			s.restart(s.n2)
			s.find().do("valid certificates of one CA, or none", func() {
				clear(s.n2.Settings)
				s.restart(s.n2)
			})
		}},
	}
}
