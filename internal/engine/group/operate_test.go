package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

var otherKey = Key{Name: "other", Filter: "t"}

// addDead has a member reject some jobs. The group must have no other jobs or members.
func (n *node) addDead(payloads ...string) {
	w := n.join("rejecting", clean1)
	n.publish(payloads...)
	w.answerAll(w.reject)
	w.disconnect()
}

// addRetrying adds a job that is due in an hour.
func (n *node) addRetrying(payload string) {
	job := storedJob(payload, msgstore.Job{Due: ticket.Time(time.Now().Add(time.Hour).UnixMicro())})
	n.restoreJobs(1, job)
}

func TestPurgeWaitsForHeldJobs(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.addDead("dead")
		a.addRetrying("retrying")
		a.publish(numbered("job", 600)...)
		a.Hold()
		_, err := a.Purge(c.t.Context(), workKey, groupinfo.JobSelection{})
		expectEqual(c.t, "the error", err, groupinfo.ErrHeld)
		_, edition, _ := a.ListSegments()
		time.AfterFunc(time.Second, func() { a.Release(edition) })
		for k, want := range map[Key]int{workKey: 601, otherKey: 0} {
			n, err := a.Purge(c.t.Context(), k, groupinfo.JobSelection{})
			a.must(err)
			expectEqual(c.t, "purged jobs", n, want)
		}
		c.expect(figures{dropped: 601, dead: 1})
		a.expectDead("dead rejected")
	})
}

func TestMoveToAnotherGroup(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.publish("u:1", "t:1", "t:2", "t:3")
		move := func(want groupinfo.Transfer, wantErr error) {
			c.t.Helper()
			got, err := a.Move(c.t.Context(), workKey, otherKey, time.Time{})
			expectEqual(c.t, "the result", got, want)
			expectEqual(c.t, "the error", err, wantErr)
		}
		for _, to := range []Key{workKey, {Mountpoint: "m", Name: "other", Filter: "none"}} {
			if _, err := a.Move(c.t.Context(), workKey, to, time.Time{}); err == nil {
				c.t.Errorf("jobs may move to %v", to)
			}
		}
		move(groupinfo.Transfer{Skipped: 1, Left: 3}, groupinfo.ErrEnded)
		c.declare(groupinfo.Declaration{Key: otherKey, MaxMessages: 1})
		move(groupinfo.Transfer{Done: 1, Skipped: 1, Left: 2}, groupinfo.ErrFull)

		c.declare(groupinfo.Declaration{Paused: true})
		c.declare(groupinfo.Declaration{Key: otherKey, MaxMessages: 1, Window: 3})
		w := a.join("w", durable2)
		w.subscribe(otherKey)
		move(groupinfo.Transfer{Done: 2, Skipped: 1}, nil)
		w.complete("t:1", "t:2", "t:3")
		a.restart()
		c.expect(figures{waiting: 1, moved: 3})
	})
}

func TestDeadLettersAreListedAndDeleted(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.addDead("t:1", "u:2")
		a.restart()
		a.releaseHeld()
		a.addDead("t:3", "t:4")
		all := a.listDead("")
		for i, d := range all {
			expectEqual(c.t, "dead letters from "+d.ID, len(a.listDead(d.ID)), 4-i)
		}
		for s, want := range map[groupinfo.Selection]int{{ID: all[2].ID}: 1, {Topic: "u"}: 1, {ID: "wrong"}: 0, {Reason: "operator"}: 0} {
			n, err := a.DeleteDeadLetters(c.t.Context(), workKey, s)
			a.must(err)
			expectEqual(c.t, fmt.Sprint("deleted by ", s), n, want)
		}
		a.expectDead("t:1 rejected", "t:4 rejected")
	})
}

func expiringIn(d time.Duration) func(*Arrival) {
	return func(a *Arrival) { a.Message.Expires = time.Now().Add(d).UnixMilli() }
}

