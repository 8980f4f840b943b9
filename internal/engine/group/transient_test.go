package group

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

func TestOnlyAGroupOfCleanMembersGivesWay(t *testing.T) {
	for name, p := range map[string]profile{"clean": clean1, "durable": durable1} {
		t.Run(name, func(t *testing.T) {
			withNode(t, func(c *testCluster, a *node) {
				first := a.join("first", p)
				a.join("hung", clean1)
				c.undeclare()
				awaitTicks(2)
				a.publish("1", "2", "3", "4", "5", "6")
				awaitTicks(2)
				first.endSession()
				a.restart()
				a.releaseHeld()
				awaitTicks(2)
				before := a.report()
				disk := &diskshare.Limits{}
				disk.Set(diskshare.Expendable, 1)
				disk.Set(diskshare.Leftover, 1)
				a.cfg.Txns.Do(func(*txn.Tx) { a.cfg.Disk = disk })
				awaitTicks(2)
				after := a.report()
				had, has := before.Waiting+before.DeadLetters, after.Waiting+after.DeadLetters
				if had == 0 || p.isDurable && has != had || !p.isDurable && has != 0 {
					t.Errorf("of %d jobs and dead letters, %d are left", had, has)
				}
			})
		})
	}
}
