package advice

import (
	"github.com/mqadmin/mqadmin/internal/admin/finding"
)

// listCheckRows covers the checks that only doctor makes. The Settings of a node are its configuration file.
func listCheckRows() []row {
	return []row{
		{kind: finding.ConfigDiffers, run: func(s *site) {
			s.run("mqadmin set max_inflight_messages=77")
			a := s.find()
			a.look("77")
			a.do("the same value on all nodes", func() { s.run("mqadmin set max_inflight_messages=77 --persist") })
		}},
		{kind: finding.ConfigNotApplied, way: "reload", run: func(s *site) {
			s.n1.Settings["max_inflight_messages"] = "77"
			s.run("mqadmin config reload")
			s.n2.Settings["max_inflight_messages"] = "77"
			s.find().runCommand()
		}},
		{kind: finding.ConfigNotApplied, way: "restart", run: func(s *site) {
			s.n2.Settings["admin.max_streams"] = "77"
			a := s.find()
			a.runCommand()
			a.do("Restart the broker on that node", func() { s.restart(s.n2) })
			s.remaining = []finding.Kind{finding.ConfigDiffers}
		}},
		{kind: finding.ConfigNotApplied, way: "only node", nodes: 1, run: func(s *site) {
			s.n1.Settings["admin.max_streams"] = "77"
			s.find().do("Restart the broker", func() { s.restart(s.n1) })
		}},
		{kind: finding.RuleDoubtful, run: func(s *site) {
			s.run("mqadmin acl add user=ann 'topic=plant/*' access=deny")
			a := s.find()
			a.expectWords("the wildcards are + for one level and #")
			a.look("plant/*")
			a.do("delete the stored rule and add the intended one", func() {
				s.run("mqadmin acl delete user=ann 'topic=plant/*' --yes")
				s.run("mqadmin acl add user=ann topic=plant/# access=deny")
			})
		}},
		{kind: finding.ConfigUnchecked, run: func(s *site) {
			s.n2.Settings["max_inflight_messages"] = "many"
			a := s.find()
			a.expectWords("max_inflight_messages")
			a.do("Correct the file", func() { clear(s.n2.Settings) })
		}},
	}
}
