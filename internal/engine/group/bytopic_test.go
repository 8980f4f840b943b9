package group

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

const byTopic = string(dispatch.ByTopic)

// rankMembers returns three client ids. Each takes the topic from those before it.
func rankMembers(topic string) (light, medium, heavy string) {
	ids := numbered("w", 3)
	slices.SortFunc(ids, func(a, b string) int {
		if dispatch.Weight(dispatch.Hash(a), dispatch.HashTopic(topic)) < dispatch.Weight(dispatch.Hash(b), dispatch.HashTopic(topic)) {
			return -1
		}
		return 1
	})
	return ids[0], ids[1], ids[2]
}

// forEachPlace runs a test with clean and durable members, whose home is the publisher's node a or another one.
func forEachPlace(t *testing.T, test func(c *testCluster, a, home *node, p profile)) {
	for _, p := range []profile{clean1, durable1} {
		t.Run(fmt.Sprintf("local, durable=%t", p.isDurable), func(t *testing.T) {
			withNode(t, func(c *testCluster, a *node) { test(c, a, a, p) })
		})
		t.Run(fmt.Sprintf("remote, durable=%t", p.isDurable), func(t *testing.T) {
			withPair(t, func(c *testCluster, a, b *node) { test(c, a, b, p) })
		})
	}
}

func TestTopicMovesWhenItsJobsAreFinished(t *testing.T) {
	forEachPlace(t, func(c *testCluster, a, home *node, p profile) {
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5})
		light, _, heavy := rankMembers("t")
		first := home.join(light, p)
		a.publish("t:1", "t:2")
		first.expect("t:1", "t:2")
		second := a.join(heavy, p)
		a.publish("t:3", "t:4")
		first.acknowledge("t:2")
		awaitTicks(3)
		second.expect()
		first.acknowledge("t:1")
		second.expect("t:3", "t:4")
	})
}

func TestTopicWaitsForARetry(t *testing.T) {
	forEachPlace(t, func(c *testCluster, a, home *node, p profile) {
		d := groupinfo.Declaration{Policy: byTopic, Window: 5, RetriesRejected: true, RetryDelay: 5 * time.Second}
		c.declare(d)
		p.qos = 2
		w := home.join("w", p)
		a.publish("t:1")
		w.expect("t:1")
		w.reject("t:1")
		a.publish("t:2", "t:3", "u:1")
		c.declare(d) // the nodes rebuild their indexes
		awaitTicks(3)
		w.complete("u:1")
		awaitTicks(2)
		for _, job := range []string{"t:1", "t:2", "t:3"} {
			w.expect(job)
			w.acknowledge(job)
		}
	})
}

// A queue reports a failed job while it is locked. If that is the partition's first sign of the policy, it must not ask that queue.
func TestFirstOrderedJobIsAFailedOneAfterATakeover(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5, RetriesRejected: true, RetryDelay: time.Second})
		w := a.join("w", durable2)
		b.publish("t:1")
		w.expect("t:1")
		b.set(func(c *conditions) { c.isAwaited = true })
		b.crash()
		a.adopt(b)
		awaitTicks(2)
		a.cfg.Txns.Do(func(*txn.Tx) { a.findPartition(workKey).isOrdered = false })
		w.reject("t:1")
		a.publish("t:2")
		awaitTicks(3)
		w.complete("t:1", "t:2")
	})
}

// Each node fills the member's window, so some jobs wait unsent for longer than stallTime. The policy is that of the declaration, and
// not that in the jobs.
func TestSlowMemberKeepsTheJobsOfItsTopics(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 2})
		light, _, heavy := rankMembers("t")
		topics := numbered("u", 20)
		other := topics[slices.IndexFunc(topics, func(topic string) bool {
			_, _, member := rankMembers(topic)
			return member == heavy
		})]
		a.join(light, clean1)
		w := b.join(heavy, clean1)
		a.publish("t:0")
		w.complete("t:0")
		resume := c.delayLink(a, b)
		a.publish("t:1", "t:2", "t:3")
		b.publish(other + ":b")
		resume()
		w.read()
		awaitTicks(3)
		expectEqual(c.t, "returned jobs", b.returned.Value(), 0)
		w.answerAll(w.acknowledge)
		c.expect(figures{completed: 5})
	})
}

func TestJobOnItsWayDoesNotOvertakeOneThatHasReturned(t *testing.T) {
	for _, p := range []profile{clean1, durable1} {
		withPair(t, func(c *testCluster, a, b *node) {
			c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5})
			w := b.join("w", p)
			a.publish("t:1")
			w.expect("t:1")
			resume := c.delayLink(a, b)
			a.publish("t:2")
			c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5, Paused: true})
			w.disconnect()
			w = b.join("w", p)
			resume()
			c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5})
			w.complete("t:1", "t:2")
			c.expect(figures{completed: 2})
		})
	}
}

