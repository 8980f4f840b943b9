package group

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

func TestPausedGroupDispatchesNothing(t *testing.T) {
	for _, policy := range []string{"", byTopic} {
		withNode(t, func(c *testCluster, a *node) {
			w := a.join("w", durable2)
			a.publish("t:0")
			w.complete("t:0")
			expectNeed := func(want bool) {
				c.t.Helper()
				awaitTicks(1)
				expectEqual(c.t, "NeedsWorkers", a.NeedsWorkers(), want)
			}
			c.declare(groupinfo.Declaration{Policy: policy, Window: 1, Paused: true})
			a.publish("t:1", "t:2")
			expectNeed(false)
			w.expect()
			c.declare(groupinfo.Declaration{Policy: policy, Window: 1})
			expectNeed(true)
			w.complete("t:1", "t:2")
			expectNeed(false)
		})
	}
}

func TestReturnedJobPrecedesNewOnes(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{Window: 1})
		w := a.join("first", clean1)
		a.publish("1", "2")
		w.expect("1")
		w.disconnect()
		a.join("second", clean1).complete("1", "2")
	})
}

func TestJobWaitsBrieflyForALocalMember(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Window: 1, Policy: string(dispatch.PreferLocal)})
		local, remote := a.join("local", durable2), b.join("remote", durable2)
		a.publish("1")
		local.expect("1")
		accepted := time.Now()
		a.publish("2")
		remote.expect("2")
		if waited := b.report().Members[0].OldestDispatch.Sub(accepted); waited < localTime {
			c.t.Errorf("the job has waited for only %v", waited)
		}
	})
}

func TestJobHasTheOptionsOfItsMember(t *testing.T) {
	for _, isSet := range []bool{true, false} {
		withPair(t, func(c *testCluster, a, b *node) {
			c.declare(groupinfo.Declaration{})
			w := b.join("w", durable1)
			w.member.RetainAsPublished, w.member.SubscriptionIDs = isSet, []uint32{7}
			w.subscribe(workKey)
			a.publishWith(func(a *Arrival) { a.Message.Retain = true }, "job")
			w.expect("job")
			if out := w.publishes["job"]; out.QoS != 1 || out.Retain != isSet || out.Attempt != 1 || len(out.SubscriptionIDs) != 1 {
				c.t.Errorf("with the options set to %t, the member gets %+v", isSet, out)
			}
		})
	}
}

func TestDispatcherKeepsAJobThatItsMemberDoesNotStore(t *testing.T) {
	for _, tc := range []struct {
		member profile
		qos    byte
		want   int64
	}{{durable2, 2, 0}, {clean2, 2, 1}, {durable2, 0, 1}, {profile{isDurable: true}, 2, 1}} {
		withNode(t, func(c *testCluster, a *node) {
			w := a.join("w", tc.member)
			a.publishWith(func(a *Arrival) { a.Message.QoS = tc.qos }, "job")
			expectEqual(c.t, fmt.Sprintf("jobs in the outbox with %+v", tc), a.cfg.Outboxes.CountDispatched(), tc.want)
			w.expect("job")
		})
	}
}

func TestUndeclaredGroupTakesJobsBackOnlyForAnotherMember(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		w := a.join("w", durable1)
		c.undeclare()
		a.publish("job")
		w.expect("job")
		w.disconnect()
		c.expect(figures{inFlight: 1})
		b.join("other", clean1).complete("job")
	})
}

func TestUnsentJobsLeaveAStalledMember(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Key: otherKey})
		stalled := a.join("stalled", profile{qos: 2, receiveMax: 1})
		stalled.subscribe(otherKey)
		a.publishWith(func(a *Arrival) { a.Key = otherKey }, "long")
		a.publish("job")
		stalled.expect("long")
		awaitTicks(3)
		expectEqual(c.t, "jobs returned without another member", a.returned.Value(), 0)
		other := b.join("other", profile{qos: 2, receiveMax: 1})
		awaitTicks(1)
		other.expect("job")
		stalled.acknowledge("long")
		a.publish("next")
		awaitTicks(1)
		stalled.complete("next")
	})
}

// Both nodes use the member's only place at once.
func TestSurplusJobGoesToAnIdleMember(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Window: 1})
		slow := b.join("slow", durable2)
		a.HasOtherOnline(message.SessionID{}, workKey.Name, workKey.Filter) // asks for credit
		rest()
		resume := c.delayLink(a, b)
		a.publish("remote")
		b.publish("local")
		resume()
		slow.expect("local")
		rest()
		expectEqual(c.t, "jobs returned without an idle member", b.returned.Value(), 0)
		idle := b.join("idle", durable2)
		rest()
		idle.expect("remote")
	})
}

func TestLostCreditAndSettlementsAreSentAgain(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Window: 1})
		w := b.join("w", clean2)
		a.publish("1", "2")
		b.set(func(c *conditions) { c.losesNotes = true })
		w.complete("1")
		b.set(func(c *conditions) { c.losesNotes = false })
		awaitTicks(1)
		w.complete("2")
		expectEqual(c.t, "unsettled jobs", a.cfg.Outboxes.CountDispatched(), 0)
	})
}

