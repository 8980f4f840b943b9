package groupstats

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// attemptNode is a node with one member of the group z.
type attemptNode struct {
	*Monitor
	report groupinfo.Report
}

func newAttemptNode(d *groupinfo.Declaration, registry *metrics.Registry) *attemptNode {
	n := &attemptNode{report: groupinfo.Report{Key: d.Key, Attempts: &groupinfo.Attempts{}, Members: []groupinfo.MemberReport{{Online: true, QoS: 2}}}}
	n.Monitor = newDeclaredMonitor(d, registry, func() []groupinfo.Report { return []groupinfo.Report{n.report} })
	return n
}

func newDeclaredMonitor(d *groupinfo.Declaration, registry *metrics.Registry, report func() []groupinfo.Report) *Monitor {
	return NewMonitor(Config{
		Node: "n", Metrics: registry, MaxMonitored: func() int { return 2 },
		Reports:         func(groupinfo.Scope) []groupinfo.Report { return report() },
		FindDeclaration: func(groupinfo.Key) *groupinfo.Declaration { return d },
		Declarations: func(groupinfo.Key) iter.Seq[*groupinfo.Declaration] {
			return slices.Values([]*groupinfo.Declaration{d})
		},
	})
}

func (n *attemptNode) succeed() {
	time.Sleep(time.Second)
	n.report.Attempts.LastSuccess = time.Now()
}

// fail lets one attempt at each job fail.
func (n *attemptNode) fail(jobs ...uint64) {
	for _, job := range jobs {
		time.Sleep(time.Second)
		n.report.Attempts.CountFailure(groupinfo.Failure{At: time.Now(), ClientID: "w", Error: "no route to\npostgres://ann:secret@db"})
		n.report.Attempts.AddEvidence(message.JobID{Digest: job}, time.Now())
	}
}

func findKind(g *pb.Group, kind string) *pb.GroupFinding {
	for _, f := range g.Verdict {
		if f.Kind == kind {
			return f
		}
	}
	return nil
}

func TestEveryAttemptFails(t *testing.T) {
	repeatFailure := func(n *attemptNode) {
		for range 4 {
			n.fail(1)
			time.Sleep(15 * time.Second)
		}
	}
	for name, c := range map[string]struct {
		events     func(a, b *attemptNode)
		isReported bool
	}{
		"three jobs":                     {func(a, _ *attemptNode) { a.fail(1, 2, 3) }, true},
		"two jobs":                       {func(a, _ *attemptNode) { a.fail(1, 2, 1, 2) }, false},
		"after a success":                {func(a, b *attemptNode) { a.succeed(); b.succeed(); a.fail(1, 2, 3) }, true},
		"a success in between":           {func(a, _ *attemptNode) { a.fail(1, 2); a.succeed(); a.fail(3) }, false},
		"a success on the other node":    {func(a, b *attemptNode) { a.fail(1, 2, 3); b.succeed() }, false},
		"more failures after that":       {func(a, b *attemptNode) { a.fail(1, 2, 3); b.succeed(); a.fail(4, 5, 6) }, true},
		"bad jobs in a quiet hour":       {func(a, b *attemptNode) { a.fail(1, 2, 3); b.succeed(); a.fail(1, 2, 3) }, false},
		"long ago":                       {func(a, _ *attemptNode) { a.fail(1, 2, 3); time.Sleep(time.Hour) }, false},
		"long ago, with retries to come": {func(a, _ *attemptNode) { a.fail(1, 2, 3); a.report.Retrying = 3; time.Sleep(time.Hour) }, true},
		"one job":                        {func(a, _ *attemptNode) { repeatFailure(a) }, false},
		"one job that blocks others": {func(a, b *attemptNode) {
			b.report.Waiting, b.report.Oldest = 3, time.Now()
			repeatFailure(a)
		}, true},
		"one job before others arrive": {func(a, b *attemptNode) {
			repeatFailure(a)
			b.report.Waiting, b.report.Oldest = 3, time.Now()
		}, false},
		"one job that uses up its attempts at once": {func(a, b *attemptNode) {
			b.report.Waiting, b.report.Oldest = 3, time.Now()
			a.fail(1, 1, 1, 1, 1)
		}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := new(groupinfo.NewDeclaration(keyNamed("z")))
			a, b := newAttemptNode(d, nil), newAttemptNode(d, nil)
			c.events(a, b)
			time.Sleep(failingTime)
			for _, parts := range [][]*pb.Group{append(a.ListOne(d.Key), b.ListOne(d.Key)...), append(b.ListOne(d.Key), a.ListOne(d.Key)...)} {
				if g := Sum(parts, false)[0]; (findKind(g, KindJobsFailing) != nil) != c.isReported {
					t.Errorf("%s: %v", name, g)
				}
			}
		})
	}
}

func TestFindingAboutFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := new(groupinfo.NewDeclaration(keyNamed("z")))
		n := newAttemptNode(d, nil)
		judge := func(others ...*pb.Group) *pb.GroupFinding {
			return findKind(Sum(append(others, n.ListOne(d.Key)...), false)[0], KindJobsFailing)
		}
		n.fail(1, 2, 3)
		if f := judge(); f != nil {
			t.Errorf("before the first retries: %v", f)
		}
		time.Sleep(failingTime)
		want := `Every attempt has failed for 32 s. The last one failed 30 s ago, when the member "w" on n reported an error: "no route to postgres://`
		if f := judge(); !f.GetIsProblem() || !strings.HasPrefix(f.GetText(), want) || strings.Contains(f.GetText(), "secret") {
			t.Errorf("got %v", f)
		}
		if f := judge(&pb.Group{Name: "z", Topic: "jobs", OutRate: 1}); f != nil {
			t.Errorf("while a node of release 0.9 completes jobs: %v", f)
		}
		d.Paused = true
		if f := judge(); f != nil {
			t.Errorf("in a paused group: %v", f)
		}
	})
}

func TestShortLivedGroupsShareTheirSeries(t *testing.T) {
	registry, attempts := metrics.New(), &groupinfo.Attempts{}
	attempts.Run.Observe(2000)
	attempts.Failed[groupinfo.CauseTimeout] = 1
	var reports []groupinfo.Report
	m := newDeclaredMonitor(new(groupinfo.NewDeclaration(keyNamed("z"))), registry, func() []groupinfo.Report { return reports })
	m.takeSample()
	before := len(registry.Samples())
	for round := range 30 {
		reports = nil
		for i := range 101 { // one of them is monitored
			reports = append(reports, groupinfo.Report{Key: keyNamed(fmt.Sprint(round, "-", i)), Attempts: attempts})
		}
		m.takeSample()
		m.takeSample()
	}
	reports = nil
	m.takeSample()
	if after := len(registry.Samples()); after != before {
		t.Errorf("%d series have become %d", before, after)
	}
	sums := map[string]int64{}
	for _, s := range metrics.Aggregate(registry.Samples()) {
		for _, v := range s.Flat() {
			sums[v.Name] = v.Value
		}
	}
	for name, want := range map[string]int64{
		"group_attempts_failed": 3000, "group_job_run_microseconds_sum": 3000 * 2000,
		"group_job_run_microseconds_bucket_1000": 0, "group_job_run_microseconds_bucket_5000": 3000,
	} {
		if sums[name] != want {
			t.Errorf("%s is %d, want %d", name, sums[name], want)
		}
	}
}

func TestPauseWithGrowingBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := new(groupinfo.NewDeclaration(keyNamed("z")))
		n := newAttemptNode(d, nil)
		expectAfter := func(what string, accepted uint64, added int64, wait time.Duration, want string) {
			t.Helper()
			n.report.Own.Accepted += accepted
			n.report.Waiting += added
			n.takeSample()
			time.Sleep(wait)
			f := findKind(Sum(n.ListOne(d.Key), false)[0], "paused")
			if f.GetIsProblem() != (want != "") || !strings.Contains(f.GetText(), want) {
				t.Errorf("%s: %v", what, f)
			}
		}
		d.Paused = true
		expectAfter("jobs from the disk", 100, 100, time.Hour, "")
		expectAfter("a takeover", 0, 100, time.Hour, "")
		expectAfter("new jobs", 5, 5, 14*time.Minute, "")
		expectAfter("more jobs", 2, 2, time.Minute, "grown by 7 jobs in the last 15 min")
		expectAfter("a purge", 0, -207, time.Hour, "")
		expectAfter("jobs after the purge", 1, 1, time.Hour, "grown by 1 job ")
		d.Paused = false
		n.takeSample()
		d.Paused = true
		expectAfter("a second pause", 0, 0, time.Hour, "")
	})
}

func TestUnconfirmedJobsMentionQoSOnlyForQoS0(t *testing.T) {
	for members := range int64(2) {
		help := judgeUnconfirmed(&pb.Group{Unconfirmed: 1, Qos0MemberCount: members}).GetHelp()
		if strings.Contains(help, "Subscribe") != (members > 0) {
			t.Errorf("with %d members at QoS 0: %s", members, help)
		}
	}
}
