package advice

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func listConsumerRows() []row {
	return []row{
		{kind: finding.RetainedFull, nodes: 1, settings: map[string]string{"max_retained_memory": "4KB"}, run: func(s *site) {
			logger := s.connect(s.newClient("logger"), s.n1)
			s.awaitAccepted(logger.Publish("site/door", "open", 1, true))
			for i := range 20 {
				<-logger.Publish(fmt.Sprint("site/log/", i), fmt.Sprint(i), 1, true).Done() // the last ones are refused
			}
			a := s.find()
			a.expectWords(`"site/log/#"`)
			a.look("site/log/1")
			a.do("mqadmin retain delete", func() { s.run("mqadmin retain delete --topic=site/log/# --yes") })
		}},
		{kind: finding.SessionsFull, nodes: 1, settings: map[string]string{"max_session_memory": "32KB"}, run: func(s *site) {
			for _, cl := range s.connectUntilRefused() {
				s.leave(cl)
			}
			s.findAnn("max_session_memory").do("mqadmin session delete", func() { s.run("mqadmin session delete user=ann --yes") })
		}},
		{kind: finding.ListenerFull, nodes: 1, settings: map[string]string{"listener.max_connections": "10"}, run: func(s *site) {
			s.connectUntilRefused()
			s.findAnn("listener.tcp.default.max_connections").do("set a quota of connections and disconnect", func() {
				s.run("mqadmin set user_quota.max_connections=2 --all")
				s.run("mqadmin session disconnect user=ann --yes")
			})
		}},
		{kind: finding.QuotaExceeded, nodes: 1, run: func(s *site) {
			s.run("mqadmin user add name=ann --password-stdin")
			s.run("mqadmin set user_quota.max_connections=1 --all")
			s.run("mqadmin user set name=ann max-connections=unlimited max-sessions=2")
			s.connectUntilRefused()
			s.findAnn("max-sessions=2").do("mqadmin user set", func() { s.run("mqadmin user set name=ann max-sessions=default") })
			s.connect(s.newMeter(99), s.n1)
		}},
	}
}

func (s *site) newMeter(i int) *simulation.Client {
	cl := s.newClient(fmt.Sprint("meter", i))
	cl.User, cl.Password = "ann", "yes" // the input of every command
	return cl
}

func (s *site) connectUntilRefused() (connected []*simulation.Client) {
	for i := range 50 {
		cl := s.newMeter(i)
		if _, err := cl.Connect(s.n1); err != nil {
			return connected
		}
		connected = append(connected, cl)
	}
	s.fail("no client was refused")
	return nil
}

// findAnn waits for a finding that names the limit, and the user of the meters.
func (s *site) findAnn(limit string) advice {
	a := s.find()
	a.expectWords(limit)
	a.expectWords(`"ann"`)
	a.look("meter1")
	return a
}
