package advice

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
)

func listWeaknessRows() []row {
	return []row{
		withWitness(row{kind: finding.VoterLagging, run: func(s *site) {
			s.n3.SlowDownMetadata(2 * time.Second)
			device := s.connect(s.newClient("device"), s.n1)
			for i := range 1200 {
				s.awaitAccepted(device.Publish("state", fmt.Sprint(i), 1, true))
			}
			a := s.findWeakness()
			s.expectMetricLater("cluster_voter_lag_seconds", "")
			s.expectStopRefused("s behind the leader")
			a.do("faster network or disk", func() { s.n3.SlowDownMetadata(0) })
		}}),
		withWitness(row{kind: finding.VoterDistant, run: func(s *site) {
			s.expectJobsDone()
			s.moveWitness(600 * time.Millisecond)
			s.run("mqadmin doctor")
			s.run("mqadmin node safe-to-stop --wait") // a change of the metadata may be on its way to the witness
			s.moveWitness(1400 * time.Millisecond)
			s.expectAnswer("mqadmin doctor", "3 of 3 nodes are running")
			s.expectStopRefused("too slow for metadata.leader_timeout")
			s.findWeakness().do("move it closer", func() { s.moveWitness(0) })
		}}),
		withWitness(row{kind: finding.WitnessMemorySmall, way: "raise the budget", settings: largeBudget(), run: func(s *site) {
			s.resizeWitness("128MB")
			a := s.findWeakness()
			a.expectWords("needs 640 MiB")
			a.do("Raise its memory_budget", func() { s.resizeWitness("640MB") })
		}}),
		withWitness(row{kind: finding.WitnessMemorySmall, way: "lower the limits", settings: largeBudget(), run: func(s *site) {
			s.resizeWitness("128MB")
			s.expectAnswerLater("mqadmin node safe-to-stop", "warning: "+s.n3.FullName()+" has a memory_budget of 128 MiB")
			s.find().runCommand()
		}}),
		{
			kind: finding.VotersEven, nodes: 4,
			prepare: func(s *site) { s.n3.IsWitness, s.cluster.Nodes[3].IsWitness = true, true },
			run: func(s *site) {
				a := s.findWeakness()
				s.expectAnswer(a.command+" --dry-run", "still has a witness")
				a.runCommand()
			},
		},
		{
			kind: finding.ZoneIndispensable, nodes: 3,
			prepare: func(s *site) {
				s.n1.Settings["cluster.zone"], s.n2.Settings["cluster.zone"], s.n3.Settings["cluster.zone"] = "east", "west", "west"
			},
			run: func(s *site) {
				a := s.findWeakness()
				s.expectAnswerLater("mqadmin node safe-to-stop", `warning: The cluster cannot lose the zone "west"`)
				a.do("in other zones", func() {
					s.n3.Settings["cluster.zone"] = "north"
					s.restart(s.n3)
				})
			},
		},
		withWitness(row{kind: finding.ConnectionsRefused, way: "in an outage", run: func(s *site) {
			s.isolate(s.n1)
			time.Sleep(15 * time.Second)
			for range 5 {
				if _, err := s.newClient("device").Connect(s.n1); err == nil {
					s.fail("a client has connected without a majority")
				}
			}
			s.cluster.Heal()
			s.find().wait("no action is needed")
			s.isRemarkLeft, s.remaining = true, []finding.Kind{s.kind} // for ten minutes
		}}),
	}
}

func TestDistantWitnessCountsAsRunning(t *testing.T) {
	settings := map[string]string{"metadata.leader_timeout": "5000", "link_ack_timeout": "5000", "outgoing_cluster_handshake_ack_timeout": "15000"}
	inSite(t, withWitness(row{settings: settings}), func(s *site) {
		s.expectJobsDone()
		for _, roundTrip := range []time.Duration{700 * time.Millisecond, 1400 * time.Millisecond, 2 * time.Second} {
			s.moveWitness(roundTrip)
			for _, n := range s.cluster.Nodes {
				s.workOn(n)
				s.run("mqadmin cluster show --check")
				s.run("mqadmin doctor")
				s.run("mqadmin node safe-to-stop --wait --timeout 30s")
			}
		}
		s.n2.Stop()
		s.publishJobs(s.n1, 3)
		s.expectJobsDone()
	})
}

func largeBudget() map[string]string { return map[string]string{"memory_budget": "1GB"} }

func (s *site) resizeWitness(budget string) {
	s.n3.Settings["memory_budget"] = budget
	s.restart(s.n3)
}

func (s *site) moveWitness(roundTrip time.Duration) {
	s.cluster.Net.MoveAway(s.n3.Name, roundTrip)
	time.Sleep(10 * time.Second)
}

// findWeakness is find for a kind that the metric of the alert must report too.
func (s *site) findWeakness() advice {
	s.t.Helper()
	s.expectMetricLater("cluster_weakness", string(s.kind))
	return s.find()
}

// expectMetricLater waits until a gauge of n1 is above 0. It selects the series by the value of its label, if it has one.
func (s *site) expectMetricLater(name, label string) {
	s.t.Helper()
	conn, err := s.n1.DialAdmin(s.t.Context())
	s.check(err)
	req := &pb.ShowMetricsRequest{Names: []string{name}}
	if label != "" {
		req.Labels = []*pb.Label{{Name: "reason", Value: label}}
	}
	s.await(name+" is above 0", func() error {
		resp, err := pb.NewMetricsServiceClient(conn).ShowMetrics(s.t.Context(), req)
		s.check(err)
		if series := resp.GetMetrics(); len(series) != 1 || series[0].GetValue() == 0 {
			return fmt.Errorf("the series are %v", series)
		}
		return nil
	})
}

func (s *site) expectStopRefused(reason string) {
	s.t.Helper()
	if r := s.try("mqadmin node safe-to-stop"); r.code != 8 || !strings.Contains(r.stdout+r.stderr, reason) {
		s.fail("safe-to-stop does not refuse with %q: %+v", reason, r)
	}
}
