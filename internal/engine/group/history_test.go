package group

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

var historyKey = Key{Name: "history", Filter: "#"}

func (c *testCluster) declareHistory(keep time.Duration, maxMessages int64) {
	d := groupinfo.NewHistory(historyKey, keep)
	d.MaxMessages = maxMessages
	c.declare(d)
}

// record adds messages to the history. The topic is the part of the payload before a colon.
func (n *node) record(payloads ...string) { n.recordWith(func(*Arrival) {}, payloads...) }

func (n *node) recordWith(adjust func(*Arrival), payloads ...string) {
	n.cfg.Txns.Do(func(tx *txn.Tx) {
		for _, payload := range payloads {
			n.published++
			topic, _, _ := strings.Cut(payload, ":")
			msg := &message.Message{ID: message.ID{Origin: n.id, Sequence: n.published}, Topic: topic, QoS: 2, Payload: []byte(payload)}
			a := &Arrival{Key: historyKey, Roster: n.cfg.Cluster.FindRoster(historyKey), Message: msg, Policy: dispatch.Random, ReceivedAt: n.IssueReceipt(tx)}
			adjust(a)
			n.AddToHistory(tx, a)
		}
	})
	rest()
}

func (n *node) listHistory(period groupinfo.Period, from string) (all []groupinfo.HistoryMessage) {
	n.t.Helper()
	n.must(n.ReadHistory(n.t.Context(), historyKey, period, "", from, func(m groupinfo.HistoryMessage) bool {
		all = append(all, m)
		return true
	}))
	return all
}

func listPayloads(messages []groupinfo.HistoryMessage) (payloads []string) {
	for _, m := range messages {
		payloads = append(payloads, string(m.Message.Payload))
	}
	return payloads
}

// expectHistory compares the messages and the gap, and checks that the counters add up.
func (n *node) expectHistory(cause groupinfo.GapCause, want ...string) {
	n.t.Helper()
	expectEqual(n.t, "the history", listPayloads(n.listHistory(groupinfo.Period{}, "")), want)
	var r groupinfo.Report
	for _, other := range n.Reports() {
		if other.Key == historyKey {
			r = other
		}
	}
	expectEqual(n.t, "the cause of the gap", r.Gap.Cause, cause)
	expectEqual(n.t, "waiting messages", r.Waiting, int64(len(want)))
	expectEqual(n.t, "accepted messages", r.Accepted, uint64(r.Waiting)+r.Dropped+r.Moved)
}

func (n *node) copyHistory(c groupinfo.Copy) (groupinfo.CopyCounts, error) {
	c.From = historyKey
	if c.To == (Key{}) {
		c.To = workKey
	}
	if c.OnProgress == nil {
		c.OnProgress = func(groupinfo.CopyCounts) {}
	}
	return n.CopyHistory(n.t.Context(), c)
}

func TestHistoryExpiresWithoutLosses(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declareHistory(10*time.Second, 0)
		a.record(numbered("old", 2*maxMoves)...)
		awaitTicks(5)
		a.recordWith(expiringIn(time.Second), "young") // the history outlasts the expiry of a message
		expectEqual(c.t, "waiting jobs", a.CountWaiting(), 0)
		awaitTicks(6)
		a.expectHistory("", "young")
		expectEqual(c.t, "the need for workers", a.NeedsWorkers(), false)
	})
}

func TestHistoryHasAResentMessageOnce(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declareHistory(time.Hour, 0)
		a.set(func(c *conditions) { c.doubtsResent = true })
		repeat, first := queue.Attempt{PacketID: 1}, queue.Attempt{PacketID: 2}
		a.recordWith(func(in *Arrival) { in.Resent = &repeat }, "accepted elsewhere")
		a.recordWith(func(in *Arrival) { in.Resent = &first }, "new")
		a.record("later")
		a.restart()
		a.releaseHeld()
		expectEqual(c.t, "the history before the answers", listPayloads(a.listHistory(groupinfo.Period{}, "")), []string{"later"})
		expectEqual(c.t, "the questions", a.ListResent(), []queue.Attempt{repeat, first})
		expectEqual(c.t, "waiting jobs", a.CountWaiting(), 0)

		a.SettleResent(queue.Repeats{repeat: true, first: false})
		rest()
		a.expectHistory("", "new", "later")
		expectEqual(c.t, "the remaining questions", len(a.ListResent()), 0)
	})
}

