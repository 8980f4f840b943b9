package outbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

// rig is a Manager whose Network the test controls. The transaction lock guards its fields.
type rig struct {
	*Manager
	t       *testing.T
	store   *msgstore.Store
	replica *storetest.Replica
	stop    func()

	owner                   message.NodeID
	isDown, hasEnded, drops bool
	isBehind                bool      // a reader
	answers                 []*Parcel // of the open offers
	last                    Offered
	events                  []string
	added                   uint64
}

func withRig(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, owner: 1, stop: func() {}}
		r.store, r.replica = storetest.Open(t)
		r.restart()
		defer func() { r.stop() }()
		test(t, r)
	})
}

func (r *rig) restart() {
	r.stop()
	m, err := New(Config{
		Txns: txn.New(r.store), Store: r.store, Network: r, MaxBytes: 1000, Settings: r,
		Losses: loss.New(1), Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		r.t.Fatal(err)
	}
	m.SetGroups(r)
	ctx, cancel := context.WithCancel(r.t.Context())
	r.Manager, r.answers, r.stop = m, nil, func() { cancel(); synctest.Wait() }
	go m.Run(ctx)
	synctest.Wait()
}

func (r *rig) Locate(Target) (message.NodeID, bool) { return r.owner, !r.isDown }
func (r *rig) DropsWhenSpoolIsFull() bool           { return r.drops }

func (*rig) OnJobUnderway(*msgstore.Stored, message.NodeID)            {}
func (*rig) OnJobLeft(*txn.Tx, *msgstore.Stored, message.NodeID, bool) {}

func (*rig) IsMisdirected(*msgstore.Stored, message.NodeID) bool { return false }

func (r *rig) OnUndelivered(_ *txn.Tx, _ Target, job *msgstore.Stored, mayHaveArrived bool) {
	r.events = append(r.events, fmt.Sprintf("back %d, may have arrived: %v", job.Message.ID.Sequence, mayHaveArrived))
}

func (r *rig) HasEnded(Target, msgstore.Address) bool { return r.hasEnded }

func (r *rig) SendOffer(node message.NodeID, o *Offer, _ wake.Waker, p *Parcel) bool {
	e, text := o.Entries[0], fmt.Sprintf("offer %d to %d", o.Message.ID.Sequence, node)
	if !e.Follows.IsZero() && e.Follows == r.last.Ticket.ID {
		text += " follows"
	}
	if e.InDoubt {
		text += " in doubt"
	}
	r.last, r.answers, r.events = e, append(r.answers, p), append(r.events, text)
	return true
}

func (r *rig) change(fn func()) { r.cfg.Txns.Do(func(*txn.Tx) { fn() }) }

func sessionTarget() Target {
	return Target{Kind: ToSession, Session: message.SessionID{ClientID: "c"}}
}

func (r *rig) add(to Target, isStored bool) (err error) {
	r.added++
	n := r.added
	it := &disklist.Item{IsStored: isStored, Done: func(err error, _ wake.Waker) {
		r.change(func() { r.events = append(r.events, fmt.Sprintf("ack %d %v", n, err == nil)) })
	}}
	it.Message = &message.Message{ID: message.ID{Origin: 1, Sequence: n}, Topic: "t", QoS: 2, Payload: make([]byte, 500)}
	if to.Kind == ToGroups {
		it.Entry.Job.Since = 1
	}
	r.cfg.Txns.Do(func(tx *txn.Tx) {
		if err = r.Check(tx, to); err == nil {
			r.Add(tx, to, it, 1)
		}
	})
	synctest.Wait()
	return err
}

func (r *rig) answer(list ...Answer) {
	for _, a := range list {
		var p *Parcel
		r.change(func() { p, r.answers = r.answers[0], r.answers[1:] })
		p.Answer(a, wake.Waker{})
	}
}

// takeEvents returns the events up to the next sweep.
func (r *rig) takeEvents() (got []string) {
	time.Sleep(2 * sweepInterval)
	synctest.Wait()
	r.change(func() { got, r.events = r.events, nil })
	return got
}

func (r *rig) expect(want ...string) {
	r.t.Helper()
	if got := r.takeEvents(); !slices.Equal(got, want) {
		r.t.Fatalf("got %q, want %q", got, want)
	}
}

func (r *rig) countLosses() uint64 { return r.cfg.Losses.Total(time.Hour).Total.Sum() }

func TestRefusedEntriesAreOfferedAgainInOrder(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		defer r.replica.Stall()() // none of this needs the disk
		r.add(sessionTarget(), false)
		r.add(sessionTarget(), false)
		r.answer(Refused)
		r.add(sessionTarget(), false)
		r.expect("offer 1 to 1", "offer 2 to 1 follows")
		r.answer(Refused)
		r.expect("offer 1 to 1")
		r.answer(Accepted)
		r.expect("offer 2 to 1", "offer 3 to 1 follows", "ack 1 true")
	})
}

