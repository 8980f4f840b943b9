package sink

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func readReport(s *Set) groupinfo.SinkReport {
	synctest.Wait()
	return s.Report(groupinfo.Key{Name: "s", Filter: "t"})
}

func TestWriteThatMakesProgressHasNoDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(1, 1)
		g.addJobs(1, nil)
		var took time.Duration
		var cause error
		startNode(t, g, fakeTarget{answer: func(ctx context.Context, _ []Job) Outcome {
			began := time.Now()
			FindControl(ctx).Watch(func() int64 { return int64(min(time.Since(began), time.Hour)) })
			<-ctx.Done()
			took, cause = time.Since(began), context.Cause(ctx)
			return Outcome{Verdict: Stored}
		}})
		time.Sleep(2 * time.Hour)
		synctest.Wait()
		if idle := took - time.Hour; idle < 30*time.Second || idle > 33*time.Second || !errors.Is(cause, context.DeadlineExceeded) {
			t.Errorf("the write has ended %v after its last progress, with %v", idle, cause)
		}
	})
}

func TestWritesShrinkToALimitAndGrowAgain(t *testing.T) {
	for name, refuse := range map[string]refusal{
		"refusal": func(context.Context) Outcome { return Outcome{Err: errRefused, IsTooLarge: true} },
		"timeout": func(ctx context.Context) Outcome { <-ctx.Done(); return Outcome{Err: errRefused, IsUnsent: true} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(500, 1)
				var limit, largest, refusals atomic.Int64
				limit.Store(40)
				g.addJobs(10_000, make([]byte, 1000))
				s := startNode(t, g, fakeTarget{answer: func(ctx context.Context, jobs []Job) Outcome {
					if int64(len(jobs)) > limit.Load() {
						refusals.Add(1)
						return refuse(ctx)
					}
					largest.Store(max(largest.Load(), int64(len(jobs))))
					return Outcome{Verdict: Stored}
				}})
				time.Sleep(40 * time.Second)
				if r := readReport(s); !strings.Contains(r.Slowdown, "the writes are smaller now (refused)") {
					t.Errorf("the report is %+v", r)
				}
				time.Sleep(3 * time.Minute)
				expectEnds(t, g, ends{"completed": 10_000})
				if n := refusals.Load(); n != 4 {
					t.Errorf("%d writes were too large, want those of 500, 250, 125 and 62 jobs", n)
				}
				limit.Store(500)
				g.addJobs(10_000, make([]byte, 1000))
				time.Sleep(2 * time.Minute)
				if r := readReport(s); largest.Load() != 500 || r.Slowdown != "" {
					t.Errorf("the largest write has %d jobs, and the report is %+v", largest.Load(), r)
				}
			})
		})
	}
}

func TestUnreachableTargetDoesNotShrinkTheWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(500, 1)
		g.addJobs(1001, nil)
		var writes atomic.Int64
		store := storeUnless(failUntil(time.Second))
		startNode(t, g, fakeTarget{answer: func(ctx context.Context, jobs []Job) Outcome {
			if len(jobs) == 500 {
				writes.Add(1)
			}
			return store(ctx, jobs)
		}})
		time.Sleep(time.Minute)
		if expectEnds(t, g, ends{"completed": 1001}); writes.Load() < 2 {
			t.Errorf("only %d writes were full", writes.Load())
		}
	})
}

func TestWaitingWriteShowsItsOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(2, 1)
		g.addJobs(2, nil)
		s := startNode(t, g, fakeTarget{answer: func(ctx context.Context, _ []Job) Outcome {
			FindControl(ctx).ReportOutage(errRefused)
			cadence.Pause(t.Context(), 5*time.Minute)
			return Outcome{Verdict: Stored}
		}})
		time.Sleep(time.Minute)
		expectState(t, s, groupinfo.SinkUnavailable, "refused")
		time.Sleep(4*time.Minute + time.Second)
		if r := readReport(s); r.State != groupinfo.SinkRunning || r.Slowdown != "" {
			t.Errorf("the report is %+v", r)
		}
	})
}

func TestTargetMayForgetOnlyAfterAnHourWithAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(1, 1)
		var mayForget atomic.Bool
		startNode(t, g, fakeTarget{answer: func(ctx context.Context, _ []Job) Outcome {
			mayForget.Store(FindControl(ctx).MayForget)
			return Outcome{Verdict: Stored}
		}})
		for i, step := range []struct {
			hasNodeDown bool
			length      time.Duration
			want        bool
		}{
			{false, 58 * time.Minute, false},
			{false, 3 * time.Minute, true},
			{true, 72 * time.Hour, false},
			{false, 58 * time.Minute, false},
			{false, 3 * time.Minute, true},
		} {
			g.hasNodeDown.Store(step.hasNodeDown)
			time.Sleep(step.length)
			g.addJobs(1, nil)
			time.Sleep(time.Second)
			if mayForget.Load() != step.want {
				t.Errorf("step %d: MayForget is not %v", i, step.want)
			}
		}
	})
}

func TestFailedUpkeepIsReportedUntilItSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(1, 1)
		results := make(chan error, 1)
		s := startNode(t, g, fakeTarget{answer: func(ctx context.Context, _ []Job) Outcome {
			if len(results) > 0 {
				FindControl(ctx).ReportUpkeep(<-results)
			}
			return Outcome{Verdict: Stored}
		}})
		expectAfterWrite := func(want string) {
			t.Helper()
			g.addJobs(1, nil)
			time.Sleep(time.Minute)
			if r := readReport(s); r.State != groupinfo.SinkRunning || r.UpkeepError != want {
				t.Errorf("the report is %+v, want the upkeep error %q", r, want)
			}
		}
		results <- errRefused
		expectAfterWrite("refused")
		expectAfterWrite("refused")
		results <- nil
		expectAfterWrite("")
	})
}
