package queue

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// fakeGroups records the jobs that have left the queue.
type fakeGroups struct {
	hasOtherMember bool
	finished       map[fate.Action][]string
}

func (g *fakeGroups) FinishJob(_ *txn.Tx, _ message.SessionID, job *Stored, end JobEnd) {
	o := fate.Decide(end.Event, end.Job, nil).Action
	g.finished[o] = append(g.finished[o], string(job.Message.Payload))
}

func (g *fakeGroups) WantsBack(*txn.Tx, message.SessionID, string, string, bool) bool {
	return g.hasOtherMember
}
func (*fakeGroups) OnJobMerged(*txn.Tx, message.SessionID, *Stored)   {}
func (*fakeGroups) OnJobOutdated(*txn.Tx, message.SessionID, *Stored) {}
func (*fakeGroups) OnHandedOver(*txn.Tx, message.SessionID)           {}

func (*fakeGroups) OnAttemptFailed(*txn.Tx, message.SessionID, *Stored, FailedAttempt) {}

func (*fakeGroups) EndMember(*txn.Tx, message.SessionID, ticket.Set) {}
func (*fakeGroups) OnCapacityChanged(message.SessionID)              {}
func (*fakeGroups) FindDeclaration(*Stored) *groupinfo.Declaration   { return nil }
func (*fakeGroups) CountWaiting() int64                              { return 0 }

// The member holds "1" in flight with QoS 1, "2" in flight with QoS 2, and "3" unsent. "4" is not a job.
func TestJobsLeaveTheirMember(t *testing.T) {
	type outcomes = map[fate.Action][]string
	ended := outcomes{fate.Return: {"1", "3"}, fate.Bury: {"2"}}
	for name, c := range map[string]struct {
		event        func(*rig, *Attachment, *fakeGroups)
		want         outcomes
		isStoredOnly bool
	}{
		"acknowledged": {func(r *rig, a *Attachment, _ *fakeGroups) {
			r.must(errors.Join(a.Puback(1), a.Pubrec(2, packet.UnspecifiedError)))
			r.expect(a, "3", "4")
		}, outcomes{fate.Complete: {"1", "3"}, fate.Bury: {"2"}}, false},
		"session ends":                 {func(r *rig, _ *Attachment, _ *fakeGroups) { r.m.Delete(sid) }, ended, false},
		"clean start elsewhere":        {func(r *rig, _ *Attachment, _ *fakeGroups) { r.m.DeleteMoved(sid, alwaysTheirs) }, ended, false},
		"session ends after a restart": {func(r *rig, _ *Attachment, _ *fakeGroups) { r.restart(); r.m.Delete(sid) }, ended, true},
		"session ends on a bad disk":   {endDuringReadErrors, ended, true},
		"stalled":                      {func(r *rig, _ *Attachment, _ *fakeGroups) { r.m.ReturnUnsentJobs(sid) }, outcomes{fate.Return: {"3"}}, false},
		"permission lost":              {func(_ *rig, a *Attachment, _ *fakeGroups) { a.Restrict(allBut("g")) }, outcomes{fate.Return: {"3"}}, false},
		"offline": {func(r *rig, a *Attachment, _ *fakeGroups) {
			detachDurable(a)
			r.restart()
			r.m.ReturnJobs()
			r.expect(r.connect(OpenRequest{}), "2", "4")
		}, outcomes{fate.Return: {"1", "3"}, fate.Complete: {"2"}}, true},
		"offline without another member": {func(_ *rig, a *Attachment, g *fakeGroups) { g.hasOtherMember = false; detachDurable(a) }, outcomes{}, true},
		"another member comes later": {func(r *rig, a *Attachment, g *fakeGroups) {
			g.hasOtherMember = false
			detachDurable(a)
			r.restart()
			r.m.ReturnJobs()
			g.hasOtherMember = true
			r.m.ReturnJobs()
		}, outcomes{fate.Return: {"1", "3"}}, true},
		"moved": {func(r *rig, _ *Attachment, _ *fakeGroups) {
			token := r.export(9)[0].Token
			r.m.ReturnUnsentJobs(sid)
			r.must(r.m.DeleteExported(sid, token, alwaysTheirs))
		}, outcomes{}, true},
	} {
		for _, disk := range []bool{true, false} {
			if c.isStoredOnly && !disk {
				continue
			}
			t.Run(fmt.Sprintf("%s, disk %v", name, disk), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r, g := newRig(t, disk), &fakeGroups{hasOtherMember: true, finished: outcomes{}}
					defer r.stop()
					r.groups = g
					r.m.SetGroups(g)
					c.event(r, r.dispatchJobs(), g)
					if d := cmp.Diff(c.want, g.finished); d != "" {
						t.Error(d)
					}
				})
			})
		}
	}
}

