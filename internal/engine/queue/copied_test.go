package queue

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// slowReplica is a msgstore.Log whose holder answers when the test lets it.
type slowReplica struct {
	refuses atomic.Bool
	// hasFailed refuses a group after it was written.
	hasFailed atomic.Bool
	release   atomic.Pointer[chan struct{}]
}

func (s *slowReplica) Begin() (msgstore.Position, bool) { return 0, s.refuses.Load() }
func (*slowReplica) Append(msgstore.Changes)            {}

func (s *slowReplica) Await(msgstore.Position, func()) error {
	if c := s.release.Load(); c != nil {
		<-*c
	}
	if s.hasFailed.Load() {
		return msgstore.ErrNoCopy
	}
	return nil
}

// stall keeps the store from writing further batches until resume is called.
func (s *slowReplica) stall(store *msgstore.Store) (resume func()) {
	c := make(chan struct{})
	s.release.Store(&c)
	store.Commit(store.NewBatch(), nil)
	synctest.Wait()
	return func() { close(c) }
}

func newCopiedRig(t *testing.T) (*rig, *slowReplica) {
	r, replica := newRig(t, true), &slowReplica{}
	t.Cleanup(r.stop)
	r.store.SetLog(replica)
	return r, replica
}

var noLimits = Options{MaxOnline: -1, MaxOffline: -1}

func (r *rig) deliverSome(n int) (list []*message.Message) {
	for range n {
		m, err := r.deliver(2)
		r.must(err)
		list = append(list, m)
	}
	return list
}

func (r *rig) handOverPayloads() (got []string) {
	part, err := r.m.HandOverPart(context.Background(), sid, 0, PartSize, alwaysTheirs)
	r.must(err)
	for _, s := range part.Entries {
		got = append(got, string(s.Message.Payload))
	}
	return got
}

func TestDeleteCopiedKeepsLaterMessages(t *testing.T) {
	r, _ := newCopiedRig(t)
	r.open(noLimits, false)
	r.deliverSome(20)
	copied := r.store.Lineage().Position
	r.deliverSome(2)
	r.must(r.m.DeleteCopied(t.Context(), sid, copied, alwaysTheirs))
	if got := r.handOverPayloads(); !slices.Equal(got, []string{"21", "22"}) {
		t.Errorf("the queue has %v", got)
	}
}

// TestDeleteCopiedKeepsTheOnlyCopy: the node that had fetched a message from the replica has handed it back.
func TestDeleteCopiedKeepsTheOnlyCopy(t *testing.T) {
	r, _ := newCopiedRig(t)
	r.open(noLimits, false)
	m := r.deliverSome(1)[0]
	copied := r.store.Lineage().Position
	r.m.Expect(sid)
	r.open(noLimits, true)
	part := Part{Entries: []Stored{{Seq: 1, Message: m, Entry: msgstore.Entry{QoS: 2}}}, Next: 2}
	r.must(r.m.Import(t.Context(), sid, part, ImportPart{Source: 2, Next: 2}))
	r.must(r.m.DeleteCopied(t.Context(), sid, copied, alwaysTheirs))
	if got := r.handOverPayloads(); !slices.Equal(got, []string{"1"}) {
		t.Errorf("the queue has %v", got)
	}
}

func TestReaderDoesNotPassAPendingImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, replica := newCopiedRig(t)
		q := r.open(noLimits, true)
		_, err := r.deliver(1)
		r.must(err)
		resume := replica.stall(r.store)
		part := Part{Entries: []Stored{{Seq: 1, Message: &message.Message{Topic: "t", Payload: []byte("old"), QoS: 1}, Entry: msgstore.Entry{QoS: 1}}}, Next: 2}
		go func() { _ = r.m.Import(t.Context(), sid, part, ImportPart{Source: 2, Next: 2}) }()
		synctest.Wait()
		c, got := newConsumer(), make(chan []string, 1)
		go func() {
			a, _ := q.Attach(c)
			got <- r.drain(a, c, 2)
		}()
		synctest.Wait()
		resume()
		synctest.Wait()
		if len(got) == 0 || !slices.Equal(<-got, []string{"old", "1"}) {
			t.Fatal("the imported message was not sent first")
		}
	})
}