func TestHistoryRemembersItsGap(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declareHistory(time.Minute, 2)
		a.record("1")
		a.record("2", "3")
		awaitTicks(10)
		a.restart()
		a.record("4") // the older segment is held
		a.expectHistory(groupinfo.GapLimit, "3", "4")
		awaitTicks(1)
		a.crash()
		b.adopt(a)
		b.expectHistory(groupinfo.GapLimit, "3", "4")
		awaitTicks(50)
		b.expectHistory("", "4")
		a.restart()
		a.askHolder(b)
		expectEqual(c.t, "the history", listPayloads(a.listHistory(groupinfo.Period{}, "")), []string{"4"})
	})
}

func TestHistoryGivesUpItsRoom(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declareHistory(time.Hour, 0)
		a.record("1", "2", "3", "4")
		awaitTicks(1)
		size := a.LimitHistories(unlimitedHistory)
		a.LimitHistories(size / 2)
		pause()
		a.expectHistory(groupinfo.GapDisk, "3", "4")
		a.LimitHistories(0)
		a.record("5")
		a.expectHistory(groupinfo.GapDisk)
		expectEqual(c.t, "the size", a.LimitHistories(size), 0)
		a.record("6")
		a.expectHistory(groupinfo.GapDisk, "6")
	})
}

func TestDeletedHistoryReachesNoMember(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declareHistory(time.Hour, 0)
		a.record("1", "2")
		a.set(func(c *conditions) { c.hasStaleView = true })
		c.declare(groupinfo.Declaration{Key: historyKey})
		w := a.join("w", durable2)
		w.subscribe(historyKey)
		awaitTicks(2)
		w.expect()
		a.expectHistory("", "1", "2")
		a.set(func(c *conditions) { c.hasStaleView = false })
		w.expect()
		a.expectHistory("")
	})
}

func TestHistoryStaysSortedWhenNodesLeave(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declareHistory(time.Hour, 0)
		nodes, all := []*node{a, b, c.addNode()}, numbered("m", 12)
		for i, payload := range all {
			nodes[i%3].record(payload)
		}
		b.must(b.PassOn(c.t.Context(), a.id, false))
		nodes[2].crash()
		a.adopt(nodes[2])
		for range 2 {
			a.expectHistory("", all...)
			messages := a.listHistory(groupinfo.Period{}, "")
			for i, m := range messages {
				expectEqual(c.t, "from a position", listPayloads(a.listHistory(groupinfo.Period{}, m.Position)), all[i:])
				expectEqual(c.t, "since", listPayloads(a.listHistory(groupinfo.Period{Since: m.Accepted}, "")), all[i:])
				expectEqual(c.t, "until", listPayloads(a.listHistory(groupinfo.Period{Until: m.Accepted}, "")), all[:i])
			}
			a.must(a.EmptyReplica(c.t.Context(), nodes[2].id, 77))
			rest()
		}
	})
}

func TestRestoredHistoryIsSorted(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declareHistory(time.Hour, 0)
		var page []msgstore.Stored
		for _, age := range []int{4, 2, 3, 1} {
			s := storedJob(fmt.Sprint(age), msgstore.Job{IsHistory: true})
			s.Entry.Group, s.Entry.Job.Since = historyKey.Name, s.Entry.Job.Since-ticket.Time(age)
			page = append(page, s)
		}
		for range 2 { // a repeated restore replaces the first one
			a.restoreJobs(1, page...)
			a.expectHistory("", "4", "3", "2", "1")
		}
	})
}