func (r *rig) dispatchJobs() *Attachment {
	a := r.connect(OpenRequest{Subscriptions: func() []message.Subscription { return []message.Subscription{{Filter: "$share/g/t"}} }})
	for i, qos := range []byte{1, 2, 2} {
		d := offerOf(i + 1)
		d.QoS, d.Group, d.Filter, d.Job.Since = qos, "g", "t", 1
		r.must(r.enqueue(d))
	}
	r.offer(4)
	r.same([]string{"1", "2"}, payloadsOf(pullAll(a)))
	return a
}

// The acknowledgement releases an owned message, but its group gets the job only with the next transaction.
func TestFinishedJobKeepsItsOwnedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, g := newRig(t, false), &fakeGroups{finished: map[fate.Action][]string{}}
		defer r.stop()
		r.m.SetGroups(g)
		a := r.connect(OpenRequest{})
		var memory message.Memory
		memory.New() // the first message has no block
		newMessage := func(payload string) *message.Message {
			m := memory.New()
			m.Topic, m.QoS, m.Payload = "t", 1, memory.Copy([]byte(payload))
			return m
		}
		d := Delivery{Message: newMessage("job"), QoS: 1, Group: "g", Filter: "t", Clean: true, Owned: true}
		d.Job.Since = 1
		r.must(r.enqueue(d))
		memory.Release()
		out := pullAll(a)[0]
		out.Release()
		r.must(a.Reject(out.PacketID, packet.UnspecifiedError))
		for range 100 {
			newMessage("new")
		}
		pullAll(a)
		r.same([]string{"job"}, g.finished[fate.Bury])
	})
}

// A job that returns gets a new ticket, so the merge could no longer show that the former owner has completed it.
func TestJobInDoubtStaysUntilTheSourcesHaveAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, g := newRig(t, true), &fakeGroups{hasOtherMember: true, finished: map[fate.Action][]string{}}
		defer r.stop()
		r.m.SetGroups(g)
		r.reopen(OpenRequest{SourcesUntil: 20, Stamp: 20, WillFetch: true})
		for i := 1; i <= 2; i++ {
			d := offerOf(i)
			d.QoS, d.Group, d.Filter, d.Job.Since, d.Stamp = 1, "g", "t", 1, uint64(10*i)
			r.must(r.enqueue(d))
		}
		r.m.ReturnJobs()
		r.same([]string{"2"}, g.finished[fate.Return])
		r.m.SetMissing(sid, 20, alwaysTheirs)
		r.same([]string{"2"}, g.finished[fate.Return])
		r.m.SetMissing(sid, 0, alwaysTheirs)
		r.same([]string{"2", "1"}, g.finished[fate.Return])
	})
}

type failingReads struct {
	Store
	fails atomic.Bool
}

func (s *failingReads) ListQueue(id message.SessionID, from uint64, limit int) ([]Stored, error) {
	if s.fails.Load() {
		return nil, msgstore.ErrUnavailable
	}
	return s.Store.ListQueue(id, from, limit)
}

func endDuringReadErrors(r *rig, _ *Attachment, _ *fakeGroups) {
	r.restart()
	store := &failingReads{Store: r.m.cfg.Store}
	store.fails.Store(true)
	r.m.cfg.Store = store
	r.m.Delete(sid)
	time.Sleep(time.Minute)
	if _, err := r.m.Open(OpenRequest{ID: sid, Durable: true}); !errors.Is(err, errUnreadJobs) {
		r.t.Fatalf("opening the next session: %v", err)
	}
	q := r.m.Get(sid)
	store.fails.Store(false)
	<-q.unregistered.Done()
}

// After a reconnect the worker may get one job at a time. Many clients begin their work at PUBREL, so the older job has to come first.
func TestReceivedJobKeepsItsTurnAfterAReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true)
		defer r.stop()
		r.m.SetGroups(&fakeGroups{finished: map[fate.Action][]string{}})
		open := OpenRequest{Subscriptions: func() []message.Subscription { return []message.Subscription{{Filter: "$share/g/t"}} }}
		a := r.connect(open)
		for i := range 2 {
			d := offerOf(i + 1)
			d.QoS, d.Group, d.Filter, d.Job.Since = 2, "g", "t", 1
			r.must(r.enqueue(d))
		}
		sent := pullAll(a)
		r.same([]string{"1", "2"}, payloadsOf(sent))
		r.must(a.Pubrec(sent[0].PacketID, packet.Success))
		pullAll(a) // stores the PUBREC
		synctest.Wait()
		detachDurable(a)
		if first := pullAll(r.connect(open))[0]; !first.Pubrel || first.PacketID != sent[0].PacketID {
			t.Errorf("the first packet is %+v", first)
		}
	})
}