func TestReplayStopsAtTheLimitOfTheGroup(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.publishWith(expiringIn(2*time.Second), "t:expired")
		a.addDead("u:1", "t:1", "t:2", "u:2", "t:3")
		accepted := a.listDead("")[2].Accepted
		awaitTicks(2)
		c.declare(groupinfo.Declaration{MaxMessages: 1})
		got, err := a.ReplayDeadLetters(c.t.Context(), workKey, groupinfo.Selection{Topic: "t"})
		expectEqual(c.t, "the result", got, groupinfo.Transfer{Done: 1, Skipped: 1, Left: 2})
		expectEqual(c.t, "the error", err, groupinfo.ErrFull)
		w := a.join("w", durable2)
		w.complete("t:1")
		expectEqual(c.t, "the time of the first receipt", timeOf(w.publishes["t:1"].ReceivedAt), accepted)
	})
}

func TestLimitsOfDeadLetters(t *testing.T) {
	size := int64((&message.Message{Topic: "1", Payload: []byte("1")}).Size())
	for dropping, limits := range map[groupinfo.Declaration]Settings{
		{Overflow: groupinfo.DropNew}: {MaxDeadLetters: 2},
		{DropsOldDead: true}:          {MaxDeadLetters: 10, MaxDeadLetterBytes: 2 * size},
	} {
		withNode(t, func(c *testCluster, a *node) {
			a.set(func(c *conditions) { c.Settings = limits })
			c.declare(groupinfo.Declaration{Window: 1})
			w := a.join("w", durable2)
			a.publish("1", "2", "3")
			w.answerAll(w.reject)
			awaitTicks(3)
			a.expectDead("1 rejected", "2 rejected")
			c.expect(figures{waiting: 1, dead: 2})
			expectEqual(c.t, "HasNoRoomForDead", a.report().HasNoRoomForDead, true)
			expectEqual(c.t, "warnings", a.log.count(), 1)

			c.declare(dropping)
			awaitTicks(1)
			w.answerAll(w.reject)
			a.expectDead("2 rejected", "3 rejected")

			c.declare(groupinfo.Declaration{})
			a.set(func(c *conditions) { c.MaxDeadLetters = 1 })
			a.expectDead("2 rejected", "3 rejected")
			a.Hold()
			a.set(func(c *conditions) { c.MaxDeadLetters = 0 })
			a.expectDead("2 rejected", "3 rejected")
			a.releaseHeld()
			a.expectDead()
		})
	}
}

func TestReportDescribesJobsAndMembers(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Window: 1, MaxMessages: 9})
		a.addDead("dead")
		a.delay(0, time.Hour)
		due := time.Now().Add(time.Hour)
		a.addRetrying("retrying")
		w := b.join("w", durable2)
		accepted := time.Now()
		a.publish("1", "2", "3")
		a.restoreJobs(2, storedJob("4", msgstore.Job{}))
		a.publish("5")
		w.expect("1")
		acknowledged := time.Now()
		w.acknowledge("1")

		r := a.report()
		expectEqual(c.t, "groups and members", []int{len(a.Reports()), len(r.Members)}, []int{1, 0})
		expectEqual(c.t, "limits and held jobs", []int64{r.MaxMessages, r.MaxBytes, r.Held}, []int64{9, 0, 0})
		expectEqual(c.t, "Oldest and NextRetry", []time.Time{r.Oldest, r.NextRetry}, []time.Time{accepted, due})
		members := b.report().Members
		if lag := members[0].OldestDispatch.Sub(acknowledged); lag < 0 || members[0].OldestDispatch.After(time.Now()) {
			c.t.Errorf("the second job has arrived %v after the first was completed", lag)
		}
		expectEqual(c.t, "the members", members, []groupinfo.MemberReport{{
			ClientID: "w", Online: true, QoS: 2, Window: 1, InFlight: 1, Completed: 1, LastAck: acknowledged, OldestDispatch: members[0].OldestDispatch,
		}})

		jobs, err := a.OldestJobs(workKey, 2)
		a.must(err)
		a.must(a.EachJob(workKey, func(j groupinfo.Job) bool {
			if !j.Due.IsZero() {
				jobs = append(jobs, j)
			}
			return true
		}))
		var payloads []string
		for _, j := range jobs {
			payloads = append(payloads, string(j.Message.Payload))
		}
		expectEqual(c.t, "the oldest and the retrying jobs", payloads, []string{"3", "4", "retrying"})
	})
}