// TestNothingReliesOnARefusedMessage: a store that refuses messages still accepts the batch of a repetition or a hand-over.
func TestNothingReliesOnARefusedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, replica := newCopiedRig(t)
		r.open(noLimits, false)
		resume := replica.stall(r.store)
		replica.refuses.Store(true)
		r.seq = 1
		results, parts := make(chan error, 2), make(chan Part, 1)
		for range 2 {
			r.m.Deliver(sid, Delivery{Message: r.message(2), QoS: 2, MayRepeat: true}, func(err error) { results <- err })
		}
		go func() {
			part, err := r.m.HandOverPart(t.Context(), sid, 0, PartSize, alwaysTheirs)
			if err != nil { // the client would then get newer messages before those of this queue
				t.Errorf("the hand-over has failed: %v", err)
			}
			parts <- part
		}()
		synctest.Wait()
		resume()
		for _, what := range []string{"the message", "its repetition"} {
			if <-results == nil {
				t.Errorf("%s has succeeded", what)
			}
		}
		if part := <-parts; len(part.Entries)+len(part.DedupKeys) > 0 {
			t.Errorf("the part has %d messages and the keys %v", len(part.Entries), part.DedupKeys)
		}
		synctest.Wait()
	})
}

// TestRefusedImportDeletesNothing: the import replaces a withheld message by the same message from another pull.
func TestRefusedImportDeletesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, replica := newCopiedRig(t)
		r.open(noLimits, true)
		r.seq = 1
		part := Part{Entries: []Stored{{Seq: 1, Message: r.message(2), Entry: msgstore.Entry{QoS: 2}}}, Next: 2}
		r.must(r.m.Import(t.Context(), sid, part, ImportPart{Source: 2, Next: 2, Copy: 1}))
		replica.refuses.Store(true)
		if r.m.Import(t.Context(), sid, part, ImportPart{Source: 2, Next: 2, Copy: 2}) == nil {
			t.Fatal("the store has accepted the import")
		}
		synctest.Wait()
		if on, err := r.store.Queue(sid); err != nil || on.Messages != 1 {
			t.Errorf("the queue has %d messages: %v", on.Messages, err)
		}
	})
}

func TestSubscriptionsAreStoredWithTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, replica := newCopiedRig(t)
		release := make(chan struct{})
		defer close(release)
		replica.release.Store(&release)
		go func() {
			_, _ = r.m.Open(OpenRequest{ID: sid, Durable: true, Subscriptions: func() []message.Subscription { return []message.Subscription{{Filter: "t"}} }})
		}()
		synctest.Wait()
		if record, err := r.store.Session(sid); err != nil || record == nil || len(record.Subscriptions) != 1 {
			t.Errorf("a crash at this moment would leave %+v: %v", record, err)
		}
	})
}

// TestKeyOfDroppedDuplicateIsStored: a late import records the keys of the messages that are here, and then deletes one
// of them because the source has it too. If the disk kept the earlier key, the message would be refused when it comes back.
func TestKeyOfDroppedDuplicateIsStored(t *testing.T) {
	r := newRig(t, true)
	r.open(noLimits, true)
	partOf := func(sequence uint64) Part {
		m := &message.Message{ID: message.ID{Origin: 9, Sequence: sequence}, Topic: "t", QoS: 2}
		return Part{Entries: []Stored{{Seq: sequence, Message: m, Entry: msgstore.Entry{QoS: 2}}}, Next: sequence + 1}
	}
	r.must(r.m.Import(t.Context(), sid, partOf(2), ImportPart{Source: 2, Next: 3}))
	r.m.EndImport(sid)
	first := partOf(1)
	first.More, first.Unconfirmed, first.DedupKeys = true, []uint64{1}, []transfer.Key{transfer.KeyOfStored(partOf(2).Entries[0])}
	r.must(r.m.Import(t.Context(), sid, first, ImportPart{Source: 3, Next: 2}))
	r.restart()
	defer r.stop()
	r.must(r.m.Import(t.Context(), sid, partOf(2), ImportPart{Source: 3, From: 2, Next: 3}))
	if on, err := r.store.Queue(sid); err != nil || on.Messages != 2 {
		t.Errorf("the queue has %d of 2 messages: %v", on.Messages, err)
	}
}

// The first message is refused when it is on disk already, and the second before it is written. If the first one were
// deleted and its key kept, the reloaded queue would take the resent message for a duplicate.
func TestRefusedMessageIsAcceptedAfterAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, replica := newCopiedRig(t)
		r.open(noLimits, false)
		deliver := func(seq uint64, qos byte) error {
			r.seq = seq
			done := make(chan error, 1)
			r.m.Deliver(sid, Delivery{Message: r.message(qos), QoS: 2, MayRepeat: true}, func(err error) { done <- err })
			return <-done
		}
		replica.hasFailed.Store(true)
		first := deliver(1, 2)
		replica.refuses.Store(true)
		if second := deliver(2, 1); first == nil || second == nil {
			t.Fatalf("results without a copy: %v, %v", first, second)
		}
		synctest.Wait()
		replica.hasFailed.Store(false)
		replica.refuses.Store(false)
		r.m.reloadQueue(sid)
		r.open(noLimits, false)
		r.must(deliver(1, 2))
		r.must(deliver(2, 1))
		if got := r.handOverPayloads(); !slices.Equal(got, []string{"1", "2"}) {
			t.Errorf("the queue has %v", got)
		}
	})
}

