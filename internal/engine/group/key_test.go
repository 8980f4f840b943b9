package group

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// keyedJob has what a publisher has learned about a job, or nil until it is acknowledged.
type keyedJob = atomic.Pointer[message.KeyResult]

// publishKeyed sends jobs whose key is the part of the payload before "#".
func (n *node) publishKeyed(payloads ...string) (jobs []*keyedJob) {
	n.publishWith(func(a *Arrival) {
		key, _, _ := strings.Cut(string(a.Message.Payload), "#")
		job := new(keyedJob)
		jobs = append(jobs, job)
		a.Message.Properties = &message.Properties{User: []message.UserProperty{{Name: message.JobKeyProperty, Value: key}}}
		result := new(message.KeyResult)
		a.KeyResult, a.Done = result, func(err error, _ wake.Waker) {
			if err == nil {
				job.Store(result)
			}
		}
	}, payloads...)
	return jobs
}

func (n *node) expectAnswer(payload, want string) *keyedJob {
	n.t.Helper()
	job, got := n.publishKeyed(payload)[0], "new"
	switch job := job.Load(); {
	case job == nil:
		got = "none"
	case job.IsUnchecked:
		got = "unchecked"
	case job.IsIgnored:
		got = "ignored"
	case job.Repeats > 0:
		got = "repeat"
	}
	expectEqual(n.t, "the answer for "+payload, got, want)
	return job
}

func (n *node) countGenerations() (count int) {
	n.must(n.store.Queues(func(name message.SessionID, _ msgstore.QueueInfo) bool {
		if strings.HasPrefix(name.ClientID, prefixKeys) {
			count++
		}
		return true
	}))
	return count
}

func withAwaitedPair(t *testing.T, test func(c *testCluster, a, b *node)) {
	t.Helper()
	withPair(t, func(c *testCluster, a, b *node) {
		for _, n := range c.nodes {
			n.set(func(c *conditions) { c.isAwaited = true })
		}
		test(c, a, b)
	})
}

func TestKeyReachesItsGroupOnceThroughAnyNode(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		a.expectAnswer("t:1", "new")
		first, err := a.OldestJobs(workKey, 1)
		a.must(err)
		w := b.join("w", durable2)
		w.complete("t:1")
		for _, n := range c.nodes {
			expectEqual(t, "the first job", n.expectAnswer("t:1#again", "repeat").Load().First, first[0].JobID)
		}
		b.publishKeyed("t:2", "t:2#in the same round")
		b.publish("t:2#without a key")
		expectEqual(t, "the jobs", slices.Sorted(slices.Values(w.answerAll(w.acknowledge))), []string{"t:2", "t:2#without a key"})
		c.expect(figures{completed: 3, repeated: 3})
	})
}

func TestKeyBelongsToItsTopic(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.publishWith(func(a *Arrival) {
			a.Message.Properties = &message.Properties{User: []message.UserProperty{{Name: message.JobKeyProperty, Value: "1"}}}
		}, "t:a", "u:b", "t:c")
		a.join("w", durable2).complete("t:a", "u:b")
	})
}

func TestNodesThatGetAKeyAtOnceAdmitItOnce(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		w, jobs := a.join("w", durable2), numbered("t:", 3*maxRoundKeys/2)
		resumeA, resumeB := c.delayLink(a, b), c.delayLink(b, a)
		sent := slices.Concat(a.publishKeyed(jobs...), b.publishKeyed(jobs...))
		resumeA()
		resumeB()
		rest()
		expectEqual(t, "the jobs", slices.Sorted(slices.Values(w.answerAll(w.acknowledge))), slices.Sorted(slices.Values(jobs)))
		c.expect(figures{completed: len(jobs), repeated: len(jobs)})
		expectEqual(t, "a publisher lacks its answer", slices.ContainsFunc(sent, func(j *keyedJob) bool { return j.Load() == nil }), false)
	})
}

func TestKeyWaitsForASilentNode(t *testing.T) {
	withAwaitedPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{KeyWindow: time.Minute})
		w := a.join("w", durable2)
		b.expectAnswer("t:1", "new")
		w.complete("t:1")
		b.set(func(c *conditions) { c.isCutOff = true })
		a.expectAnswer("t:1#during the cut", "unchecked")
		b.expectAnswer("t:2", "unchecked")
		a.expectAnswer("t:2", "unchecked")
		a.publish("t:3")
		w.complete("t:3")
		expectEqual(t, "the doubtful jobs", a.DescribeDoubtful().Count, 2)

		time.Sleep(10 * time.Minute)
		a.expectAnswer("t:2#after the window", "unchecked")
		b.set(func(c *conditions) { c.isCutOff = false })
		awaitTicks(2)
		expectEqual(t, "the jobs", slices.Sorted(slices.Values(w.answerAll(w.acknowledge))), []string{"t:2", "t:2#after the window"})
	})
}

func TestLostQuestionAboutKeysIsRepeated(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		w := a.join("w", durable2)
		b.set(func(c *conditions) { c.losesNotes = true })
		job := a.expectAnswer("t:1", "none")
		awaitTicks(3)
		expectEqual(t, "the late answer", job.Load(), &message.KeyResult{IsUnchecked: true})
		w.expect()
		b.set(func(c *conditions) { c.losesNotes = false })
		awaitTicks(2)
		w.complete("t:1")
	})
}

