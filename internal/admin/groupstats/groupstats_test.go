package groupstats

import (
	"iter"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

func keyNamed(name string) groupinfo.Key { return groupinfo.Key{Name: name, Filter: "jobs"} }

// startMonitor follows a node on which the group z is declared. report gets the seconds since the start.
func startMonitor(t *testing.T, registry *metrics.Registry, report func(seconds int64) []groupinfo.Report) *Monitor {
	start, declared := time.Now(), groupinfo.NewDeclaration(keyNamed("z"))
	m := NewMonitor(Config{
		Node: "n", Metrics: registry, MaxMonitored: func() int { return 2 },
		DescribeHold: func() (string, time.Time) { return "n2", start.Add(5 * time.Minute) },
		Reports: func(scope groupinfo.Scope) []groupinfo.Report {
			return slices.DeleteFunc(slices.Clone(report(int64(time.Since(start).Seconds()))), func(r groupinfo.Report) bool { return !scope.Has(r.Key) })
		},
		FindDeclaration: func(k groupinfo.Key) *groupinfo.Declaration {
			return map[groupinfo.Key]*groupinfo.Declaration{declared.Key: &declared}[k]
		},
		Declarations: func(groupinfo.Key) iter.Seq[*groupinfo.Declaration] {
			return slices.Values([]*groupinfo.Declaration{&declared})
		},
	})
	go m.Run(t.Context())
	return m
}

func TestVerdictOfTwoNodes(t *testing.T) {
	for _, c := range []struct {
		in, out, backlog, limit int64
		isHung                  bool
		state, verdict          string
	}{
		{
			in: 180, out: 60, isHung: true, state: "stalled", verdict: `!The member "worker-3" holds 8 jobs and has acknowledged nothing for 71 s.` +
				"!The backlog grows by 120 jobs a second. To keep up, the group needs about 2 more workers of this speed.",
		},
		{
			in: 20, out: 10, limit: 1000, state: "full in 29 s",
			verdict: "!The backlog grows by 10 jobs a second, and reaches its limit in 29 s. To keep up, the group needs about 1 more worker of this speed.",
		},
		{in: 10, out: 20, backlog: 1000, state: "empty in 29 s", verdict: "The backlog shrinks by 10 jobs a second, and will be empty in 29 s."},
		{in: 101, out: 100, state: "steady", verdict: "The backlog is steady at 71 jobs, and the oldest has waited for 71 s."},
		{
			in: 10, out: 10, backlog: 99, limit: 100, state: "full", verdict: "!The group is at its limit on n, so publishers are slowed down or refused." +
				"The backlog is steady at 99 jobs, and the oldest has waited for 71 s.",
		},
		{in: 5, out: 5, state: "steady", verdict: "No job is waiting, and the workers complete 5.0 jobs a second."},
		{state: "idle", verdict: "The group is idle."},
	} {
		synctest.Test(t, func(t *testing.T) {
			const stored = 1_000_000 // from before a restart
			start, k := time.Now(), keyNamed("z")
			producer := startMonitor(t, nil, func(s int64) []groupinfo.Report {
				return []groupinfo.Report{{
					Key: k, Own: groupinfo.Counters{Accepted: uint64(stored + c.in*s)}, Waiting: c.backlog + (c.in-c.out)*s, Oldest: start, MaxMessages: c.limit,
					Counters: groupinfo.Counters{Accepted: uint64(s / 70 * stored)}, // a takeover must not change the rates
				}}
			})
			consumer := startMonitor(t, nil, func(s int64) []groupinfo.Report {
				// The first member was idle until now, which must not count as silence.
				members := []groupinfo.MemberReport{
					{ClientID: "a", Online: true, QoS: 1, Completed: uint64(c.out * s), InFlight: 1, LastAck: start, OldestDispatch: time.Now()},
				}
				if c.isHung {
					members = append(members, groupinfo.MemberReport{ClientID: "worker-3", Online: true, QoS: 1, InFlight: 8, OldestDispatch: start})
				}
				return []groupinfo.Report{{Key: k, Own: groupinfo.Counters{Completed: uint64(stored + c.out*s)}, Members: members}}
			})
			time.Sleep(71 * time.Second)
			sum := SumDetails([]*pb.InspectGroupResponse{producer.Inspect(k, true), consumer.Inspect(k, true)}, nil)
			if got := joinVerdict(sum.Group); got != c.verdict || Summarize(sum.Group) != c.state {
				t.Errorf("state %q, want %q; verdict:\n%s\nwant:\n%s", Summarize(sum.Group), c.state, got, c.verdict)
			}
			in, out, h := float64(c.in), float64(c.out), sum.History
			if sum.Group.InRate != in || sum.Group.OutRate != out || sum.Members[len(sum.Members)-1].OutRate != out ||
				len(h) != 8 || h[0].InRate != in || h[0].OutRate != out || h[7].InRate != 0 {
				t.Errorf("want the rates %v and %v: %v", in, out, sum)
			}
		})
	}
}

// joinVerdict marks problems with "!".
func joinVerdict(g *pb.Group) (text string) {
	for _, f := range g.Verdict {
		if f.IsProblem {
			text += "!"
		}
		if text += f.Text; f.Kind == "growing" {
			text += " " + f.Help
		}
	}
	return text
}

func TestSeriesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := metrics.New()
		startMonitor(t, registry, func(s int64) (reports []groupinfo.Report) {
			for _, name := range []string{"a", "b", "c", "z"} {
				if s < 4 || name == "z" {
					reports = append(reports, groupinfo.Report{Key: keyNamed(name), Own: groupinfo.Counters{Accepted: 5}})
				}
			}
			return reports
		})
		for _, want := range []map[string]int64{{"z": 5, "a": 5, "": 10, "unmonitored": 2}, {"z": 5, "": 10, "unmonitored": 0}} {
			time.Sleep(2500 * time.Millisecond)
			got := map[string]int64{}
			for _, s := range registry.Samples() {
				switch s.Name {
				case "group_jobs_accepted":
					got[s.Labels[0].Value] = s.Value
				case "groups_unmonitored":
					got["unmonitored"] = s.Value
				}
			}
			if !maps.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
	})
}

func TestBacklogIsNotSteadyDuringAPurge(t *testing.T) {
	for _, g := range []*pb.Group{
		{Waiting: 900, GrowthRate: -50, Dropped: 100}, {Waiting: 900, GrowthRate: -50, Moved: 100, OnlineMembers: 1, InRate: 5, OutRate: 5},
	} {
		if got := judgeTrend(g, false).GetText(); got != "The backlog shrinks by 50 jobs a second, but not because workers complete them." {
			t.Error(got)
		}
	}
}
