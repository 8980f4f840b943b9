package group

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

func TestLimitsOfAnUndeclaredGroupAreThoseOfItsMembers(t *testing.T) {
	limited := queue.Options{MaxOnline: 1, MaxOffline: 10, MaxOnlineBytes: 100, MaxOfflineBytes: 1000}
	onlyOnline := queue.Options{MaxOnline: 1, MaxOffline: -1, MaxOnlineBytes: 100}
	onlyOffline := queue.Options{MaxOnline: -1, MaxOffline: 10, MaxOfflineBytes: 1000}
	for _, tc := range []struct {
		members      string
		options      queue.Options
		count, bytes int64
	}{
		{"clean offline", limited, 11, 1100},
		{"durable offline", limited, 11, 0},
		{"clean", onlyOnline, 1, 100},
		{"offline", onlyOffline, 10, 1000},
		{"clean clean offline", onlyOnline, 0, 0},
		{"clean offline", onlyOffline, 0, 0},
	} {
		withNode(t, func(c *testCluster, a *node) {
			for i, kind := range strings.Fields(tc.members) {
				if w := a.join(fmt.Sprint(i), profile{qos: 1, isDurable: kind != "clean"}); kind == "offline" {
					w.disconnect()
				}
			}
			c.undeclare()
			a.set(func(c *conditions) { c.queues = tc.options })
			a.publish("job")
			r := a.report()
			expectEqual(c.t, "the limits with "+tc.members, []int64{r.MaxMessages, r.MaxBytes}, []int64{tc.count, tc.bytes})
		})
	}
}

func TestOverflowOfAnUndeclaredGroup(t *testing.T) {
	for _, tc := range []struct {
		refuses, isLIFO, mayRefuse bool
		refused                    int
		want                       []string
	}{
		{mayRefuse: true, want: []string{"1", "2"}},
		{isLIFO: true, want: []string{"3", "4"}},
		{refuses: true, mayRefuse: true, refused: 2, want: []string{"1", "2"}},
		{refuses: true, want: []string{"1", "2"}},
	} {
		withNode(t, func(c *testCluster, a *node) {
			a.join("w", durable2).disconnect()
			c.undeclare()
			a.set(func(c *conditions) { c.Refuses, c.queues.LIFO, c.queues.MaxOffline = tc.refuses, tc.isLIFO, 2 })
			expectEqual(c.t, "refused jobs", a.publishWith(func(a *Arrival) { a.MayRefuse = tc.mayRefuse }, "1", "2", "3", "4"), tc.refused)
			expectEqual(c.t, "dropped jobs", int(a.noMember.Value()), 2-tc.refused)
			a.join("w", durable2).complete(tc.want...)
		})
	}
}

func TestUndeclaredGroupKeepsWhatItsMembersMayHaveRoomFor(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		b.join("w", profile{qos: 1, receiveMax: 4})
		c.undeclare()
		a.set(func(c *conditions) { c.Refuses, c.queues = true, queue.Options{} })
		expectEqual(c.t, "refused before the first credit", a.publish("1", "2"), 0)
		if accepted := 12 - a.publish(numbered("job", 10)...); accepted < 4 || accepted > 6 {
			c.t.Errorf("%d jobs were accepted for a receive maximum of 4", accepted)
		}
		b.crash()
		expectEqual(c.t, "refused while the member is unreachable", a.publish("5"), 0)
	})
}

func TestUndeclaredGroupDropsJobsThatNoMemberWouldGet(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		w := b.join("w", durable2)
		c.undeclare()
		a.set(func(c *conditions) { c.onlineOnlyTopic = "live" })
		localOnly := func(a *Arrival) { a.Policy = dispatch.LocalOnly }
		a.publishWith(localOnly, "remote")
		b.publishWith(localOnly, "local")
		a.publish("live:1")
		w.complete("local", "live:1")
		w.disconnect()
		a.publish("live:2", "kept")
		c.expect(figures{waiting: 1, completed: 2, dropped: 2})
	})
}

func TestLargeJobDisplacesItsOwnSize(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.publish("t:1", "t:2", "t:3", "t:4")
		size := a.report().WaitingBytes / 4
		c.declare(groupinfo.Declaration{MaxBytes: 4 * size, Overflow: groupinfo.DropOld})
		large := "t:5" + strings.Repeat("x", int(size))
		a.publish(large)
		c.expect(figures{waiting: 3, dropped: 2})
		c.declare(groupinfo.Declaration{MaxMessages: 1, Overflow: groupinfo.DropOld})
		a.publish(large + "y")
		a.join("w", durable2).complete("t:4", large, large+"y")
	})
}

