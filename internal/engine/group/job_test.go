package group

import (
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

var allJobs = groupinfo.JobSelection{Topic: "#"}

// listJobs returns up to limit jobs.
func (n *node) listJobs(s groupinfo.JobSelection, from groupinfo.JobPosition, limit int) (jobs []groupinfo.ListedJob) {
	n.t.Helper()
	n.must(n.ListJobs(n.t.Context(), workKey, s, from, func(j groupinfo.ListedJob) bool {
		jobs = append(jobs, j)
		return len(jobs) < limit
	}))
	return jobs
}

// expectJobs reads a list in pages of one job, and compares the payloads and states.
func (n *node) expectJobs(s groupinfo.JobSelection, want ...string) {
	n.t.Helper()
	var got []string
	for page := n.listJobs(s, groupinfo.JobPosition{}, 2); len(page) > 0; {
		got = append(got, string(page[0].Message.Payload)+" "+string(page[0].State))
		if len(page) == 1 {
			break
		}
		page = n.listJobs(s, groupinfo.JobPosition{State: page[1].State, ID: page[1].ID}, 2)
	}
	expectEqual(n.t, "the jobs", got, want)
}

func (n *node) expectCancelled(s groupinfo.JobSelection, want groupinfo.JobTally) {
	n.t.Helper()
	for _, isDryRun := range []bool{true, false} {
		got, err := n.CancelJobs(n.t.Context(), workKey, s, isDryRun)
		n.must(err)
		expectEqual(n.t, "the result of the cancellation", got, want)
	}
	rest()
}

// addDelayedJob adds a message that is due in an hour.
func (n *node) addDelayedJob(mountpoint, name string) {
	n.published++
	msg := &message.Message{ID: message.ID{Origin: n.id, Sequence: n.published}, Mountpoint: mountpoint, Topic: name, QoS: 2, Payload: []byte(name)}
	n.cfg.Txns.Do(func(tx *txn.Tx) { n.Delayed().Add(tx, msg, tx.Time()+toTicketTime(time.Hour), dispatch.Random, nil) })
	rest()
}

func (w *client) askForRetry(payload, text string) {
	w.expect(payload)
	w.n.must(w.RecordRequest(w.publishes[payload].PacketID, queue.RequestRetry, queue.Failure{Text: text}))
	w.acknowledge(payload)
}

// addJobInEachState returns the member that has a job.
func (n *node) addJobInEachState() *client {
	n.addDead("dead")
	n.c.declare(groupinfo.Declaration{Window: 1, RetryDelay: time.Hour, MaxRetryDelay: time.Hour})
	w := n.join("w", durable2)
	n.publish("failed")
	w.askForRetry("failed", "the database is down")
	n.publish("running", "first")
	time.Sleep(time.Second)
	n.publishWith(func(a *Arrival) {
		a.Message.Properties = &message.Properties{User: []message.UserProperty{{Name: message.JobKeyProperty, Value: "order-1"}}}
	}, "second")
	w.expect("running")
	n.addDelayedJob("", "later")
	n.addDelayedJob("other", "foreign")
	return w
}

func TestJobsAreListedInEachState(t *testing.T) {
	withNode(t, func(_ *testCluster, a *node) {
		a.addJobInEachState()
		want := []string{"running with_worker", "failed retrying", "first waiting", "second waiting", "dead dead_letter", "later delayed"}
		a.expectJobs(groupinfo.JobSelection{}, want...)
		jobs := a.listJobs(allJobs, groupinfo.JobPosition{}, 10)
		for i, j := range jobs {
			a.expectJobs(groupinfo.JobSelection{ID: j.JobID}, want[i])
		}
		a.expectJobs(groupinfo.JobSelection{State: groupinfo.JobWaiting}, want[2:4]...)
		a.expectJobs(groupinfo.JobSelection{Key: "order-1"}, want[3])
		a.expectJobs(groupinfo.JobSelection{AnyOf: groupinfo.JoinFilters([]string{"dead", "running"})}, want[0], want[4])
		a.expectJobs(groupinfo.JobSelection{Since: jobs[3].Accepted}, want[3], want[5])
		a.expectJobs(groupinfo.JobSelection{State: groupinfo.JobWaiting, Until: jobs[3].Accepted}, want[2])

		a.restart()
		failed := a.listJobs(groupinfo.JobSelection{State: groupinfo.JobRetrying}, groupinfo.JobPosition{}, 1)[0]
		expectEqual(a.t, "the last attempt", []any{failed.Attempts, failed.Member, failed.Error}, []any{1, "w", "the database is down"})
	})
}

func TestFirstPageOfJobsReadsNoBacklog(t *testing.T) {
	var reads []int64
	for _, size := range []int{1000, 20_000} {
		withNode(t, func(_ *testCluster, a *node) {
			store := countEntries(a)
			for part := range slices.Chunk(numbered("job", size), 1000) {
				a.publish(part...)
			}
			awaitTicks(3)
			store.entries.Store(0)
			expectEqual(a.t, "the rows", len(a.listJobs(groupinfo.JobSelection{}, groupinfo.JobPosition{}, 101)), 101)
			reads = append(reads, store.entries.Load())
		})
	}
	if reads[1] > reads[0] {
		t.Errorf("the first page has read %d entries of a small backlog, and %d of a large one", reads[0], reads[1])
	}
}

func TestCancelEndsOnlyJobsThatHaveNotBegun(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		w := a.addJobInEachState()
		dead := a.listDead("")[0]
		a.expectCancelled(groupinfo.JobSelection{ID: dead.JobID}, groupinfo.JobTally{Dead: 1})
		a.expectCancelled(groupinfo.JobSelection{Key: "order-1"}, groupinfo.JobTally{Done: 1})
		a.expectCancelled(allJobs, groupinfo.JobTally{Done: 3, Attempted: 1, Begun: 1})
		w.acknowledge("running")
		w.expect()
		a.restart()
		a.expectJobs(allJobs, "dead dead_letter")
		c.expect(figures{completed: 1, dead: 1})
		expectEqual(a.t, "cancelled jobs", a.report().Cancelled, 4)
		expectEqual(a.t, "delayed messages of another mountpoint", a.Delayed().CountDelayed(), 1)
	})
}