func TestHolderAnswersForTheKeysOfANodeThatIsDown(t *testing.T) {
	withAwaitedPair(t, func(c *testCluster, a, b *node) {
		third := c.addNode()
		w := a.join("w", durable2)
		b.expectAnswer("t:1", "new")
		w.complete("t:1")
		resume := c.delayLink(b, third)
		b.publishKeyed("t:2") // stays unchecked in the replica
		b.crash()
		resume()

		a.must(a.AdoptReplica(b.id, b.store, isTrusted(false), func() bool { return true }))
		third.expectAnswer("t:2#elsewhere", "unchecked")
		awaitTicks(2)
		w.expect()

		a.adopt(b)
		awaitTicks(2)
		expectEqual(t, "the jobs", len(w.answerAll(w.acknowledge)), 1)
		for _, n := range []*node{a, third} {
			n.expectAnswer("t:1#again", "repeat")
			n.expectAnswer("t:2#again", "repeat")
		}

		a.must(a.EmptyReplica(c.t.Context(), b.id, 7))
		a.DropReplica(b.id)
		b.set(func(c *conditions) { c.isAwaited = false })
		third.expectAnswer("t:1#after the removal", "repeat")
	})
}

func TestKeysOutliveARestartAndALeave(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		jobs := numbered("t:", 2*keysPerPage+minGeneration)
		b.publishKeyed(jobs...)
		b.restart()
		b.releaseHeld()
		b.publishKeyed(jobs...)
		for range 2 {
			b.must(b.PassOn(c.t.Context(), a.id, false))
		}
		rest()
		b.crash()
		a.publishKeyed(jobs...)
		c.expect(figures{waiting: len(jobs), repeated: 2 * len(jobs)})
	})
}

func TestKeyLastsForItsWindowAndLeavesNothing(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{KeyWindow: 10 * time.Minute})
		a.expectAnswer("t:1", "new")
		time.Sleep(9 * time.Minute)
		a.expectAnswer("t:1", "repeat")
		time.Sleep(time.Minute)
		a.expectAnswer("t:1", "new")
		time.Sleep(15 * time.Minute)
		expectEqual(t, "the generations after the window", a.countGenerations(), 0)

		a.expectAnswer("t:2", "new")
		c.undeclare()
		awaitTicks(2)
		expectEqual(t, "the generations of a deleted group", a.countGenerations(), 0)
		a.join("w", durable2)
		a.expectAnswer("t:2", "ignored")
		a.cfg.Txns.Do(func(*txn.Tx) { expectEqual(t, "the memory of the filters", a.filterBytes, 0) })
	})
}

func TestRefusedJobLeavesNoKey(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{MaxMessages: 1})
		a.expectAnswer("t:1", "new")
		a.expectAnswer("t:2", "none")
		a.join("w", durable2).complete("t:1")
		a.expectAnswer("t:2", "new")
	})
}

func TestKeyComesFromAField(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{KeyField: "${payload.order.id}"})
		a.publishWith(func(a *Arrival) { a.Message.Topic = "t" },
			`{"order": {"id": 17}}`, `{"order": {"id": "17"}, "again": 1}`, `{"order": {"id": 18}}`,
			`{"order": {"id": null}}`, `{"order": {"id": null}}`, `no JSON`, `no JSON`)
		a.expectAnswer("u:17", "new")
		c.expect(figures{waiting: 7, repeated: 1})

		a.expectJobs(groupinfo.JobSelection{Key: "18"}, `{"order": {"id": 18}} waiting`)
		expectEqual(t, "the listed key", a.listJobs(groupinfo.JobSelection{Key: "17"}, groupinfo.JobPosition{}, 1)[0].FindKey(), "17")
	})
}

func TestJobWithoutAKeyDoesNotOvertakeInItsTopic(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5})
		w := a.join("w", durable2)
		a.publish("t:0")
		w.complete("t:0")
		resume := c.delayLink(a, b)
		a.publishKeyed("t:1")
		a.publish("t:2")
		a.publishKeyed("t:3", "t:1#again")
		w.expect()
		resume()
		awaitTicks(2)
		w.complete("t:1", "t:2", "t:3")
	})
}

func TestPurgeEndsTheClaimsOfItsJobs(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		resume := c.delayLink(a, b)
		a.publishKeyed("t:1")
		n, err := a.Purge(c.t.Context(), workKey, groupinfo.JobSelection{})
		a.must(err)
		expectEqual(t, "the purged jobs", n, 1)
		resume()
		b.expectAnswer("t:1", "new")
	})
}

func TestCancelledJobKeepsItsKey(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		a.expectAnswer("t:1", "new")
		resume := c.delayLink(a, b)
		a.publishKeyed("t:2")
		a.expectJobs(groupinfo.JobSelection{Key: "t:2"}, "t:2 waiting")
		tally, err := a.CancelJobs(c.t.Context(), workKey, allJobs, false)
		a.must(err)
		expectEqual(t, "the cancelled jobs", tally.Done, 2)
		resume()
		b.expectAnswer("t:1", "repeat")
		b.expectAnswer("t:2", "repeat")
		c.expect(figures{repeated: 2})
	})
}

func TestOnlyANewKeyDisplacesAJob(t *testing.T) {
	withAwaitedPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{MaxMessages: 2, Overflow: groupinfo.DropOld})
		a.publishKeyed("t:1", "t:2", "t:1#again", "t:1#again", "t:2#again", "t:1#again")
		c.expect(figures{waiting: 2, repeated: 4})
		a.expectAnswer("t:3", "new")
		c.expect(figures{waiting: 2, repeated: 4, dropped: 1})

		b.set(func(c *conditions) { c.isCutOff = true })
		a.publishKeyed("t:4", "t:5", "t:2#again", "t:3#again")
		b.set(func(c *conditions) { c.isCutOff = false })
		awaitTicks(2)
		c.expect(figures{waiting: 2, repeated: 6, dropped: 3})
		a.join("w", durable2).complete("t:2", "t:3")
	})
}
