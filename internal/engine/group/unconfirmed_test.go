package group

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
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
	type rules = groupinfo.Declaration
	for name, tc := range map[string]struct {
		profile profile
		rules   rules
	}{
		"QoS 0":                         {profile{}, rules{BuriesUnconfirmed: true}},
		"QoS 0, dead-overflow=drop_old": {profile{}, rules{BuriesUnconfirmed: true, DropsOldDead: true}},
		"interrupted":                   {durable2, rules{BuriesUnconfirmed: true, DropsOldUnconfirmed: true}},
	} {
		t.Run(name, func(t *testing.T) {
			withNode(t, func(c *testCluster, a *node) {
				a.set(func(c *conditions) { c.MaxDeadLetters = 3 })
				c.declare(tc.rules)
				a.addDead("first")
				a.abandon(tc.profile, "1", "2", "3", "4")
				a.expectDead("first rejected", "3 unconfirmed", "4 unconfirmed")
				expectEqual(c.t, "deleted dead letters", int(a.evicted.Value()), 2)
				a.restart()
				a.abandon(tc.profile, "5", "6", "7")
				a.expectDead("first rejected", "3 unconfirmed", "4 unconfirmed", "6 unconfirmed", "7 unconfirmed")
				a.releaseHeld()
				a.expectDead("first rejected", "6 unconfirmed", "7 unconfirmed")
				a.addDead("second")
				a.expectDead("first rejected", "7 unconfirmed", "second rejected")
				expectEqual(c.t, "HasNoRoomForDead", a.report().HasNoRoomForDead, false)
			})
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
		c.declare(groupinfo.Declaration{BuriesUnconfirmed: true, DropsOldUnconfirmed: true})
		a.abandon(durable2, "job")
		a.join("careless", durable2).complete("job")
		c.expect(figures{completed: 1})
	})
}

func TestExpendableDeadLettersMakeRoomOnAFullDisk(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{BuriesUnconfirmed: true})
		a.addDead("0")
		size := a.report().DeadLetterBytes
		a.abandon(profile{}, "1", "2", "3")
		disk := &diskshare.Limits{}
		disk.Set(diskshare.Active, size*3/2)
		a.cfg.Txns.Do(func(*txn.Tx) { a.cfg.Disk = disk })
		awaitTicks(2)
		a.expectDead("0 rejected", "3 unconfirmed")
	})
}