func TestOneTransactionTakesALimitedNumberOfAnswers(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		for range txn.VisitsPerTx + 1 {
			r.add(sessionTarget(), false)
		}
		r.takeEvents()
		if n := AcceptAll(r.answers, wake.Waker{}); n != txn.VisitsPerTx || len(r.takeEvents()) != n {
			t.Fatalf("%d offers were accepted, want %d, each with its acknowledgement", n, txn.VisitsPerTx)
		}
		AcceptAll(r.answers[txn.VisitsPerTx:], wake.Waker{})
		r.expect(fmt.Sprintf("ack %d true", txn.VisitsPerTx+1))
	})
}

func TestStoredEntryKeepsItsTicketUntilItIsAccepted(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		resume := r.replica.Delay()
		r.add(sessionTarget(), true)
		r.expect()
		resume()
		r.expect("offer 1 to 1")
		first := r.last.Ticket
		r.restart()
		if r.expect("offer 1 to 1 in doubt"); r.last.Ticket != first {
			t.Errorf("ticket %v, then %v", first, r.last.Ticket)
		}
		r.answer(Accepted)
		r.expect()
		r.restart()
		r.expect()
	})
}

func TestDoubtLastsUntilTheEntryIsAccepted(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		r.add(sessionTarget(), false)
		r.add(sessionTarget(), false)
		r.answer(Unknown, Accepted)
		r.expect("offer 1 to 1", "offer 2 to 1 follows", "ack 2 true", "offer 1 to 1 in doubt")
		r.change(func() { r.owner = 2 })
		r.answer(Refused)
		r.expect("offer 1 to 2 in doubt")
		r.answer(Unknown)
		r.expect("offer 1 to 2 in doubt")
		r.answer(Accepted)
		r.add(sessionTarget(), false)
		r.expect("ack 1 true", "offer 3 to 2")
	})
}

func TestPublisherIsAnsweredWhenTheOwnerFails(t *testing.T) {
	for _, isDown := range []bool{true, false} {
		withRig(t, func(t *testing.T, r *rig) {
			r.add(sessionTarget(), false)
			r.change(func() { r.isDown = isDown })
			for tries := 0; !slices.Contains(r.takeEvents(), "ack 1 true"); tries++ {
				if r.answer(Refused); tries > 20 {
					t.Fatal("the publisher still waits")
				}
			}
			r.change(func() { r.isDown = false })
			r.restart()
			r.expect("offer 1 to 1 in doubt")
		})
	}
}

func TestLimitOfAnUnreachableNode(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.change(func() { r.isDown = true })
		r.add(sessionTarget(), false)
		r.add(sessionTarget(), false)
		r.restart()
		if err := r.add(sessionTarget(), false); !errors.Is(err, ErrFull) || r.Size(1) < 1000 {
			t.Errorf("with %d bytes: %v", r.Size(1), err)
		}
		r.change(func() { r.drops = true })
		r.add(sessionTarget(), false)
		if r.expect("ack 1 true", "ack 2 true", "ack 4 true"); r.countLosses() != 1 {
			t.Errorf("%d losses", r.countLosses())
		}
		r.change(func() { r.hasEnded = true })
		if r.expect(); r.countLosses() != 3 || r.Size(1) != 0 {
			t.Errorf("after the end of the session: %d losses, %d bytes", r.countLosses(), r.Size(1))
		}
	})
}

func TestDispatchedJobStaysUntilItIsSettled(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		members := Target{Kind: ToGroups, Node: 1}
		r.add(members, false)
		r.add(members, false)
		r.answer(Accepted, Accepted)
		r.expect("offer 1 to 1", "offer 2 to 1 follows", "ack 1 true", "ack 2 true")
		r.cfg.Txns.Do(func(tx *txn.Tx) { r.Settle(tx, 1, r.last.Ticket.ID) })
		r.OnLink(1)
		r.answer(Accepted)
		r.change(func() { r.isDown = true })
		r.add(members, false)
		r.expect("offer 1 to 1 in doubt", "ack 3 true")
		r.change(func() { r.hasEnded = true })
		if r.expect("back 1, may have arrived: true", "back 3, may have arrived: false"); r.CountDispatched() != 0 {
			t.Errorf("%d dispatched jobs are left", r.CountDispatched())
		}
	})
}