// The owner begins a pull again while the confirmation of its abandoned pull is still on its way.
func TestPartHasTheMessagesOfItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, replica := newCopiedRig(t)
		r.open(noLimits, false)
		r.seq++
		r.m.Deliver(sid, Delivery{Message: r.message(2), QoS: 2, MayRepeat: true}, r.must)
		synctest.Wait()
		pull := func(confirmed uint64) Part {
			part, err := r.m.HandOverPart(t.Context(), sid, confirmed, PartSize, alwaysTheirs)
			if err != nil {
				t.Error(err)
			}
			return part
		}
		abandoned, again := pull(0), make(chan Part, 1)
		resume := replica.stall(r.store)
		go func() { again <- pull(0) }()
		synctest.Wait()
		go pull(abandoned.Next)
		synctest.Wait()
		resume()
		if part := <-again; len(part.Entries) == 0 && slices.Contains(part.DedupKeys, transfer.KeyOfStored(abandoned.Entries[0])) {
			t.Error("the part says that the client has received the message")
		}
		synctest.Wait()
	})
}

// The node stores a spooled message after the position of its replica and cannot answer, so the stand-in reads the message
// from the spool too. The session's next owner delivers it.
func TestMessageAfterTheCopyIsComparedWithTheLaterOwner(t *testing.T) {
	prepare := func(t *testing.T) (r *rig, copied msgstore.Position, fromLaterOwner Part) {
		r, _ = newCopiedRig(t)
		r.open(noLimits, false)
		r.deliverSome(1)
		copied = r.store.Lineage().Position
		delivered := r.deliverSome(2)[0]
		return r, copied, Part{DedupKeys: []transfer.Key{transfer.KeyOf(delivered.ID, "", "")}}
	}
	finish := func(r *rig, fromLaterOwner Part) {
		r.must(r.m.Import(context.Background(), sid, fromLaterOwner, ImportPart{Source: 3, SeveralSources: true}))
		r.certain()
		r.same([]string{"3"}, r.handOverPayloads())
	}
	t.Run("the session returns", func(t *testing.T) {
		r, copied, fromLaterOwner := prepare(t)
		r.m.Expect(sid)
		_, err := r.m.Open(OpenRequest{ID: sid, Durable: true, Options: noLimits, Importing: true, Copied: copied})
		r.must(err)
		finish(r, fromLaterOwner)
	})
	t.Run("the session moves to a third node", func(t *testing.T) {
		r, copied, fromLaterOwner := prepare(t)
		r.must(r.m.DeleteCopied(t.Context(), sid, copied, alwaysTheirs))
		third := newRig(t, true)
		defer third.stop()
		third.open(noLimits, true)
		third.all(r, 2)
		finish(third, fromLaterOwner)
	})
}

func TestMessagesOfTheNextStayAreNotWithheld(t *testing.T) {
	r, _ := newCopiedRig(t)
	r.open(noLimits, false)
	r.deliverSome(1)
	copied := r.store.Lineage().Position
	r.m.Expect(sid)
	_, err := r.m.Open(OpenRequest{ID: sid, Durable: true, Options: noLimits, Copied: copied})
	r.must(err)
	r.deliverSome(1)
	r.must(r.m.DeleteCopied(t.Context(), sid, copied, alwaysTheirs))
	if part, err := r.m.HandOverPart(t.Context(), sid, 0, PartSize, alwaysTheirs); err != nil || len(part.Entries) != 1 || len(part.Unconfirmed) > 0 {
		t.Errorf("the part has %d messages, and withholds %v: %v", len(part.Entries), part.Unconfirmed, err)
	}
}