func TestIdleMemberPrecedesOneThatMayBeSlow(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Window: 5})
		busy := b.join("busy", durable2)
		a.publish("1")
		busy.expect("1")
		idle := b.join("idle", durable2)
		awaitTicks(1)
		a.publish("2")
		idle.expect("2")
	})
}

func TestMalformedNotesAreRefused(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		for _, notes := range [][]byte{
			{99}, {noteSettled}, {noteStatus}, {noteRequest}, appendMember(nil, noteCredit, workKey, "w"),
		} {
			expectEqual(c.t, fmt.Sprintf("the error for %x", notes), a.ReceiveNotes(b.id, notes, wake.Waker{}), fields.ErrMalformed)
		}
	})
}

func TestWindowOfABuiltInMemberFollowsTheSizeOfItsJobs(t *testing.T) {
	for b, want := range map[builtIn]int{
		{}: 0, {maxBytes: 100}: 0, {window: 8}: 8, {window: 8, maxBytes: 100}: 1,
		{window: 8, maxBytes: 100, jobSize: 50}: 3, {window: 8, maxBytes: 100, jobSize: 1}: 8,
	} {
		expectEqual(t, fmt.Sprintf("the window of %+v", b), b.findWindow(), want)
		expectEqual(t, fmt.Sprintf("the overload of %+v", b), []bool{b.isOverloaded(199), b.isOverloaded(200)}, []bool{false, b.maxBytes > 0})
	}
}

func TestJobsOnDiskOvertakeThoseThatAMemberHasRefused(t *testing.T) {
	for count, want := range map[int][]string{lookAhead - 1: {"open"}, lookAhead: nil} {
		withNode(t, func(_ *testCluster, a *node) {
			a.join("offline", durable1).disconnect()
			jobs := slices.Repeat([]msgstore.Stored{storedJob("secret", msgstore.Job{Refusers: []uint64{dispatch.Hash("w")}})}, count)
			a.restoreJobs(1, append(jobs, storedJob("open", msgstore.Job{}))...)
			a.join("w", durable1).complete(want...)
		})
	}
}

// failingStore fails all reads of queues.
type failingStore struct {
	Store
	err *error // guarded by the transaction lock
}

func (s failingStore) ListQueue(name message.SessionID, from uint64, limit int) ([]msgstore.Stored, error) {
	if *s.err != nil {
		return nil, *s.err
	}
	return s.Store.ListQueue(name, from, limit)
}

func (s failingStore) ReadQueue(name message.SessionID, from uint64, limit int) ([]msgstore.Stored, error) {
	if *s.err != nil {
		return nil, *s.err
	}
	return s.Store.ReadQueue(name, from, limit)
}

func TestJobsWaitInOrderWhileTheyCannotBeRead(t *testing.T) {
	for _, policy := range []string{"", byTopic} {
		for failure, isLogged := range map[error]bool{msgstore.ErrCorrupt: true, msgstore.ErrUnavailable: false} {
			withPair(t, func(c *testCluster, a, b *node) {
				c.declare(groupinfo.Declaration{Policy: policy})
				a.publish("t:1", "t:2")
				a.crash()
				b.must(b.AdoptReplica(a.id, failingStore{a.store, &failure}, isTrusted(true), func() bool { return true }))
				w := b.join("w", durable2)
				b.publish("t:3")
				w.expect()
				expectEqual(c.t, "the error of a listing", b.EachJob(workKey, func(groupinfo.Job) bool { return true }), failure)
				expectEqual(c.t, "the failure is logged", b.log.count() > 0, isLogged)
				b.cfg.Txns.Do(func(*txn.Tx) { failure = nil })
				awaitTicks(1)
				w.complete("t:1", "t:2", "t:3")
			})
		}
	}
}

func TestBuiltInMemberChoosesItsWindow(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		w := a.join(message.WorkerPrefix+"sink", profile{qos: 1, receiveMax: 5})
		jobs := numbered("job", 10)
		a.publish(jobs...)
		w.expect(jobs[:5]...)
		expectEqual(c.t, "the attempt", w.publishes["job0"].Attempt, 1)
		w.EndJobs([]uint16{w.publishes["job0"].PacketID}, queue.JobResult{Event: fate.Acknowledged, Request: fate.WantsDeadLetter, Error: "no such table"})
		w.expect("job5")
		expectEqual(c.t, "the error", a.listDead("")[0].Error, "no such table")
	})
}

func TestIdleGroupSendsNoNotes(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		b.join("offline", durable2).disconnect()
		w := b.join("w", durable2)
		a.publish("job")
		w.complete("job")
		findLastFrame := func() *link { return c.links[[2]message.NodeID{a.id, b.id}] }
		before := locked(c, findLastFrame)
		if awaitTicks(3); locked(c, findLastFrame) != before {
			c.t.Error("the dispatcher keeps asking for credit")
		}
	})
}
