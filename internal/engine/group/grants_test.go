package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/group/order"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// publishInTurns sends each job through the next node.
func (c *testCluster) publishInTurns(jobs ...string) {
	for i, job := range jobs {
		c.nodes[i%len(c.nodes)].publish(job)
	}
}

func (n *node) expectYields(why metrics.Disorder, want int64) {
	n.t.Helper()
	var got int64
	for _, s := range n.cfg.Metrics.Samples() {
		if s.Name == "order_yielded" && s.Labels[0].Value == string(why) {
			got = s.Value
		}
	}
	expectEqual(n.t, "order_yielded", got, want)
}

func TestBacklogsOfThreeNodesAreMerged(t *testing.T) {
	for _, lookAhead := range []int{0, 1} {
		for _, p := range []profile{clean1, durable2} {
			withPair(t, func(c *testCluster, a, _ *node) {
				c.addNode()
				for _, n := range c.nodes {
					n.set(func(c *conditions) { c.LookAhead = lookAhead })
				}
				c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5})
				jobs := numbered("t:", 10)
				c.publishInTurns(jobs...)
				a.join("w", p).complete(jobs...)
				awaitTicks(1)
				for _, n := range c.nodes {
					expectEqual(c.t, "bytes in the index", n.indexShare.Used(), 0)
				}
			})
		}
	}
}

func TestJobsWaitForANodeThatIsDown(t *testing.T) {
	run := func(test func(a, b *node, w *client)) {
		withPair(t, func(c *testCluster, a, b *node) {
			c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5})
			c.publishInTurns("t:1", "t:2", "t:3")
			b.set(func(c *conditions) { c.isAwaited = true })
			b.crash()
			w := a.join("w", durable2)
			time.Sleep(2 * quietWait)
			w.expect()
			expectEqual(c.t, "warnings", a.log.count(), 1)
			test(a, b, w)
		})
	}
	run(func(a, b *node, w *client) {
		a.adopt(b)
		w.complete("t:1", "t:2", "t:3")
		a.expectYields(metrics.DisorderNodeMissing, 0)
	})
	run(func(a, b *node, w *client) {
		b.set(func(c *conditions) { c.isAwaited = false })
		w.complete("t:1", "t:3")
		a.expectYields(metrics.DisorderNodeMissing, 1)
	})
	run(func(a, b *node, w *client) {
		b.restart()
		b.BypassHeld()
		b.publish("t:4")
		w.expect()
		b.releaseHeld()
		w.complete("t:1", "t:2", "t:3", "t:4")
		a.expectYields(metrics.DisorderNodeMissing, 0)
	})
}

func TestPassedOnJobsTakeThePlacesOfTheirAge(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 5})
		jobs := numbered("t:", 10)
		c.publishInTurns(jobs...)
		b.must(b.PassOn(c.t.Context(), a.id, false))
		a.join("w", durable2).complete(jobs...)
	})
}

func TestReplayCountsOneYield(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic})
		w := a.join("w", durable2)
		a.publish("t:1", "t:2")
		w.answerAll(w.reject)
		_, err := a.ReplayDeadLetters(c.t.Context(), workKey, groupinfo.Selection{})
		a.must(err)
		w.complete("t:1", "t:2")
		a.expectYields(metrics.DisorderOperator, 1)
	})
}

// The jobs of both nodes fail on one of them, which has to index every job that waits for a retry.
func TestIndexKeepsToItsShareOfTheBudget(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		for _, n := range c.nodes {
			n.cfg.Txns.Do(func(*txn.Tx) { n.indexShare = &budget.New(4 << 20).TopicIndexes })
		}
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 100, RetriesRejected: true, RetryDelay: time.Minute})
		w := b.join("w", durable1)
		const jobs = 2000
		a.publish(numbered("t", jobs)...)
		w.answerAll(w.reject)
		for _, n := range c.nodes {
			if used := n.indexShare.Used(); used == 0 || used > 3*n.indexShare.Limit()/2 {
				t.Errorf("the index of node %d takes %d of %d bytes", n.id, used, n.indexShare.Limit())
			}
		}
		awaitTicks(61)
		w.answerAll(w.acknowledge)
		c.expect(figures{completed: jobs})
	})
}

// withWaitingTopics gives the first of eight nodes jobs that have their grants, and wait for the room of their member. round is the cost
// of one request and one answer for each topic and node.
func withWaitingTopics(t *testing.T, test func(c *testCluster, round int64)) {
	withNode(t, func(c *testCluster, a *node) {
		for range 7 {
			c.addNode()
		}
		c.declare(groupinfo.Declaration{Policy: byTopic, Window: 1})
		a.join("stuck", durable2)
		fast := a.join("fast", durable2) // the index reads ahead only while some member has room
		a.publish(numbered("t", 300)...)
		fast.answerAll(fast.acknowledge)
		awaitTicks(1)
		c.noteBytes.Store(0)
		a.cfg.Txns.Do(a.peers.forgetGrants)
		rest()
		round := c.noteBytes.Swap(0)
		if round < 10_000 {
			t.Fatalf("one round of requests has taken only %d bytes", round)
		}
		test(c, round)
	})
}

func TestEpochOfAnotherNodeRepeatsOnlyItsOwnGrants(t *testing.T) {
	withWaitingTopics(t, func(c *testCluster, round int64) {
		for _, n := range c.nodes[1:] {
			n.cfg.Txns.Do(n.peers.beginEpoch)
			rest()
		}
		if got := c.noteBytes.Load(); got < round || got > round*11/10 {
			t.Errorf("an epoch of each other node has taken %d bytes, and one round of requests %d", got, round)
		}
	})
}

// A job of another topic leaves a node while a request is on its way there for several seconds.
func TestSlowRequestIsNotRepeated(t *testing.T) {
	withWaitingTopics(t, func(c *testCluster, round int64) {
		a, b := c.nodes[0], c.nodes[1]
		resume := c.delayLink(a, b)
		a.cfg.Txns.Do(a.peers.forgetGrants)
		b.cfg.Txns.Do(func(tx *txn.Tx) { b.findOrdered(tx, workKey).recordDeparture(tx, 1, 1, order.Receiver{}) })
		awaitTicks(5)
		resume()
		if got := c.noteBytes.Load(); got > round*11/10 {
			t.Errorf("the requests have taken %d bytes instead of %d", got, round)
		}
	})
}

func TestSharedClockFollowsTheNodeThatIsAhead(t *testing.T) {
	const now, ms ticket.Time = 1e12, 1000
	var c sharedClock
	for _, theirs := range []ticket.Time{now + 80*ms, now + 30*ms, now - 80*ms, now + 2*maxLead} {
		c.observe(now, theirs)
	}
	for after, lead := range map[ticket.Time]ticket.Time{0: 80 * ms, 10_000 * ms: 79 * ms, 900_000 * ms: 0} {
		expectEqual(t, fmt.Sprint("the lead after ", after), c.read(now+after)-now-after, lead)
	}
}
