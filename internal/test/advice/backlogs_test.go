package advice

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func listBacklogRows() []row {
	reserve := map[string]string{"message_store.reserved_space": "1MB"}
	return []row{
		{kind: finding.LimitsFixed, settings: map[string]string{"max_offline_messages": "1000"}, run: func(s *site) {
			const query = `mqadmin doctor --jq '.notes[]? | select(.kind == "limits_fixed") | .command'`
			device := s.leaveSubscriber()
			command := strings.Trim(s.try(query).stdout, "\"\n")
			if !strings.Contains(command, "max_offline_messages=auto") {
				s.fail("the note suggests %q", command)
			}
			s.run(command)
			s.hasFollowed = true
			s.publishReadings(0, 1010)
			s.expectReadings(device, 0, 1010)
			if left := s.try(query).stdout; strings.Contains(left, "auto") {
				s.fail("the note still suggests %q", left)
			}
		}},
		{kind: finding.BacklogLarge, way: "group", settings: reserve, prepare: measureDisks, run: func(s *site) {
			s.run("mqadmin group add name=old topic=old")
			publisher := s.useUpRoom(s.n1, "old")
			a := s.find()
			a.expectWords(`group "$share/old/old"`)
			a.look("old")
			a.do("mqadmin group purge", func() { s.run("mqadmin group purge name=old --yes") })
			s.awaitAccepted(publisher.Publish("old", "after the purge", 2, false))
			s.run("mqadmin group purge name=old --yes")
		}},
		{kind: finding.BacklogLarge, way: "session", settings: reserve, prepare: measureDisks, run: func(s *site) {
			s.leaveSubscriber()
			publisher := s.useUpRoom(s.n2, "readings")
			a := s.find()
			a.expectWords(`client "device"`)
			a.look("device")
			a.do("mqadmin queue purge", func() { s.run("mqadmin queue purge client-id=device --yes") })
			s.awaitAccepted(publisher.Publish("readings", "after the purge", 2, false))
		}},
	}
}

// useUpRoom leaves only the reserve on n2, which holds the second copy of the backlog, and publishes until that is refused.
func (s *site) useUpRoom(through *simulation.Node, topic string) *simulation.Client {
	s.n2.SetDiskUsage(64*megabyte+megabyte/2, 200*megabyte)
	time.Sleep(10 * time.Second)
	publisher := s.connect(s.newClient("sensor"), through)
	for i := range 20 {
		m := publisher.Publish(topic, fmt.Sprint(i, strings.Repeat("x", 30_000)), 2, false)
		if <-m.Done(); !m.Kept {
			s.publishJobs(s.n1, 3)
			s.publishJobs(s.n2, 3)
			return publisher
		}
		time.Sleep(100 * time.Millisecond)
	}
	s.fail("the backlog keeps growing")
	return nil
}

func TestQuotaOfStoredBytes(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts a cluster")
	}
	inSite(t, row{nodes: 1, settings: map[string]string{"user_quota.max_stored_bytes": "2KB"}}, func(s *site) {
		other, meter := s.leaveSubscriber(), s.connect(s.newMeter(1), s.n1)
		s.check(meter.Subscribe("readings", 1))
		s.leave(meter)
		s.publishReadings(0, 20)
		time.Sleep(3 * time.Second)
		s.publishReadings(20, 30)
		if lost := s.cluster.Losses()[simulation.Lost{Reason: "queue_full"}]; lost != 10 {
			s.fail("%d messages are counted as lost, want 10", lost)
		}
		s.expectReadings(meter, 0, 20)
		s.expectReadings(other, 0, 30)
	})
}