// The client connects while a message waits for the holder, so the queue reads the message from the disk before it is refused.
func TestRefusedMessageIsNotSentFromTheDisk(t *testing.T) {
	for name, opts := range map[string]Options{"in the window": noLimits, "behind the window": {MaxOnline: -1, MaxOffline: -1, MaxInflight: 1}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, replica := newCopiedRig(t)
				q := r.open(opts, false)
				r.deliverSome(2)
				release, result := make(chan struct{}), make(chan error, 1)
				replica.release.Store(&release)
				replica.hasFailed.Store(true)
				r.seq++
				resent := Delivery{Message: r.message(2), QoS: 2, MayRepeat: true}
				r.m.Deliver(sid, resent, func(err error) { result <- err })
				synctest.Wait()
				c := newConsumer()
				a, err := q.Attach(c)
				r.must(err)
				if early := a.Pull(nil, 10); len(early) > 0 {
					t.Fatalf("%d packets were sent before their identifiers were stored", len(early))
				}
				close(release)
				if <-result == nil {
					t.Fatal("the store has accepted the message")
				}
				replica.hasFailed.Store(false)
				r.m.Deliver(sid, resent, r.must)
				r.deliverSome(1)
				r.same([]string{"1", "2", "3", "4"}, r.drain(a, c, 4))
			})
		})
	}
}

// Two transfers of one session ask for the first part, and the source gets another message in between. If the second import
// succeeded without that message, its confirmation would delete the only copy.
func TestLongerPartIsNotSkipped(t *testing.T) {
	source, r := newRig(t, true), newRig(t, true)
	defer source.stop()
	defer r.stop()
	source.open(noLimits, false)
	r.open(noLimits, true)
	source.deliverSome(1)
	stored := r.pull(source, 2, 0)
	source.deliverSome(1)
	part, err := source.m.HandOverPart(t.Context(), sid, 0, PartSize, alwaysTheirs)
	r.must(err)
	pull := ImportPart{Source: 2, Next: part.Next}
	if err := r.m.Import(t.Context(), sid, part, pull); !errors.Is(err, ErrPartlyImported) {
		t.Fatalf("the import has returned %v", err)
	}
	if next, err := r.m.ImportProgress(sid, pull); next != stored || err != nil {
		t.Errorf("the pull would continue at %d instead of %d: %v", next, stored, err)
	}
}

// A client that reconnects starts a second transfer, which gets the same part as the first one.
func TestPartIsImportedOnce(t *testing.T) {
	for name, importTwice := range map[string]func(*rig, *slowReplica, func(context.Context) error){
		"the first import waits for the store": func(r *rig, replica *slowReplica, importPart func(context.Context) error) {
			resume, results := replica.stall(r.store), make(chan error)
			for range 2 {
				go func() { results <- importPart(context.Background()) }()
				synctest.Wait()
			}
			resume()
			r.must(errors.Join(<-results, <-results))
		},
		"the second transfer ends first": func(r *rig, _ *slowReplica, importPart func(context.Context) error) {
			replaced, cancel := context.WithCancel(context.Background())
			cancel()
			r.must(importPart(context.Background()))
			r.m.DeleteImportProgress(sid, ImportPart{Source: 2})
			synctest.Wait()
			_ = importPart(replaced) // only its effect matters
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, replica := newCopiedRig(t)
				r.open(noLimits, true)
				r.seq = 1
				part := Part{Entries: []Stored{{Seq: 1, Message: r.message(1), Entry: msgstore.Entry{QoS: 1}}}, Next: 2}
				importTwice(r, replica, func(ctx context.Context) error {
					return r.m.Import(ctx, sid, part, ImportPart{Source: 2, Next: part.Next})
				})
				if got := r.handOverPayloads(); len(got) != 1 {
					t.Errorf("the queue has %v", got)
				}
			})
		})
	}
}

// A late message waits for the holder while the queue withholds what it has on disk. The store then refuses the message.
func TestRefusedMessageIsNotWithheld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, replica := newCopiedRig(t)
		q := r.open(noLimits, false)
		r.deliverSome(1)
		r.must(q.beginDrain(alwaysTheirs))
		release, result := make(chan struct{}), make(chan error, 1)
		replica.release.Store(&release)
		replica.hasFailed.Store(true)
		r.seq++
		r.m.Deliver(sid, Delivery{Message: r.message(2), QoS: 2}, func(err error) { result <- err })
		synctest.Wait()
		q.lock()
		err := q.withholdUncopied(r.store.NewBatch(), alwaysTheirs)
		withheld := q.transfer.CountWithheld()
		q.mu.Unlock()
		close(release)
		if r.must(err); <-result == nil || withheld != 2 {
			t.Fatalf("%d messages were withheld, or the store has accepted the second one", withheld)
		}
		q.lock()
		defer q.mu.Unlock()
		if withheld, all := q.transfer.CountWithheld(), q.countMessages(); withheld != 1 || all != 1 {
			t.Errorf("the queue has %d messages and withholds %d, want 1 and 1", all, withheld)
		}
	})
}
