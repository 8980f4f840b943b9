package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

func (n *node) delayMessage(msg message.Message, d time.Duration) {
	n.published++
	msg.ID = message.ID{Origin: n.id, Sequence: n.published}
	n.cfg.Txns.Do(func(tx *txn.Tx) { n.wheel.Add(tx, &msg, tx.Time()+toTicketTime(d), dispatch.Random, nil) })
	rest()
}

// expectReleased compares the topics that are released within some time.
func (n *node) expectReleased(d time.Duration, want ...string) {
	n.t.Helper()
	var got []string
	n.releaseFor(d, func(r *Release) string {
		got = append(got, r.Message.Topic)
		return ""
	})
	expectEqual(n.t, "released messages", got, want)
}

func (n *node) expectDelayed(want ...groupinfo.DelayedState) {
	n.t.Helper()
	rows, err := n.wheel.ListDelayed(n.t.Context(), groupinfo.DelayedSelection{}, "", 100, 0)
	n.must(err)
	var got []groupinfo.DelayedState
	for _, row := range rows {
		got = append(got, row.State)
	}
	expectEqual(n.t, "delayed messages", got, want)
}

func TestLimitsOfDelayedMessages(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		msg := message.Message{Topic: "t", QoS: 1}
		a.delayMessage(msg, time.Hour)
		size := int64(msg.Size())
		for limits, want := range map[Settings]bool{
			{}: true, {MaxDelayed: 1}: false, {MaxDelayed: 2}: true, {MaxDelayedBytes: size}: false, {MaxDelayedBytes: size + 1}: true,
		} {
			a.set(func(c *conditions) { c.Settings = limits })
			a.cfg.Txns.Do(func(tx *txn.Tx) { expectEqual(c.t, fmt.Sprintf("room with %+v", limits), a.wheel.HasRoom(tx), want) })
		}
	})
}

func TestExpiredDelayedMessageIsNotReleased(t *testing.T) {
	withNode(t, func(_ *testCluster, a *node) {
		a.delayMessage(message.Message{Topic: "expired", QoS: 1, Expires: time.Now().UnixMilli() + 500}, time.Second)
		a.delayMessage(message.Message{Topic: "valid", QoS: 1}, time.Second)
		a.expectReleased(2*time.Second, "valid")
		a.expectDelayed()
	})
}

func TestRetainedMessageIsRoutedOnceAndStaysUntilItIsRetained(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		a.delayMessage(message.Message{Topic: "t", QoS: 1, Retain: true}, 0)
		var wasRouted []bool
		turn := func(n *node, failure error) {
			rest()
			var due []*Release
			n.wheel.ReleaseDue(func(r *Release) string {
				if due, wasRouted = append(due, r), append(wasRouted, r.IsRouted); !r.IsRouted {
					n.cfg.Txns.Do(func(tx *txn.Tx) { n.must(r.Take(tx)) })
				}
				return ""
			})
			for _, r := range due {
				r.FinishRetaining(failure)
			}
		}
		turn(a, errors.New("no leader"))
		turn(a, nil) // too early for another attempt
		a.expectDelayed()
		a.must(a.PassOn(c.t.Context(), b.id, false))
		turn(b, nil)
		expectEqual(c.t, "IsRouted of each release", wasRouted, []bool{false, true})
		expectEqual(c.t, "messages that are left", a.CountDelayed()+b.CountDelayed(), 0)
	})
}

func TestObstacleStopsOnlyItsOwnMessages(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.delay(0, 0, 0, 0, time.Hour)
		obstacles := map[string]string{"0": "x", "1": "y", "2": "x"}
		route := func(r *Release) string { return obstacles[r.Message.Topic] }
		a.releaseFor(time.Second, route)
		delete(obstacles, "1")
		delete(obstacles, "2")
		a.releaseFor(time.Second, route)
		a.expectDelayed(groupinfo.DelayedBlocked, groupinfo.DelayedBlocked, groupinfo.DelayedWaiting)
		obstacles["0"] = "z"
		a.releaseFor(time.Second, route)
		a.expectReleased(time.Second, "0")
	})
}