func FuzzName(f *testing.F) {
	f.Add("mountpoint", "client", uint64(7))
	f.Fuzz(func(t *testing.T, mountpoint, client string, node uint64) {
		id := message.SessionID{Mountpoint: mountpoint, ClientID: client}
		if _, ok := ParseName(id); ok && client[0] != 0 {
			t.Errorf("the queue of %q counts as an outbox", client)
		}
		for _, want := range []Target{{Kind: ToSession, Session: id}, {Kind: ToGroups, Node: message.NodeID(node | 1)}} {
			if got, ok := ParseName(want.Name()); !ok || got != want {
				t.Errorf("%+v became %+v", want, got)
			}
		}
	})
}

func FuzzDecodeOffer(f *testing.F) {
	id := ticket.ID{Run: 1, Time: 2}
	e := msgstore.Entry{QoS: 2, Ticket: ticket.Ticket{ID: id}, Group: "g", Job: msgstore.Job{Since: 1}, To: msgstore.Address{ClientID: "c"}}
	f.Add((&Offer{Kind: ToSession, Entries: []Offered{{e, id}}}).AppendHeader(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var o, again Offer
		if o.Decode(b, nil) != nil {
			return
		}
		header := o.AppendHeader(nil)
		if err := again.Decode(header, nil); err != nil || !bytes.Equal(again.AppendHeader(nil), header) {
			t.Errorf("%+v became %+v, %v", o, again, err)
		}
	})
}

// The node may still have to drop the last batch of its previous process.
func TestOldEntriesWaitForTheReplica(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		r.add(sessionTarget(), true)
		r.expect("offer 1 to 1")
		resume := r.replica.Stall()
		r.restart()
		r.expect()
		resume()
		r.expect("offer 1 to 1 in doubt")
	})
}

// The replica may have an entry that still waits for its confirmation here.
func TestEntriesFromBeforeANetsplitAreInDoubt(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		resume := r.replica.Delay()
		r.add(sessionTarget(), true)
		r.DoubtEntries()
		r.add(sessionTarget(), true)
		resume()
		r.expect("offer 1 to 1 in doubt", "offer 2 to 1 follows")
	})
}

func TestOrphansAreAwaitedUntilTheirDeletionIsDurable(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		await := func(cluster message.ClusterID) <-chan error {
			done := make(chan error, 1)
			go func() { done <- r.AwaitOrphansDeleted(t.Context(), cluster) }()
			return done
		}
		expectWaiting := func(done <-chan error, why string) {
			t.Helper()
			r.takeEvents()
			if len(done) > 0 {
				t.Fatalf("the wait has ended although %s", why)
			}
		}
		r.change(func() { r.isDown = true })
		if err := errors.Join(r.add(sessionTarget(), true), <-await(0)); err != nil { // the session exists
			t.Fatal(err)
		}
		r.change(func() { r.owner = 0 })
		if err := <-await(1); err != nil { // the entry is from another cluster
			t.Fatal(err)
		}
		done := await(0)
		expectWaiting(done, "the entry is left")
		resume := r.replica.Delay()
		r.change(func() { r.hasEnded = true })
		expectWaiting(done, "the replica still has the entry")
		resume()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

// An owner refuses offers while it starts. A flush must not take it for stuck afterwards, or later messages overtake these.
func TestFlushAllOffersOnceMore(t *testing.T) {
	for name, last := range map[string]Answer{"the owner has started": Accepted, "it still refuses": Refused} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				r.add(sessionTarget(), true)
				for range 12 {
					time.Sleep(maxPause)
					synctest.Wait()
					r.answer(Refused)
				}
				flushed := make(chan error, 1)
				go func() { flushed <- r.FlushAll(t.Context()) }()
				time.Sleep(maxPause / 10)
				synctest.Wait()
				if len(flushed) > 0 || len(r.answers) != 1 {
					t.Fatalf("the flush has ended: %v; open offers: %d", len(flushed) > 0, len(r.answers))
				}
				r.answer(last)
				time.Sleep(maxPause / 10)
				if len(flushed) == 0 {
					t.Error("the flush still waits")
				}
			})
		})
	}
}
