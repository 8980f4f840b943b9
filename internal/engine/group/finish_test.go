package group

import (
	"math"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// The member has received the job "job" from another node.
func TestJobLeavesItsMember(t *testing.T) {
	type rules = groupinfo.Declaration
	type step = func(*client)
	var (
		acknowledge = func(w *client) { w.acknowledge("job") }
		reject      = func(w *client) { w.reject("job") }
		pubrec      = func(w *client) { w.n.must(w.Pubrec(w.publishes["job"].PacketID, packet.Success)); w.read() }
		resume      = func(w *client) {
			next := w.n.join("w", durable2)
			w.n.must(next.Pubcomp(w.publishes["job"].PacketID))
			next.read()
		}
		release = func(w *client) {
			_, _, err := w.n.ReleaseJobs(w.n.t.Context(), workKey, "w", time.Time{}, false)
			w.n.must(err)
		}
		undeclare  = func(w *client) { w.n.join("other", durable1); w.n.c.undeclare() }
		hang       = func(*client) { awaitTicks(5) }
		tooLarge   = func(w *client) { w.Discard(new(w.publishes["job"])); w.read() }
		disconnect = (*client).disconnect
		endSession = (*client).endSession
	)
	request := func(r queue.JobRequest) step {
		return func(w *client) { w.n.must(w.RecordRequest(w.publishes["job"].PacketID, r, queue.Failure{})) }
	}
	retry, bury, dead := request(queue.RequestRetry), request(queue.RequestDeadLetter), figures{dead: 1}
	for name, tc := range map[string]struct {
		profile     profile
		rules       rules
		steps       []step
		want        figures
		reason      string
		unconfirmed int
	}{
		"acknowledged":              {durable2, rules{}, []step{acknowledge}, figures{completed: 1}, "", 0},
		"rejected":                  {clean2, rules{}, []step{reject}, dead, "rejected", 0},
		"rejected with retries":     {clean2, rules{RetriesRejected: true, RetryDelay: time.Hour}, []step{reject}, figures{retrying: 1}, "", 0},
		"rejected at the limit":     {clean1, rules{RetriesRejected: true, DeliveryLimit: 1}, []step{reject}, dead, "delivery_limit", 0},
		"retry requested":           {durable2, rules{RetryDelay: time.Hour}, []step{retry, acknowledge}, figures{retrying: 1}, "", 0},
		"retry, then session ends":  {clean2, rules{}, []step{retry, disconnect}, figures{waiting: 1}, "", 0},
		"dead letter requested":     {durable2, rules{RetriesRejected: true}, []step{bury, acknowledge}, dead, "rejected", 0},
		"offline at QoS 1":          {durable1, rules{}, []step{disconnect}, figures{waiting: 1}, "", 0},
		"offline with a pause":      {durable1, rules{RetryDelay: time.Hour}, []step{disconnect}, figures{retrying: 1}, "", 0},
		"offline at QoS 2":          {durable2, rules{DeliveryLimit: 2}, []step{disconnect}, figures{inFlight: 1}, "", 0},
		"offline at the limit":      {durable2, rules{DeliveryLimit: 1}, []step{disconnect}, dead, "delivery_limit", 0},
		"offline, unconfirmed=dead": {durable2, rules{BuriesUnconfirmed: true}, []step{disconnect}, dead, "unconfirmed", 1},
		"resumed":                   {durable2, rules{}, []step{pubrec, disconnect, resume}, figures{completed: 1}, "", 1},
		"resumed, unconfirmed=dead": {durable2, rules{BuriesUnconfirmed: true}, []step{pubrec, disconnect, resume}, dead, "unconfirmed", 1},
		"ended at QoS 1":            {durable1, rules{}, []step{endSession}, figures{waiting: 1}, "", 0},
		"ended at QoS 2":            {durable2, rules{}, []step{endSession}, dead, "session_ended", 0},
		"ended after PUBREC":        {durable2, rules{}, []step{pubrec, endSession}, dead, "session_ended", 1},
		"ended, not declared":       {durable2, rules{}, []step{undeclare, pubrec, endSession}, dead, "session_ended", 1},
		"timed out":                 {durable2, rules{AckTimeout: 3 * time.Second}, []step{hang, disconnect, hang}, dead, "ack_timeout", 0},
		"offline within the time":   {durable2, rules{AckTimeout: time.Second}, []step{disconnect, hang}, figures{inFlight: 1}, "", 0},
		"released at QoS 1":         {durable1, rules{}, []step{release}, figures{waiting: 1}, "", 0},
		"released at QoS 2":         {durable2, rules{}, []step{release}, dead, "operator", 0},
		"too large":                 {durable2, rules{}, []step{tooLarge}, dead, "too_large", 0},
		"too large by topic":        {durable2, rules{Policy: byTopic}, []step{tooLarge}, dead, "too_large", 0},
	} {
		t.Run(name, func(t *testing.T) {
			withPair(t, func(c *testCluster, a, b *node) {
				c.declare(tc.rules)
				w := b.join("w", tc.profile)
				a.publish("job")
				w.expect("job")
				for _, step := range tc.steps {
					step(w)
				}
				awaitTicks(2)
				c.expect(tc.want)
				expectEqual(c.t, "unconfirmed jobs", int(b.report().Unconfirmed), tc.unconfirmed)
				expectEqual(c.t, "warnings", b.log.count(), tc.unconfirmed)
				expectEqual(c.t, "unsettled jobs", a.cfg.Outboxes.CountDispatched(), 0)
				for _, d := range b.listDead("") {
					expectEqual(c.t, "the dead letter", []string{d.Reason, d.Member}, []string{tc.reason, "w"})
				}
			})
		})
	}
}

// A planned stop waits for a silent member only if its exchange is fragile.
func TestStopWaitsForAJobThatWouldBecomeADeadLetter(t *testing.T) {
	for name, tc := range map[string]struct {
		profile                          profile
		buries, hasSentPubrec, isFragile bool
	}{
		"before PUBREC":        {durable2, true, false, true},
		"after PUBREC":         {durable2, true, true, true},
		"unconfirmed=complete": {durable2, false, true, false},
		"QoS 1":                {durable1, true, false, false},
		"clean session":        {clean2, false, false, true},
		"clean session, QoS 1": {clean1, false, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			withPair(t, func(c *testCluster, a, b *node) {
				c.declare(groupinfo.Declaration{BuriesUnconfirmed: tc.buries})
				w := b.join("w", tc.profile)
				a.publish("job")
				w.expect("job")
				if tc.hasSentPubrec {
					b.must(w.Pubrec(w.publishes["job"].PacketID, packet.Success))
					w.read()
				}
				expectEqual(c.t, "IsFragile", w.CountExchanges().IsFragile, tc.isFragile)
			})
		})
	}
}

