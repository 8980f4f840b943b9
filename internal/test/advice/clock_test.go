package advice

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
)

func listClockRows() []row {
	return []row{
		{kind: finding.ClockSkew, prepare: func(s *site) { s.n2.StepClock(time.Hour) }, run: func(s *site) {
			s.find().do("Synchronize the clocks with NTP", func() { s.n2.StepClock(-time.Hour) })
			s.remaining = []finding.Kind{finding.ClockStepped}
		}},
		{kind: finding.ClockStepped, run: func(s *site) {
			s.n2.StepClock(-time.Hour)
			a := s.find()
			a.expectWords("was set back by 1h0m0s")
			a.do("synchronize the clock with NTP", func() { s.n2.StepClock(time.Hour) })
			a.do("ends 15 minutes after the last step", func() { time.Sleep(15 * time.Minute) })
		}},
	}
}
