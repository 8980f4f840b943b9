package group

import (
	"context"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func TestLeavingNodePassesEverythingOn(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		jobs := numbered("job", 600)
		a.addDead("dead")
		a.publish(jobs...)
		a.delay(0, time.Hour)
		a.Stop()
		a.must(a.PassOn(c.t.Context(), b.id, false))
		rest()
		c.expect(figures{waiting: len(jobs), dead: 1})
		a.crash()
		b.restart()
		b.releaseHeld()
		c.expect(figures{waiting: len(jobs), dead: 1})
		b.expectDead("dead rejected")
		expectEqual(c.t, "delayed messages", b.CountDelayed(), 1)
		c.declare(groupinfo.Declaration{Window: 200})
		b.join("w", durable2).complete(jobs...)
	})
}

func TestStoppingNodePassesOnOnlyTheJobsThatAnotherNodeWants(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		a.addDead("dead")
		a.publish("held")
		a.Hold()
		a.Stop()
		a.join("local", durable2)
		a.publish("1", "2")
		a.must(a.PassOn(c.t.Context(), b.id, true))
		expectEqual(c.t, "jobs that have stayed", a.CountWaiting(), 3)
		c.declare(groupinfo.Declaration{Policy: string(dispatch.LocalOnly)})
		w := b.join("remote", durable2)
		a.must(a.PassOn(c.t.Context(), b.id, true))
		w.complete("1", "2")
		a.expectDead("dead rejected")
		expectEqual(c.t, "the node's own counters", a.report().Own, groupinfo.Counters{Accepted: 4, Dead: 1})
	})
}

func TestHeldJobsDoNotMove(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		a.publish("job")
		a.Hold()
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		defer cancel()
		expectEqual(c.t, "the error", a.PassOn(ctx, b.id, false), context.DeadlineExceeded)
		expectEqual(c.t, "held jobs", a.report().Held, 1)
	})
}

func TestJobsReturnIfTheirNewNodeIsRemoved(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		a.publish("job")
		b.crash()
		a.must(a.PassOn(c.t.Context(), b.id, false))
		a.restart()
		b.set(func(c *conditions) { c.isRemoved = true })
		c.expect(figures{waiting: 1})
	})
}

func TestSaveStoresTheJobsInMemory(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.join("w", profile{qos: 1, receiveMax: 1})
		c.undeclare()
		a.publish("1", "2")
		jobs, _, err := a.CountInReplica(a.store)
		a.must(err)
		expectEqual(c.t, "stored jobs", sumJobs(jobs), 0)
		payloads := backUp(a)
		expectEqual(c.t, "saved jobs", payloads, []string{"2"})
	})
}