func TestJobOfACleanMemberWhoseNodeIsLost(t *testing.T) {
	for p, want := range map[profile]figures{clean1: {waiting: 1}, clean2: {dead: 1}} {
		withPair(t, func(c *testCluster, a, b *node) {
			w := b.join("w", p)
			a.publish("job")
			w.expect("job")
			b.crash()
			b.set(func(c *conditions) { c.isRemoved = true })
			c.expect(want)
			expectEqual(c.t, "jobs that may be lost", int(a.lost.Value()), want.dead)
		})
	}
}

// The dispatcher restarts without the answer to its offer, and the member's session ends meanwhile.
func TestSearchFindsOutWhetherAFormerMemberHadTheJob(t *testing.T) {
	for _, hasArrived := range []bool{true, false} {
		withPair(t, func(c *testCluster, a, b *node) {
			w, want := b.join("w", durable1), figures{waiting: 1}
			a.publish("first")
			w.complete("first")
			a.set(func(c *conditions) { c.losesOffers, c.losesAnswers = !hasArrived, hasArrived })
			if a.publish("job"); hasArrived {
				w.complete("job")
				want = figures{completed: 1}
			}
			a.crash()
			w.endSession()
			a.set(func(c *conditions) { c.losesOffers, c.losesAnswers = false, false })
			a.restart()
			awaitTicks(1)
			want.completed++
			c.expect(want)
		})
	}
}

func TestOnlyABoundJobWaitsForItsSearch(t *testing.T) {
	for p, want := range map[profile]figures{durable1: {waiting: 1}, durable2: {inFlight: 1}} {
		withPair(t, func(c *testCluster, a, b *node) {
			w := b.join("w", p)
			a.set(func(c *conditions) { c.losesOffers = true })
			a.publish("job")
			a.crash()
			w.endSession()
			b.crash()
			a.restart()
			c.expect(want)
		})
	}
}

