package queue

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// payloadCounter counts the large messages that are read from a store.
type payloadCounter struct {
	Store
	reads *int
}

func (s payloadCounter) ReadQueue(id message.SessionID, from uint64, limit int) ([]Stored, error) {
	page, err := s.Store.ReadQueue(id, from, limit)
	for _, stored := range page {
		if stored.Message.IsLarge() {
			*s.reads++
		}
	}
	return page, err
}

func (s payloadCounter) ReadMessage(id message.ID) (*message.Message, error) {
	*s.reads++
	return s.Store.ReadMessage(id)
}

func newCountingRig(t *testing.T) (*rig, *int) {
	reads := new(int)
	return newWrappedRig(t, func(s Store) Store { return payloadCounter{s, reads} }), reads
}

// largeOffer is offerOf with QoS 1 and a large payload.
func largeOffer(n int) Delivery {
	d := offerOf(n)
	d.QoS, d.Message.Payload = 1, bytes.Repeat(d.Message.Payload, message.LargeSize)
	return d
}

// Jobs return inside a transaction, so the search for them must not read the other messages.
func TestReturningJobsReadsOnlyTheirPayloads(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r, reads := newCountingRig(t)
			defer r.stop()
			g := &fakeGroups{finished: map[fate.Action][]string{}}
			r.groups = g
			r.m.SetGroups(g)
			a := r.connect(OpenRequest{Subscriptions: func() []message.Subscription { return []message.Subscription{{Filter: "$share/g/t"}} }})
			job := largeOffer(1)
			job.Group, job.Filter, job.Job.Since = "g", "t", 1
			r.must(r.enqueue(job))
			for n := 2; n < 9; n++ {
				r.must(r.enqueue(largeOffer(n)))
			}
			pullAll(a)
			want := 0 // the job is in flight, and so in memory
			if restarts {
				detachDurable(a)
				r.restart()
				want = 1
			}
			g.hasOtherMember, *reads = true, 0
			if restarts {
				r.m.ReturnJobs()
			} else {
				detachDurable(a)
			}
			r.same([]string{string(job.Message.Payload)}, g.finished[fate.Return])
			if *reads != want {
				t.Errorf("restart %v: %d payloads were read, want %d", restarts, *reads, want)
			}
		})
	}
}

func TestMergeOfOmittedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, reads := newCountingRig(t)
		owner := newRig(t, true)
		defer source.stop()
		defer owner.stop()
		a := source.connect(OpenRequest{})
		owner.open(unlimited(), false)
		owner.must(owner.enqueue(largeOffer(1))) // waits here, and is in flight there
		source.must(errors.Join(source.enqueue(largeOffer(1)), source.enqueue(largeOffer(2))))
		pullAll(a)
		synctest.Wait()

		page, second := source.export(9)[0], largeOffer(2).Message
		needed, err := owner.m.ListNeeded(sid, &page)
		if err != nil || len(needed) != 1 || needed[0].ID != second.ID || *reads != 0 {
			t.Fatalf("the owner needs %v, and the source has read %d payloads; error %v", needed, *reads, err)
		}
		if err := owner.m.Merge(t.Context(), sid, page); !errors.Is(err, ErrChanged) {
			t.Fatalf("a merge without a needed message returned %v", err)
		}
		page.Fill(map[message.ID]*message.Message{second.ID: second})
		owner.merge(page)
		owner.restart()
		want := []string{string(largeOffer(1).Message.Payload), string(second.Payload)}
		owner.same(want, payloadsOf(pullAll(owner.connect(OpenRequest{}))))
	})
}
