package advice

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
)

func listNoteRows() []row {
	return []row{{kind: finding.EarlierLosses, nodes: 1, settings: map[string]string{"max_offline_messages": "20"}, run: func(s *site) {
		device := s.leaveSubscriber()
		s.publishReadings(0, 23)
		s.expectReadings(device, 0, 20)
		s.expectJobsDone()
		s.restart(s.n1)
		s.expectQuiet()
		const command = "mqadmin losses show by=client since=30d"
		if out := s.run("mqadmin doctor"); !strings.Contains(out, "queue_full 3") || !strings.Contains(out, command) {
			s.fail("doctor prints %s", out)
		}
		s.expectOutput(command, "device")
		s.isRemarkLeft = true
	}}}
}

func TestDoctorPassesButMentionsTheUndoneWorkOfAllGroups(t *testing.T) {
	if testing.Short() {
		t.Skip("it lets a quarter of an hour pass")
	}
	inSite(t, row{nodes: 1}, func(s *site) {
		const groups = 12
		s.expectJobsDone()
		careless := s.connect(s.newClient("careless"), s.n1)
		for i := range groups {
			s.run(fmt.Sprintf("mqadmin group add name=g%d topic=readings", i))
			s.check(careless.Subscribe(fmt.Sprintf("$share/g%d/readings", i), 0))
		}
		s.publishReadings(0, 1)
		s.leave(careless)
		s.run("mqadmin session disconnect careless --cleanup --yes")
		time.Sleep(16 * time.Minute)
		out := s.run("mqadmin doctor")
		if strings.Count(out, "has 1 dead letter") != groups || strings.Count(out, "1 unconfirmed job may not have been done") != groups {
			s.fail("doctor prints %s", out)
		}
	})
}

func TestQoS0InAnUndeclaredGroupIsOnlyANote(t *testing.T) {
	inSite(t, row{nodes: 1}, func(s *site) {
		s.expectJobsDone()
		s.check(s.connect(s.newClient("dashboard"), s.n1).Subscribe("$share/g/readings", 0))
		time.Sleep(5 * time.Second) // the monitor needs a sample from before
		s.publishReadings(0, 3)
		time.Sleep(5 * time.Second)
		if out := s.run("mqadmin doctor"); !strings.Contains(out, "3 unconfirmed jobs") {
			s.fail("doctor prints %s", out)
		}
	})
}