// A client may finish a job of its previous connection before the job is sent again. Its acknowledgement counts then, so its request
// has to count too. Otherwise a failed job would be completed.
func TestRequestBeforeTheJobIsSentAgain(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{RetryDelay: time.Hour, Window: 2})
		first := a.join("w", durable2)
		a.publish("job")
		first.expect("job")
		first.disconnect()
		second, pid := a.join("w", durable2), first.publishes["job"].PacketID
		second.expect()
		a.publish("never sent")
		second.expect()
		expectEqual(c.t, "a request for an unsent job", second.RecordRequest(pid+1, queue.RequestRetry, queue.Failure{}), queue.ErrNoSuchJob)
		expectEqual(c.t, "a request on the old connection", first.RecordRequest(pid, queue.RequestRetry, queue.Failure{}), queue.ErrNoSuchJob)
		a.must(second.RecordRequest(pid, queue.RequestRetry, queue.Failure{}))
		second.publishes = first.publishes
		second.acknowledge("job")
		c.expect(figures{retrying: 1, inFlight: 1})
	})
}

// A timeout would close the connection during a job that may take any time.
func TestAckTimeoutBeginsAfterTheJobOfAGroupWithoutOne(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{AckTimeout: 5 * time.Second})
		c.declare(groupinfo.Declaration{Key: otherKey})
		w := a.join("w", durable1)
		w.subscribe(otherKey)
		a.publishWith(func(a *Arrival) { a.Key = otherKey }, "long")
		a.publish("short")
		w.expect("long", "short")
		awaitTicks(20)
		w.acknowledge("long")
		awaitTicks(4)
		a.must(w.RecordRequest(w.publishes["short"].PacketID, queue.RequestMoreTime, queue.Failure{}))
		awaitTicks(4)
		expectEqual(c.t, "closed within the time", w.isClosed(), false)
		awaitTicks(3)
		expectEqual(c.t, "closed after the time", w.isClosed(), true)
	})
}

func TestCountOfAttemptsDoesNotOverflow(t *testing.T) {
	for failures, want := range map[uint16]int{0: 2, math.MaxUint16: math.MaxUint16} {
		withNode(t, func(c *testCluster, a *node) {
			a.restoreJobs(1, storedJob("job", msgstore.Job{Failures: failures}))
			w := a.join("w", durable2)
			w.expect("job")
			a.must(w.RecordRequest(w.publishes["job"].PacketID, queue.RequestRetry, queue.Failure{}))
			w.acknowledge("job")
			w.expect("job")
			w.reject("job")
			d := a.listDead("")[0]
			expectEqual(c.t, "attempts and code", []int{d.Attempts, int(d.Code)}, []int{want, int(packet.UnspecifiedError)})
		})
	}
}

func TestJobThatNoMemberMayRead(t *testing.T) {
	for _, isDeclared := range []bool{true, false} {
		withNode(t, func(c *testCluster, a *node) {
			w, offline := a.join("w", durable1), a.join("offline", durable1)
			if offline.disconnect(); !isDeclared {
				c.undeclare()
			}
			a.restoreJobs(1, storedJob("secret", msgstore.Job{Refusers: []uint64{dispatch.Hash("w")}}), storedJob("open", msgstore.Job{}))
			w.complete("open")
			c.expect(figures{waiting: 1, completed: 1})
			offline.endSession()
			c.expect(figures{dead: 1, completed: 1})
			a.expectDead("secret not_authorized")
		})
	}
}

func TestJobThatExpiresInTheQueueOfItsMemberIsDropped(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		w := a.join("w", clean2)
		a.publishWith(expiringIn(time.Second), "job")
		awaitTicks(2)
		w.expect()
		c.expect(figures{dropped: 1})
	})
}

func TestTicketsOfAFormerMemberOutliveItsNode(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		for _, id := range []string{"first", "second"} {
			w := b.join(id, durable2)
			a.publish("job")
			w.complete("job")
			w.endSession()
		}
		b.restart()
		a.must(a.InheritNotes(b.id, b.store))
		for _, n := range c.nodes {
			for id, want := range map[string]int{"first": 1, "second": 1, "unknown": 0} {
				expectEqual(c.t, "runs in the tickets of "+id, len(n.FormerTickets(message.SessionID{ClientID: id})), want)
			}
		}
	})
}
