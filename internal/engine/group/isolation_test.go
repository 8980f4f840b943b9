package group

import (
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// takeJobs returns the jobs that have arrived since the last call.
func (w *client) takeJobs() (jobs []string) {
	w.read()
	jobs, w.unseen = w.unseen, nil
	return jobs
}

func TestInterruptedJobIsIsolatedByItself(t *testing.T) {
	for name, tc := range map[string]struct {
		profile       profile
		limit, breaks int
		want          []int
	}{
		"one break":                    {durable1, 20, 1, []int{4, 4, 4}},
		"two breaks":                   {durable1, 20, 2, []int{1, 4, 4}},
		"before the last attempt":      {clean1, 2, 1, []int{1, 4, 4}},
		"beside jobs that would die":   {durable2, 20, 1, []int{1, 4, 4}},
		"after attempts that it broke": {clean1, 20, 4, []int{1, 4, 4}},
	} {
		t.Run(name, func(t *testing.T) {
			withNode(t, func(c *testCluster, b *node) {
				c.declare(groupinfo.Declaration{Window: 4, DeliveryLimit: tc.limit})
				b.publish(numbered("j", 20)...)
				for range tc.breaks {
					w := b.join("w", tc.profile)
					w.read()
					w.disconnect()
					awaitTicks(1)
				}
				w := b.join("w", tc.profile)
				var sizes []int
				for range tc.want {
					batch := w.takeJobs()
					sizes = append(sizes, len(batch))
					w.acknowledge(batch...)
				}
				expectEqual(c.t, "the batches", sizes, tc.want)
			})
		})
	}
}

func TestHungJobLeavesTheOtherPlacesToItsWorker(t *testing.T) {
	withNode(t, func(c *testCluster, b *node) {
		c.declare(groupinfo.Declaration{Window: 4, DeliveryLimit: 4, AckTimeout: 6 * time.Second})
		b.publish(append([]string{"hangs"}, numbered("j", 200)...)...)
		for attempt := range 4 {
			w := b.join("w", clean1)
			for !w.isClosed() {
				others := slices.DeleteFunc(w.takeJobs(), func(job string) bool { return job == "hangs" })
				if len(others) < 3 {
					t.Fatalf("in attempt %d, the worker also got only %v", attempt, others)
				}
				w.acknowledge(others...)
				awaitTicks(1)
			}
			w.disconnect()
			awaitTicks(1)
		}
		b.expectDead("hangs delivery_limit")
	})
}

// The worker does its jobs in parallel, and the job "slow" is still running when "poison" stops the whole process.
func TestPoisonJobGivesUpOnlyItself(t *testing.T) {
	for _, isFrozen := range []bool{false, true} {
		for limit := 2; limit <= 5; limit++ {
			withPair(t, func(c *testCluster, a, b *node) {
				c.declare(groupinfo.Declaration{Window: 4, DeliveryLimit: limit, AckTimeout: 3 * time.Second})
				a.publish("slow", "quick", "poison", "last")
				for range 4 * limit {
					w := b.join("w", clean1)
					jobs := w.takeJobs()
					for ; len(jobs) > 0 && !slices.Contains(jobs, "poison"); jobs = w.takeJobs() {
						w.acknowledge(jobs...)
					}
					if slices.Contains(jobs, "quick") {
						w.acknowledge("quick")
					}
					for isFrozen && len(jobs) > 0 && !w.isClosed() {
						awaitTicks(1)
					}
					w.disconnect()
					awaitTicks(1)
				}
				b.expectDead("poison delivery_limit")
				c.expect(figures{completed: 3, dead: 1})
			})
		}
	}
}

func TestRestartedBatchWorkerKeepsItsWindow(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		a.publish(numbered("j", 200)...)
		flush := func(w *client) int {
			batch := w.takeJobs()
			awaitTicks(2)
			w.acknowledge(batch...)
			return len(batch)
		}
		batcher := profile{qos: 1, isDurable: true, receiveMax: 16}
		w := b.join("w", batcher)
		for flush(w) < batcher.receiveMax {
		}
		w.disconnect()
		awaitTicks(10)
		w = b.join("w", batcher)
		expectEqual(c.t, "the batches", []int{flush(w), flush(w)}, []int{16, 16})
		w.disconnect()
		time.Sleep(restartTime)
		awaitTicks(2)
		expectEqual(c.t, "the first batch after a long time", flush(b.join("w", batcher)), 1)
	})
}