func TestCopySelectsMessagesAndKeepsTheirIDs(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declareHistory(time.Hour, 0)
		c.declare(groupinfo.Declaration{Key: otherKey, MessageExpiry: 30 * time.Second})
		a.record("t:early")
		since := time.Now()
		a.record("t:1", "u:2", "t:3")
		a.recordWith(expiringIn(time.Second), "t:expired")
		period := groupinfo.Period{Since: since, Until: time.Now()}
		a.record("t:late")
		awaitTicks(60)
		for _, isDryRun := range []bool{true, false} {
			n, err := a.copyHistory(groupinfo.Copy{To: otherKey, Period: period, IsDryRun: isDryRun})
			a.must(err)
			expectEqual(c.t, "the counts", n, groupinfo.CopyCounts{Total: 4, Copied: 2, Skipped: 1, Expired: 1})
		}
		n, err := a.copyHistory(groupinfo.Copy{Topic: "u"})
		a.must(err)
		expectEqual(c.t, "the counts", n, groupinfo.CopyCounts{Total: 6, Copied: 1})
		w := a.join("w", durable2)
		w.complete("u:2")
		w.subscribe(otherKey)
		w.complete("t:1", "t:3")
		for _, m := range a.listHistory(period, "")[:3] {
			job := w.publishes[string(m.Message.Payload)]
			expectEqual(c.t, "the parts of the ID", []any{job.Message.ID, job.ReceivedAt}, []any{m.Message.ID, m.ReceivedAt})
		}
		a.expectHistory("", "t:early", "t:1", "u:2", "t:3", "t:expired", "t:late")
	})
}

func TestCopyLeavesRoomForPublishers(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declareHistory(time.Hour, 0)
		c.declare(groupinfo.Declaration{MaxMessages: 4})
		a.record("1", "2", "3", "4", "5")
		n, err := a.copyHistory(groupinfo.Copy{})
		expectEqual(c.t, "the error", err, groupinfo.ErrHalfFull)
		expectEqual(c.t, "the counts", n, groupinfo.CopyCounts{Total: 5, Copied: 2, Left: 3})
		expectEqual(c.t, "refused jobs", a.publish("a", "b"), 0)

		w, result := a.join("w", durable2), make(chan error, 1)
		go func() {
			_, err := a.copyHistory(groupinfo.Copy{})
			result <- err
		}()
		w.complete("1", "2", "a", "b", "1", "2", "3", "4", "5")
		a.must(<-result)
	})
}

func TestCopyReportsItsProgressWhileItWaitsForRoom(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declareHistory(time.Hour, 0)
		c.declare(groupinfo.Declaration{MaxMessages: 4})
		a.record("1", "2", "3", "4", "5")
		w, result := a.join("w", durable2), make(chan error, 1)
		var reported atomic.Pointer[groupinfo.CopyCounts]
		go func() {
			_, err := a.copyHistory(groupinfo.Copy{OnProgress: func(n groupinfo.CopyCounts) { reported.Store(&n) }})
			result <- err
		}()
		awaitTicks(1)
		whileWaiting := *reported.Load()
		w.complete("1", "2", "3", "4", "5")
		a.must(<-result)
		expectEqual(c.t, "the counts while waiting", whileWaiting, groupinfo.CopyCounts{Total: 5, Copied: 3, Left: 2}) // the worker holds one
		expectEqual(c.t, "the last counts", *reported.Load(), groupinfo.CopyCounts{Total: 5, Copied: 5})
	})
}

func TestInterruptedCopyContinues(t *testing.T) {
	for _, isTakenOver := range []bool{false, true} {
		withPair(t, func(c *testCluster, a, b *node) {
			c.declareHistory(time.Hour, 0)
			c.declare(groupinfo.Declaration{MaxMessages: 4})
			a.record("1", "2", "3", "4", "5")
			order := groupinfo.Copy{From: historyKey, To: workKey}
			_, err := a.copyHistory(order)
			expectEqual(c.t, "the error", err, groupinfo.ErrHalfFull)
			c.declare(groupinfo.Declaration{})
			next := a
			if isTakenOver {
				a.crash()
				b.adopt(a)
				next = b
			} else {
				a.restart()
				a.releaseHeld()
			}
			record, isInterrupted := next.FindCopy(order)
			expectEqual(c.t, "interrupted", isInterrupted, true)
			other, _ := next.FindCopy(groupinfo.Copy{From: historyKey, To: workKey, Topic: "1"})
			expectEqual(c.t, "the record of another copy", len(other), 0)

			order.Earlier = [][]byte{record}
			n, err := next.copyHistory(order)
			next.must(err)
			expectEqual(c.t, "the counts", n, groupinfo.CopyCounts{Total: 5, Copied: 3, CopiedBefore: 2})
			next.join("w", durable2).complete("1", "2", "3", "4", "5")
			_, isInterrupted = next.FindCopy(order)
			expectEqual(c.t, "interrupted at the end", isInterrupted, false)
			next.must(next.ForgetCopy(c.t.Context(), order))
			next.restart()
			record, _ = next.FindCopy(order)
			expectEqual(c.t, "the record at the end", len(record), 0)
		})
	}
}