func TestDelayedMessagesAreReleasedOnceAcrossATakeover(t *testing.T) {
	withPair(t, func(_ *testCluster, a, b *node) {
		a.delayMessage(message.Message{Topic: "at most once"}, time.Second)
		a.delayMessage(message.Message{Topic: "1", QoS: 1}, time.Second)
		a.delay(2, 20*time.Second)
		a.crash()
		b.must(b.AdoptReplica(a.id, a.store, isTrusted(false), func() bool { return true }))
		b.expectReleased(3*time.Second, "1")
		a.restart()
		a.expectDelayed(groupinfo.DelayedHeld, groupinfo.DelayedHeld, groupinfo.DelayedHeld)
		a.delay(3, 0)
		a.expectReleased(time.Second)
		a.BypassHeld()
		a.expectReleased(time.Second, "3")
		a.askHolder(b)
		a.expectReleased(20*time.Second, "at most once", "2")
		b.expectReleased(time.Second)
	})
}

func TestMessageCannotBeTakenOnceTheNodeHasStoppedOrIsHeld(t *testing.T) {
	for _, interrupt := range []func(*Manager){(*Manager).Stop, (*Manager).Hold} {
		withNode(t, func(c *testCluster, a *node) {
			a.delay(0, 0)
			awaitTicks(1)
			var err error
			a.wheel.ReleaseDue(func(r *Release) string {
				interrupt(a.Manager)
				a.cfg.Txns.Do(func(tx *txn.Tx) { err = r.Take(tx) })
				return "none"
			})
			expectEqual(c.t, "the error", err, errNotWaiting)
			a.expectReleased(time.Second)
		})
	}
}

func TestRestoreFindsItsDelayedMessagesAfterTheyHaveMoved(t *testing.T) {
	withNode(t, func(_ *testCluster, a *node) {
		job := storedJob("restored", msgstore.Job{Due: ticket.Time(time.Now().Add(20 * time.Second).UnixMicro())})
		job.Entry.Group, job.Entry.Filter = groupinfo.DelayedGroup, ""
		a.restoreJobs(1, slices.Repeat([]msgstore.Stored{job}, maxMoves+1)...)
		a.delay(0, 20*time.Second)
		a.expectReleased(19 * time.Second)
		a.restoreJobs(1)
		a.expectReleased(2*time.Second, "0")
	})
}

func TestLineStopsAtTheFirstMessageThatIsRefusedAgain(t *testing.T) {
	withNode(t, func(_ *testCluster, a *node) {
		a.delay(0, 0, 0, 0)
		a.releaseFor(time.Second, func(*Release) string { return "full" })
		a.releaseFor(time.Second, func(r *Release) string { return map[string]string{"1": "full"}[r.Message.Topic] })
		a.expectReleased(time.Second, "1", "2")
	})
}

func TestRetainedMessageIsNotDeletedDuringItsRelease(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.delayMessage(message.Message{Topic: "t", QoS: 1, Retain: true}, 0)
		deleteAll := func(want int) {
			ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
			defer cancel()
			n, err := a.wheel.DeleteDelayed(ctx, groupinfo.DelayedSelection{}, false)
			if n != want || (err == nil) != (want == 1) {
				c.t.Errorf("deleted %d messages with the error %v, want %d", n, err, want)
			}
		}
		a.wheel.ReleaseDue(func(*Release) string {
			deleteAll(0)
			return "full"
		})
		a.expectDelayed(groupinfo.DelayedBlocked)
		deleteAll(1)
	})
}

func TestOverdueSpanIsSplitCompletelyBeforeItsMessagesLeave(t *testing.T) {
	withNode(t, func(_ *testCluster, a *node) {
		a.delay(0, slices.Repeat([]time.Duration{20 * time.Second}, maxMoves+1)...)
		awaitTicks(30)
		a.expectReleased(time.Second, numbered("", maxMoves+1)...)
	})
}