func TestLaterJobsWaitForOneThatTheirMemberCannotTake(t *testing.T) {
	forEachPlace(t, func(c *testCluster, a, home *node, p profile) {
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 1})
		light, _, heavy := rankMembers("t")
		large, small := home.join(light, p), home.join(heavy, p)
		jobs := numbered("t:", 10)
		a.publish(jobs...)
		small.expect("t:0")
		small.Discard(new(small.publishes["t:0"]))
		small.expect()
		large.expect("t:0")
		if waiting := a.report().Waiting; waiting < 7 {
			c.t.Errorf("only %d jobs have stayed on their node", waiting)
		}
		large.acknowledge("t:0")
		small.complete(jobs[1:]...)
	})
}

func TestTopicWaitsForAJobOverThreeNodes(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5})
		light, medium, heavy := rankMembers("t")
		first := b.join(light, clean1)
		a.publish("t:1")
		second := c.addNode().join(medium, clean1)
		first.disconnect()
		third := a.join(heavy, clean1)
		a.publish("t:2")
		awaitTicks(3)
		third.expect()
		second.complete("t:1")
		third.complete("t:2")
	})
}

func TestTopicWaitsForASlowLink(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5})
		light, _, heavy := rankMembers("t")
		first, resume := a.join(light, clean1), c.delayLink(a, a)
		a.publish("t:1")
		second := a.join(heavy, durable1)
		a.publish("t:2")
		awaitTicks(3)
		second.expect()
		resume()
		first.complete("t:1")
		second.complete("t:2")
	})
}

func TestTopicContinuesWithoutAnAnswer(t *testing.T) {
	for name, lose := range map[string]func(b *node, w *client){
		"the answer is lost": func(b *node, w *client) {
			b.set(func(c *conditions) { c.losesNotes = true })
			w.complete("t:1")
			b.set(func(c *conditions) { c.losesNotes = false })
		},
		"the node is down": func(b *node, _ *client) { b.crash() },
	} {
		t.Run(name, func(t *testing.T) {
			withPair(t, func(c *testCluster, a, b *node) {
				c.declare(groupinfo.Declaration{Policy: byTopic})
				light, _, heavy := rankMembers("t")
				first := b.join(light, durable2)
				a.publish("t:1", "t:2")
				second := a.join(heavy, durable2)
				lose(b, first)
				awaitTicks(2)
				second.complete("t:2")
			})
		})
	}
}

// A new declaration makes the node index its jobs again, which takes several transactions.
func TestReturnedJobIsNotReportedAsFinishedWhileTheIndexIsRebuilt(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		d := groupinfo.Declaration{Policy: byTopic, Window: 500, RetriesRejected: true, RetryDelay: time.Minute}
		c.declare(d)
		w := b.join("w", durable1)
		b.publish(numbered("other", 1100)...)
		w.answerAll(w.reject)
		a.publish("t:1", "t:2")
		w.expect("t:1")
		w.reject("t:1")
		c.declare(d)
		w.expect()
		c.expect(figures{waiting: 1, retrying: 1101})
	})
}

func TestOtherTopicsOvertakeUpToTheLookAhead(t *testing.T) {
	for limit, want := range map[int][]string{0: {"t:0", "u:0"}, 5: {"t:0", "u:0"}, 4: {"t:0"}} {
		withNode(t, func(c *testCluster, a *node) {
			a.set(func(c *conditions) { c.LookAhead = limit })
			c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5, RetriesRejected: true})
			w := a.join("w", durable2)
			a.publish(append(numbered("t:", 5), "u:0")...)
			w.expect(want...)
			expectEqual(c.t, "IsLookAheadFull", a.report().IsLookAheadFull, len(want) == 1)
			w.acknowledge(want...)
			w.answerAll(w.acknowledge)
			c.expect(figures{completed: 6})
		})
	}
}

func TestExpiredJobBehindABlockedTopicIsDropped(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5, RetriesRejected: true})
		w := a.join("w", durable2)
		a.publish("t:1", "t:2", "u:1")
		a.publishWith(expiringIn(time.Second), "u:2")
		a.publish("u:3")
		w.expect("t:1", "u:1")
		awaitTicks(2)
		w.acknowledge("u:1")
		w.expect("u:3")
		c.expect(figures{waiting: 1, inFlight: 2, completed: 1, dropped: 1})
	})
}

func TestManyTopicsContinueAfterTheirRetries(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		jobs := numbered("t", maxMoves+100)
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: len(jobs), RetriesRejected: true, RetryDelay: 2 * time.Second})
		w := a.join("w", durable1)
		a.publish(jobs...)
		w.answerAll(w.reject)
		awaitTicks(2)
		c.expect(figures{inFlight: len(jobs)})
	})
}