func TestCancelTakesAnUnsentJobFromItsMember(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		w := b.join("w", durable2)
		a.publish("unsent")
		b.expectJobs(allJobs, "unsent with_worker")
		b.expectCancelled(allJobs, groupinfo.JobTally{Done: 1})
		w.expect()
		c.expect(figures{})
		a.publish("next")
		w.complete("next")
	})
}

func TestRetryEndsThePause(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{RetryDelay: time.Hour, MaxRetryDelay: time.Hour})
		retry := func(topic string) {
			got, err := a.RetryJobs(a.t.Context(), workKey, groupinfo.JobSelection{Topic: topic}, false)
			a.must(err)
			expectEqual(a.t, "the result of the retry", got, groupinfo.JobTally{Done: 1, Attempted: 1})
			rest()
		}
		w := a.join("w", durable2)
		for _, payload := range []string{"stays", "retried"} {
			a.publish(payload)
			w.askForRetry(payload, "")
		}
		retry("retried")
		w.expect("retried")

		w.disconnect() // the job is bound to this member, and waits in its queue
		w = a.join("w", durable2)
		w.expect()
		retry("retried")
		w.complete("retried")
		c.expect(figures{retrying: 1, completed: 1})
	})
}

func TestNothingNewIsStoredBeforeTheUpgradeIsFinalized(t *testing.T) {
	withNode(t, func(_ *testCluster, a *node) {
		a.cfg.Txns.Do(func(*txn.Tx) { a.cfg.IsFinalized = func() bool { return false } })
		a.addJobInEachState()
		_, err := a.CancelJobs(a.t.Context(), workKey, allJobs, false)
		expectEqual(a.t, "the error", err, groupinfo.ErrNotFinalized)
		failed := a.listJobs(groupinfo.JobSelection{State: groupinfo.JobRetrying}, groupinfo.JobPosition{}, 1)[0]
		expectEqual(a.t, "the last attempt", failed.Member+failed.Error, "")
	})
}

func TestPurgeAndMoveStopAtATime(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{Key: otherKey})
		var limits []time.Time
		for _, payload := range []string{"t:purged", "t:moved", "t:new"} {
			limits = append(limits, time.Now())
			a.publish(payload)
			time.Sleep(time.Second)
		}
		purged, err := a.Purge(a.t.Context(), workKey, groupinfo.JobSelection{Until: limits[1]})
		a.must(err)
		moved, err := a.Move(a.t.Context(), workKey, otherKey, limits[2])
		a.must(err)
		expectEqual(a.t, "the results", []any{purged, moved}, []any{1, groupinfo.Transfer{Done: 1}})
		a.expectJobs(allJobs, "t:new waiting")
	})
}

func TestCountOfCancelledJobsIsOptional(t *testing.T) {
	for _, c := range []groupinfo.Counters{{Accepted: 1}, {Accepted: 2, Cancelled: 2}, {Accepted: 3, Moved: 1, Cancelled: 2}} {
		r := &fields.Reader{Rest: tallies{7: c}.appendTo(appendCounters(nil, c))}
		expectEqual(t, "the counters", []any{readCounters(r), readTallies(r)}, []any{c, tallies{7: c}})
	}
}