func TestMemberMayExceedTheLimitByTheJobsThatItHolds(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{MaxMessages: 1, Window: 1})
		a.join("w", durable2)
		a.publish("1")
		from := func(id string) func(*Arrival) {
			return func(a *Arrival) { a.Message.Publisher, a.MayOverdraw, a.WillRetry = id, true, true }
		}
		expectEqual(c.t, "refused jobs of another client", a.publishWith(from("other"), "2", "3"), 1)
		expectEqual(c.t, "refused jobs of the member", a.publishWith(from("w"), "3", "4"), 1)
		expectEqual(c.t, "final refusals", a.report().Refused, 0)
	})
}

func TestOnlyGroupsThatNeedTheDiskDependOnIt(t *testing.T) {
	for _, tc := range []struct {
		isDeclared bool
		member     profile
		failed     int
	}{{true, clean1, 1}, {false, durable1, 1}, {false, clean1, 0}} {
		withNode(t, func(c *testCluster, a *node) {
			if a.join("w", tc.member); !tc.isDeclared {
				c.undeclare()
			}
			a.replica.Refuses.Store(true)
			a.must(a.cfg.Txns.Flush(c.t.Context()))
			expectEqual(c.t, "refused at QoS 2", a.publish("job"), tc.failed)
			expectEqual(c.t, "refused at QoS 0", a.publishWith(func(a *Arrival) { a.Message.QoS = 0 }, "job"), 0)
			expectEqual(c.t, "dropped jobs", int(a.report().Dropped), tc.failed)
		})
	}
}

func TestExpiredJobsMakeRoom(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{MaxMessages: 2})
		a.publish("1")
		a.publishWith(expiringIn(time.Second), "2")
		expectEqual(c.t, "refused before the expiry", a.publish("3"), 1)
		awaitTicks(2)
		expectEqual(c.t, "refused after the expiry", a.publish("3", "4"), 1)
		a.join("w", durable2).complete("1", "3")
	})
}

func TestMessageExpiryOfTheGroupMakesRoomBeforeTheNextTick(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{MaxMessages: 1, MessageExpiry: 150 * time.Millisecond})
		expectEqual(c.t, "refusals", []int{a.publish("1"), a.publish("2"), a.publish("3")}, []int{0, 1, 0})
		c.expect(figures{waiting: 1, dropped: 1})
		awaitTicks(1)
		c.expect(figures{dropped: 2})
	})
}

func TestExpiredJobsBehindOthersAreDroppedUnlessTheyAreHeld(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.publishWith(expiringIn(time.Second), "dead")
		a.addDead()
		a.publish("first")
		a.publishWith(expiringIn(time.Second), numbered("job", 600)...)
		a.Hold()
		awaitTicks(100)
		a.must(a.DropExpired(c.t.Context()))
		c.expect(figures{waiting: 601, dead: 1})
		a.releaseHeld()
		a.must(a.DropExpired(c.t.Context()))
		c.expect(figures{waiting: 1, dropped: 600, dead: 1})
	})
}

func TestUndeclaredGroupEndsWithItsLastMember(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.addDead("dead")
		w := a.join("w", durable2)
		w.disconnect()
		c.undeclare()
		a.publish("job")
		a.addRetrying("retrying")
		a.set(func(c *conditions) { c.mayLackMembers = true })
		w.endSession()
		awaitTicks(2)
		c.expect(figures{waiting: 1, retrying: 1, dead: 1})
		a.set(func(c *conditions) { c.mayLackMembers = false })
		time.Sleep(afterlife - time.Second)
		c.expect(figures{dead: 3})
		awaitTicks(6)
		a.cfg.Txns.Do(func(*txn.Tx) { expectEqual(c.t, "partitions and accounts", len(a.partitions)+len(a.accounts), 0) })
		a.restart()
		c.declare(groupinfo.Declaration{})
		c.expect(figures{})
	})
}

func TestDeletedGroupIsForgottenAtOnceWithACurrentView(t *testing.T) {
	for hasStaleView, want := range map[bool]figures{true: {waiting: 1, dead: 1}, false: {}} {
		withNode(t, func(c *testCluster, a *node) {
			a.addDead("dead")
			a.publish("job")
			a.set(func(c *conditions) { c.mayLackMembers, c.hasStaleView = true, hasStaleView })
			c.undeclare()
			c.declare(groupinfo.Declaration{})
			c.expect(want)
			expectEqual(c.t, "dead letters", len(a.listDead("")), want.dead)
		})
	}
}

func TestOneYoungStoredJobDoesNotSendLaterOnesToTheDisk(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.join("w", profile{qos: 1, receiveMax: 1})
		c.undeclare()
		a.publish("in flight")
		a.publishWith(func(a *Arrival) { a.MustStore = true }, "stored")
		a.publish("in memory")
		stored, _, err := a.CountInReplica(a.store)
		a.must(err)
		expectEqual(c.t, "stored jobs", sumJobs(stored), 1)
	})
}
