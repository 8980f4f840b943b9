package sink

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

type ends = map[string]int

func expectEnds(t *testing.T, g *fakeGroup, want ends) {
	t.Helper()
	if diff := cmp.Diff(want, g.countEnds()); diff != "" {
		t.Errorf("the ends of the jobs (-want +got):\n%s", diff)
	}
}

func expectState(t *testing.T, s *Set, state groupinfo.SinkState, lastError string) {
	t.Helper()
	synctest.Wait()
	if r := s.Report(groupinfo.Key{Name: "s", Filter: "t"}); r.State != state || r.Error != lastError {
		t.Errorf("the sink is %s with the error %q, want %s and %q", r.State, r.Error, state, lastError)
	}
}

// failUntil returns a function that fails for a time from now on.
func failUntil(d time.Duration) func() error {
	end := time.Now().Add(d)
	return func() error {
		if time.Now().Before(end) {
			return errors.New("down")
		}
		return nil
	}
}

// storeUnless returns an answer that is Unavailable while check fails.
func storeUnless(check func() error) func(context.Context, []Job) Outcome {
	return func(context.Context, []Job) Outcome {
		if err := check(); err != nil {
			return Outcome{Err: err, IsUnsent: true}
		}
		return Outcome{Verdict: Stored}
	}
}

func TestTargetKeepsTheOrderWithAnyBatch(t *testing.T) {
	for _, batch := range []int{1, 500} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(batch, 1)
			g.declaration.Policy = "by_topic"
			g.addJobs(3, nil)
			startNode(t, g, fakeTarget{answer: func(ctx context.Context, _ []Job) Outcome {
				if !FindControl(ctx).KeepsOrder {
					t.Errorf("with batch=%d, the target may give up the order", batch)
				}
				return Outcome{Verdict: Stored}
			}})
			time.Sleep(time.Second)
			expectEnds(t, g, ends{"completed": 3})
		})
	}
}

func TestVerdictsEndTheirJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(1, 1)
		g.addJobs(4, nil)
		outcomes := map[string]Outcome{
			"0": {Verdict: Stored}, "1": {Verdict: Rejected, Err: errors.New("bad\nrow")},
			"2": {Verdict: Failed, Err: errors.New("at https://ann:secret@host")}, "3": {Verdict: Stored},
		}
		s := startNode(t, g, fakeTarget{answer: func(_ context.Context, jobs []Job) Outcome { return outcomes[jobs[0].ID] }})
		time.Sleep(time.Second)
		expectEnds(t, g, ends{"completed": 2, "rejected: bad row": 1, "failed: at https://xxxxx:xxxxx@host": 1})
		expectState(t, s, groupinfo.SinkRunning, "at https://xxxxx:xxxxx@host")
	})
}

func TestWritesKeepToTheirLimits(t *testing.T) {
	for name, c := range map[string]struct{ payload, jobs, wantBatch int }{
		"small": {10, 10_000, 100}, "large": {1_000_000, 1000, 8}, "huge": {9 << 20, 30, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(100, 3)
				g.addJobs(c.jobs, make([]byte, c.payload))
				var writing, mostWriting, largest int
				startNode(t, g, fakeTarget{answer: func(_ context.Context, jobs []Job) Outcome {
					g.change(func() {
						writing, mostWriting, largest = writing+1, max(mostWriting, writing+1), max(largest, len(jobs))
					})
					time.Sleep(time.Second)
					g.change(func() { writing-- })
					return Outcome{Verdict: Stored}
				}})
				time.Sleep(time.Minute)
				expectEnds(t, g, ends{"completed": c.jobs})
				if mostWriting != 3 || largest != c.wantBatch || g.mostInFlight > 600 {
					t.Errorf("up to %d writes of %d jobs, with %d jobs in flight", mostWriting, largest, g.mostInFlight)
				}
			})
		})
	}
}

func TestOutageChargesNoAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(10, 4)
		g.addJobs(1000, nil)
		var writes atomic.Int64
		check := failUntil(time.Hour)
		s := startNode(t, g, fakeTarget{answer: storeUnless(func() error { writes.Add(1); return check() })})
		time.Sleep(time.Hour - time.Second)
		expectState(t, s, groupinfo.SinkUnavailable, "down")
		if n := writes.Load(); n < 180 || n > 330 {
			t.Errorf("%d writes in an hour, want one about every 15 seconds", n)
		}
		time.Sleep(worker.LongestPause * 3 / 2)
		expectEnds(t, g, ends{"completed": 1000})
		expectState(t, s, groupinfo.SinkRunning, "down")
	})
}

