package group

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func TestJobThatIsSentAtQoS0IsUnconfirmed(t *testing.T) {
	for buries, want := range map[bool]figures{true: {dead: 2, completed: 1}, false: {completed: 3}} {
		for _, isDurable := range []bool{true, false} {
			withPair(t, func(c *testCluster, a, b *node) {
				c.declare(groupinfo.Declaration{BuriesUnconfirmed: buries})
				w := b.join("w", profile{isDurable: isDurable})
				for qos := range byte(3) {
					a.publishWith(func(a *Arrival) { a.Message.QoS = qos }, "job")
					w.expect("job")
					awaitTicks(2)
				}
				c.expect(want)
				expectEqual(c.t, "unconfirmed and downgraded jobs", []uint64{b.report().Unconfirmed, b.report().Downgraded}, []uint64{2, 2})
				expectEqual(c.t, "warnings", b.log.count(), 1)
				expectEqual(c.t, "unsettled jobs", a.cfg.Outboxes.CountDispatched(), 0)
			})
		}
	}
}

// abandon gives each job to a member that disconnects without an answer.
func (n *node) abandon(p profile, jobs ...string) {
	for _, job := range jobs {
		w := n.join("careless", p)
		n.publish(job)
		w.expect(job)
		w.disconnect()
		awaitTicks(1)
	}
}

func TestExpendableDeadLettersUseOnlyTheRoomThatIsLeft(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.set(func(c *conditions) { c.MaxDeadLetters = 3 })
		c.declare(groupinfo.Declaration{BuriesUnconfirmed: true, DropsOldUnconfirmed: true})
		a.addDead("first")
		a.abandon(durable2, "1", "2", "3", "4")
		a.expectDead("first rejected", "3 unconfirmed", "4 unconfirmed")
		expectEqual(c.t, "deleted dead letters", int(a.evicted.Value()), 2)
		a.restart()
		a.abandon(durable2, "5", "6", "7")
		a.expectDead("first rejected", "3 unconfirmed", "4 unconfirmed", "6 unconfirmed", "7 unconfirmed")
		a.releaseHeld()
		a.expectDead("first rejected", "6 unconfirmed", "7 unconfirmed")
		a.addDead("second")
		a.expectDead("first rejected", "7 unconfirmed", "second rejected")
		expectEqual(c.t, "HasNoRoomForDead", a.report().HasNoRoomForDead, false)
	})
}

func TestGroupWithAWorkerAtQoS0PausesAtTheLimit(t *testing.T) {
	for _, dropsOld := range []bool{false, true} {
		withNode(t, func(c *testCluster, a *node) {
			a.set(func(c *conditions) { c.MaxDeadLetters = 2 })
			c.declare(groupinfo.Declaration{BuriesUnconfirmed: true, DropsOldUnconfirmed: dropsOld})
			a.abandon(profile{}, "1", "2")
			w := a.join("careless", profile{})
			a.publish("3")
			awaitTicks(2)
			w.expect()
			c.expect(figures{waiting: 1, dead: 2})
			expectEqual(c.t, "HasNoRoomForDead", a.report().HasNoRoomForDead, true)
		})
	}
}

func TestInterruptedJobsAreKeptIfTheOperatorHasAskedForThem(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{BuriesUnconfirmed: true})
		a.abandon(durable2, "1", "2")
		a.set(func(c *conditions) { c.MaxDeadLetters = 1 })
		a.expectDead("1 unconfirmed", "2 unconfirmed")
		expectEqual(c.t, "HasNoRoomForDead", a.report().HasNoRoomForDead, true)
	})
}

func TestInterruptedJobIsSentAgainIfTheNodeKeepsNoDeadLetters(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.set(func(c *conditions) { c.MaxDeadLetters = 0 })
		c.declare(groupinfo.Declaration{BuriesUnconfirmed: true})
		a.abandon(durable2, "job")
		a.join("careless", durable2).complete("job")
		c.expect(figures{completed: 1})
	})
}

func TestExpendableDeadLettersMakeRoomOnAFullDisk(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{BuriesUnconfirmed: true, DropsOldUnconfirmed: true})
		a.addDead("0")
		size := a.report().DeadLetterBytes
		a.abandon(durable2, "1", "2", "3")
		disk := &diskshare.Limits{}
		disk.Set(diskshare.Active, size*3/2)
		a.cfg.Txns.Do(func(*txn.Tx) { a.cfg.Disk = disk })
		awaitTicks(2)
		a.expectDead("0 rejected", "3 unconfirmed")
	})
}

// makeUnconfirmed adds a dead letter of each kind, whose payload is its outcome.
func (n *node) makeUnconfirmed() {
	w := n.join("returning", durable2)
	n.publish("completed")
	w.expect("completed")
	pid := w.publishes["completed"].PacketID
	n.must(w.Pubrec(pid, packet.Success))
	w.read()
	w.disconnect()
	w = n.join("returning", durable2)
	w.read()
	n.must(w.Pubcomp(pid))
	w.read()
	w.disconnect()
	n.abandon(durable2, "failed")
	n.cfg.Queues.Delete(message.SessionID{ClientID: "careless"})
	n.abandon(profile{}, "unknown")
}

func TestUnconfirmedDeadLettersAreSelectedByOutcome(t *testing.T) {
	all := []string{"completed", "failed", "unknown"}
	for s, want := range map[groupinfo.Selection][]string{
		{Reason: "unconfirmed"}: all, {Outcome: "completed"}: all[:1], {Outcome: "failed"}: nil, {Outcome: "unknown"}: all[1:],
	} {
		withNode(t, func(c *testCluster, a *node) {
			c.declare(groupinfo.Declaration{BuriesUnconfirmed: true, DropsOldUnconfirmed: true})
			a.makeUnconfirmed()
			a.restart()
			a.releaseHeld()
			a.expectDead("completed unconfirmed", "failed unconfirmed", "unknown unconfirmed")
			_, err := a.ReplayDeadLetters(c.t.Context(), workKey, s)
			a.must(err)
			a.join("next", clean2).complete(want...)
		})
	}
}

func TestOnlyInterruptedJobsAreExpendable(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.set(func(c *conditions) { c.MaxDeadLetters = 3 })
		c.declare(groupinfo.Declaration{BuriesUnconfirmed: true, DropsOldUnconfirmed: true})
		a.makeUnconfirmed()
		expectEqual(c.t, "unconfirmed jobs", a.report().Unconfirmed, 3)
		a.addDead("1", "2")
		a.expectDead("unknown unconfirmed", "1 rejected", "2 rejected")
	})
}

// Release 0.7 stored both kinds of interrupted jobs without an error.
func TestUnconfirmedDeadLetterOfAnEarlierReleaseHasNoKnownOutcome(t *testing.T) {
	expectEqual(t, "the outcome", groupinfo.FindOutcome("unconfirmed", ""), groupinfo.OutcomeUnknown)
}
