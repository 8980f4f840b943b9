package sink

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

var errRefused = errors.New("refused")

// refusal is one way in which a target does not store a job.
type refusal func(context.Context) Outcome

// runWithEachRefusal runs a test in a group with the default settings of an HTTP sink.
func runWithEachRefusal(t *testing.T, test func(t *testing.T, g *fakeGroup, refuse refusal)) {
	for name, refuse := range map[string]refusal{
		"rejected":    func(context.Context) Outcome { return Outcome{Verdict: Rejected, Err: errRefused} },
		"failed":      func(context.Context) Outcome { return Outcome{Verdict: Failed, Err: errRefused} },
		"unavailable": func(context.Context) Outcome { return Outcome{Err: errRefused} },
		"busy":        func(context.Context) Outcome { return Outcome{Err: errRefused, Wait: 20 * time.Second} },
		"timeout":     func(ctx context.Context) Outcome { <-ctx.Done(); return Outcome{Err: errRefused} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(1, 16)
				g.retries, g.declaration.RetryDelay = true, time.Second
				test(t, g, refuse)
			})
		})
	}
}

// refuseBad returns a target that stores all payloads other than "bad", in a second each.
func refuseBad(refuse refusal) fakeTarget {
	return fakeTarget{answer: func(ctx context.Context, jobs []Job) Outcome {
		if time.Sleep(time.Second); string(jobs[0].Payload) == "bad" {
			return refuse(ctx)
		}
		return Outcome{Verdict: Stored}
	}}
}

func TestBadDeviceLeavesTheOthersMostOfTheirRate(t *testing.T) {
	runWithEachRefusal(t, func(t *testing.T, g *fakeGroup, refuse refusal) {
		const seconds, withoutIt = 400, 400 * 16
		for range withoutIt / 19 {
			g.publish("bad", "bad")
			for device := range 19 {
				g.publish(strconv.Itoa(device), "good")
			}
		}
		s := startNode(t, g, refuseBad(refuse))
		time.Sleep(seconds * time.Second)
		if n := g.countEnds()["completed"]; n < withoutIt*80/100 {
			t.Errorf("%d jobs were completed, and %d would be without the bad device", n, withoutIt)
		}
		expectState(t, s, groupinfo.SinkRunning, "refused")
	})
}

func TestBadJobsAtTheFrontBlockNobodyAndUseUpTheirAttempts(t *testing.T) {
	for name, topicOf := range map[string]func(int) string{
		"one topic": func(int) string { return "bad" }, "many topics": strconv.Itoa, "same topic": func(int) string { return "good" },
	} {
		t.Run(name, func(t *testing.T) {
			runWithEachRefusal(t, func(t *testing.T, g *fakeGroup, refuse refusal) {
				for i := range 50 {
					g.publish(topicOf(i), "bad")
				}
				time.Sleep(time.Second)
				g.publish("good", "good")
				startNode(t, g, refuseBad(refuse))
				time.Sleep(10 * time.Minute)
				if got := g.countEnds(); got["completed"] != 1 {
					t.Fatalf("the good job is blocked: %v", got)
				}
				for range 200 {
					g.publish("good", "good")
					time.Sleep(5 * time.Minute)
				}
				if got := g.countEnds(); got["completed"] != 201 || got["failed: refused"]+got["rejected: refused"] != 50 {
					t.Errorf("the ends are %v", got)
				}
			})
		})
	}
}

func TestTargetThatStoresNothingSlowsTheSinkDown(t *testing.T) {
	runWithEachRefusal(t, func(t *testing.T, g *fakeGroup, refuse refusal) {
		var requests atomic.Int64
		check := failUntil(3 * time.Hour)
		s := startNode(t, g, fakeTarget{answer: func(ctx context.Context, _ []Job) Outcome {
			if requests.Add(1); check() != nil {
				return refuse(ctx)
			}
			return Outcome{Verdict: Stored}
		}})
		for i := range 40 {
			g.publish(fmt.Sprint(i%20), "good")
			time.Sleep(time.Second)
		}
		time.Sleep(10 * time.Minute)
		expectState(t, s, groupinfo.SinkUnavailable, "refused")
		if n := requests.Load(); n > 100 {
			t.Errorf("the target got %d requests in ten minutes", n)
		}
		time.Sleep(3 * time.Hour)
		if got := g.countEnds(); got["rejected: refused"] > 7 || got["completed"]+got["rejected: refused"] != 40 {
			t.Errorf("the ends are %v", got)
		}
		expectState(t, s, groupinfo.SinkRunning, "refused")
	})
}

func TestRateLimitMakesNoDeadLetters(t *testing.T) {
	for _, topics := range []int{1, 20, 1000} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(1, 16)
			g.retries, g.declaration.RetryDelay = true, time.Second
			for i := range 1000 {
				g.publish(strconv.Itoa(i%topics), "good")
			}
			used := map[int64]int{}
			startNode(t, g, fakeTarget{answer: func(context.Context, []Job) (o Outcome) {
				g.change(func() {
					if used[time.Now().Unix()]++; used[time.Now().Unix()] <= 10 {
						o.Verdict = Stored
					}
				})
				return o
			}})
			time.Sleep(15 * time.Minute)
			expectEnds(t, g, ends{"completed": 1000})
		})
	}
}

func TestSlowTopicKeepsItsParallelRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(1, 16)
		for i := range 2000 {
			g.publish(strconv.Itoa(i%20), "good")
		}
		startNode(t, g, fakeTarget{answer: func(_ context.Context, jobs []Job) Outcome {
			if jobs[0].Topic == "0" {
				time.Sleep(5 * time.Second)
			}
			return Outcome{Verdict: Stored}
		}})
		time.Sleep(time.Minute) // two requests at a time would need four minutes
		expectEnds(t, g, ends{"completed": 2000})
	})
}