func TestCopyCountsTheMessagesThatItMisses(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declareHistory(time.Hour, 0)
		a.record(numbered("m", 10)...)
		n, err := a.copyHistory(groupinfo.Copy{OnProgress: func(groupinfo.CopyCounts) { c.declareHistory(time.Hour, 3) }})
		a.must(err)
		expectEqual(c.t, "the counts", n, groupinfo.CopyCounts{Total: 10, Copied: 3, Missed: 7})
	})
}

func TestHistoryIsPurgedAndFollowsANewTopic(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declareHistory(time.Hour, 0)
		a.record("t:1", "u:2", "v:3", "t:4", "u:5")
		purged, err := a.Purge(c.t.Context(), historyKey, groupinfo.JobSelection{Topic: "u"})
		a.must(err)
		expectEqual(c.t, "purged messages", purged, 2)
		a.expectHistory("", "t:1", "v:3", "t:4")
		c.declare(groupinfo.NewHistory(otherKey, time.Hour))
		for to, want := range map[Key]groupinfo.Transfer{workKey: {}, otherKey: {Done: 2, Skipped: 1}} {
			moved, err := a.Move(c.t.Context(), historyKey, to, time.Time{})
			a.must(err)
			expectEqual(c.t, "moved messages", moved, want)
		}
		a.expectHistory("", "v:3")
	})
}

// entryCounter counts the entries that are read.
type entryCounter struct {
	Store
	entries atomic.Int64
}

func (s *entryCounter) ReadQueue(name message.SessionID, from uint64, limit int) ([]msgstore.Stored, error) {
	page, err := s.Store.ReadQueue(name, from, limit)
	s.entries.Add(int64(len(page)))
	return page, err
}

func (s *entryCounter) ListQueue(name message.SessionID, from uint64, limit int) ([]msgstore.Stored, error) {
	page, err := s.Store.ListQueue(name, from, limit)
	s.entries.Add(int64(len(page)))
	return page, err
}

func TestCostOfACopyDoesNotGrowWithTheHistory(t *testing.T) {
	const last = 1000
	var costs []int64
	for _, length := range []int{3000, 30_000} {
		withNode(t, func(c *testCluster, a *node) {
			store := &entryCounter{Store: a.store}
			a.cfg.Txns.Do(func(*txn.Tx) { a.cfg.Store = store })
			c.declareHistory(time.Hour, 0)
			for part := range slices.Chunk(numbered("old", length-last), last) {
				a.record(part...)
			}
			since := time.Now()
			a.record(numbered("new", last)...)
			awaitTicks(2)
			a.cfg.Txns.Do(func(*txn.Tx) {
				expectEqual(c.t, "bytes in memory", a.partitions[historyKey].segments[0].ChargedBytes(), 0)
			})
			before := store.entries.Load()
			n, err := a.copyHistory(groupinfo.Copy{Period: groupinfo.Period{Since: since}})
			a.must(err)
			expectEqual(c.t, "the counts", n, groupinfo.CopyCounts{Total: last, Copied: last})
			costs = append(costs, store.entries.Load()-before)
		})
	}
	if t.Log("entries read:", costs); costs[1] > costs[0] || costs[0] > 3*last { // a page is listed before it is read
		t.Errorf("the copies have read %v entries", costs)
	}
}