func TestOtherNodeGetsTheJobsOfANodeWithAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(100, 1)
		g.addJobs(150, nil)
		startNode(t, g, fakeTarget{answer: storeUnless(failUntil(time.Hour))})
		expectEnds(t, g, ends{}) // the first node holds them all
		startNode(t, g, fakeTarget{answer: storeAll})
		time.Sleep(holdLimit + time.Second)
		expectEnds(t, g, ends{"completed": 150})
	})
}

func TestTargetCanAskForAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(1, 4)
		g.addJobs(100, nil)
		startNode(t, g, fakeTarget{answer: func(_ context.Context, jobs []Job) Outcome {
			if isFirstRound := time.Now().Second() == 0; isFirstRound && jobs[0].ID == "0" {
				return Outcome{Err: errors.New("busy"), Wait: 40 * time.Second}
			}
			time.Sleep(time.Millisecond) // these succeed later, but must not end the pause
			return Outcome{Verdict: Stored}
		}})
		time.Sleep(40 * time.Second)
		if n := g.countEnds()["completed"]; n != 3 {
			t.Errorf("%d jobs were completed during the pause, want 3", n)
		}
		time.Sleep(time.Second)
		expectEnds(t, g, ends{"completed": 100})
	})
}

func TestJobThatLooksLikeAnOutageDoesNotBlockTheOthers(t *testing.T) {
	for name, batch := range map[string]int{"single": 1, "batch": 20} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(batch, 1)
				g.addJobs(200, nil)
				startNode(t, g, fakeTarget{answer: func(ctx context.Context, jobs []Job) Outcome {
					if slices.ContainsFunc(jobs, func(j Job) bool { return j.ID == "0" }) {
						<-ctx.Done()
						return Outcome{Err: errors.New("timeout")}
					}
					return Outcome{Verdict: Stored}
				}})
				for range 10 {
					g.addJobs(1, nil)
					time.Sleep(time.Minute)
				}
				expectEnds(t, g, ends{"completed": 209, "failed: timeout": 1})
			})
		})
	}
}

func TestIdleSinkShowsAnOutageAndItsEnd(t *testing.T) {
	for _, stage := range []string{"open", "test"} {
		t.Run(stage, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				target := fakeTarget{answer: storeAll, test: failUntil(time.Minute)}
				if stage == "open" {
					target.open, target.test = target.test, nil
				}
				s := startNode(t, newGroup(1, 1), target)
				time.Sleep(time.Minute - time.Second)
				expectState(t, s, groupinfo.SinkUnavailable, "down")
				time.Sleep(worker.LongestPause * 3 / 2)
				expectState(t, s, groupinfo.SinkRunning, "down")
			})
		})
	}
}

func TestStopFinishesOrReturnsJobs(t *testing.T) {
	for name, c := range map[string]struct {
		write time.Duration
		want  ends
	}{
		"quick write": {time.Second, ends{"completed": 10, "waiting": 90}},
		"hung write":  {time.Hour, ends{"waiting": 100}},
	} {
		for _, cause := range []string{"stop", "pause", "delete"} {
			t.Run(name+" at "+cause, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					g := newGroup(10, 1)
					g.addJobs(100, nil)
					s := startNode(t, g, fakeTarget{answer: func(ctx context.Context, _ []Job) Outcome {
						select {
						case <-time.After(c.write):
							return Outcome{Verdict: Stored}
						case <-ctx.Done():
							return Outcome{Verdict: Failed, Err: ctx.Err()}
						}
					}})
					synctest.Wait()
					changed := *g.declaration
					switch cause {
					case "stop":
						ctx, cancel := context.WithTimeout(t.Context(), changeGrace)
						defer cancel()
						s.Stop(ctx)
					case "pause":
						changed.Paused = true
					case "delete":
						changed.Sink = groupinfo.Sink{}
					}
					g.change(func() { g.declaration = &changed })
					s.Wake()
					time.Sleep(changeGrace + time.Second)
					expectEnds(t, g, c.want)
					if hasMetrics := len(s.cfg.Metrics.Samples()) > 0; hasMetrics == (cause == "delete") {
						t.Errorf("the metrics are %v", s.cfg.Metrics.Samples())
					}
				})
			})
		}
	}
}

func TestRunnerJoinsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(1, 1)
		s := startNode(t, g, fakeTarget{answer: storeAll})
		expectState(t, s, groupinfo.SinkRunning, "")
		g.change(func() { g.joinErr = errors.New("not ready") })
		g.members[0].Leave()
		g.addJobs(5, nil)
		time.Sleep(time.Minute)
		expectState(t, s, groupinfo.SinkStarting, "not ready")
		g.change(func() { g.joinErr = nil })
		time.Sleep(longestJoinPause + time.Second)
		expectEnds(t, g, ends{"completed": 5})
	})
}
