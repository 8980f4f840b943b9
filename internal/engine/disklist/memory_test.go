package disklist

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

func newItem(id uint64, size int) *Item {
	it := &Item{IsStored: true}
	it.Message = &message.Message{ID: message.ID{Origin: 1, Sequence: id}, Topic: "t", Payload: make([]byte, size)}
	return it
}

// sender uses its list as an outbox does: it takes what it can read, and deletes it when the answer arrives.
type sender struct {
	*List
	r          *rig
	isRunning  bool
	unanswered []*Item
	sent       []uint64
}

func (s *sender) FinishTx(tx *txn.Tx) {
	if s.isRunning {
		if _, err := s.Load(); err != nil {
			s.r.t.Error(err)
		}
		for len(s.Front()) > 0 {
			it := s.Front()[0]
			s.Take(it)
			s.unanswered, s.sent = append(s.unanswered, it), append(s.sent, it.Message.ID.Sequence)
		}
	}
	s.Trim(tx)
}

func (s *sender) schedule(tx *txn.Tx) { tx.Defer(s) }

// answerAll answers each list in its own transaction, and adds the messages that were on their way to rounds.
func answerAll(senders []*sender, rounds map[uint64]int) (hasAnswered bool) {
	open, ids := map[*sender][]*Item{}, map[uint64]bool{}
	for _, s := range senders {
		open[s], s.unanswered = s.unanswered, nil
	}
	defer synctest.Wait()
	for _, s := range senders {
		s.r.txns.Do(func(tx *txn.Tx) {
			for _, it := range open[s] {
				ids[it.Message.ID.Sequence] = true
				s.Delete(tx, it)
				s.schedule(tx)
			}
		})
	}
	for id := range ids {
		rounds[id]++
	}
	return len(ids) > 0
}

func TestListsTakeTurnsWithinOneLimit(t *testing.T) {
	const lists, length, limit = 40, 3, 256 << 10
	for _, c := range []struct {
		name            string
		audiences, size int // the lists of one audience have the same messages
	}{
		{"distinct messages", lists, 20 << 10},
		{"several broadcasts", 8, 60 << 10},
		{"broadcasts above the limit", 2, 2 * limit},
	} {
		t.Run(c.name, func(t *testing.T) {
			withList(t, func(t *testing.T, r *rig) {
				b := budget.New(16 * limit)
				memory, senders := NewOutboxMemory(r.txns, b), make([]*sender, lists)
				idOf := func(list, n int) uint64 { return uint64(1 + list%c.audiences*length + n) }
				r.do(func(tx *txn.Tx) {
					for i := range senders {
						s := &sender{r: r}
						s.List, senders[i] = New(r.disk, memory, message.SessionID{ClientID: fmt.Sprint(i)}, msgstore.QueueInfo{}, s.schedule), s
						for n := range length {
							s.Spill(tx, newItem(idOf(i, n), c.size))
						}
					}
				})
				r.do(func(tx *txn.Tx) {
					for _, s := range senders {
						s.isRunning = true
						s.schedule(tx)
					}
				})
				rounds := map[uint64]int{}
				for isBusy := true; isBusy; isBusy = answerAll(senders, rounds) {
					if used := b.Outboxes.Used(); used > int64(limit+c.size+lists*itemBytes) {
						t.Fatalf("the lists hold %d bytes", used)
					}
				}
				for i, s := range senders {
					if want := []uint64{idOf(i, 0), idOf(i, 1), idOf(i, 2)}; !slices.Equal(s.sent, want) {
						t.Errorf("list %d has sent %v, want %v", i, s.sent, want)
					}
				}
				for id, n := range rounds {
					if n > 2 {
						t.Errorf("message %d was sent in %d rounds", id, n)
					}
				}
				if b.Outboxes.Used() != 0 || memory.chargedLists+memory.loaded+memory.waiting+memory.called+len(memory.shared) != 0 {
					t.Errorf("left: %+v", memory)
				}
			})
		})
	}
}

func TestFullMemorySpillsOnlyNewMessages(t *testing.T) {
	withList(t, func(t *testing.T, r *rig) {
		b := budget.New(16 << 20)
		memory := NewOutboxMemory(r.txns, b)
		r.do(func(tx *txn.Tx) {
			for i, c := range []struct {
				id      uint64
				inFront int
			}{{1, 1}, {1, 1}, {2, 0}} {
				l := New(r.disk, memory, message.SessionID{ClientID: fmt.Sprint(i)}, msgstore.QueueInfo{}, func(*txn.Tx) {})
				if l.Append(tx, newItem(c.id, 1<<20)); len(l.Front()) != c.inFront {
					t.Errorf("list %d has %d items in memory", i, len(l.Front()))
				}
			}
			if memory.LeaveBudget(); b.Outboxes.Used() != 0 {
				t.Errorf("%d bytes are left in the budget", b.Outboxes.Used())
			}
		})
	})
}

// randomUser changes a list at random, and knows which items it must have.
type randomUser struct {
	*rig
	random  *rand.Rand
	waiting []uint64
	taken   []*Item
}

func (u *randomUser) step(tx *txn.Tx) {
	switch front := u.Front(); u.random.IntN(11) {
	case 0, 1, 2:
		it := newItem(u.Last()+1, u.random.IntN(3000))
		it.IsStored = u.random.IntN(4) > 0
		u.Append(tx, it)
		u.waiting = append(u.waiting, it.Seq)
	case 3, 4:
		if len(front) > 0 {
			it := front[u.random.IntN(len(front))]
			u.Take(it)
			u.taken, u.waiting = append(u.taken, it), slices.DeleteFunc(u.waiting, func(seq uint64) bool { return seq == it.Seq })
		}
	case 5:
		u.finishTaken(tx)
	case 6:
		u.SecureAll(tx)
		u.Trim(tx)
	case 7:
		u.Unload()
	case 8:
		if page, _ := u.Peek(u.position, 3); len(page) > 0 {
			it := page[u.random.IntN(len(page))]
			u.Take(it)
			u.Delete(tx, it)
			u.waiting = slices.DeleteFunc(u.waiting, func(seq uint64) bool { return seq == it.Seq })
		}
	default:
		if _, err := u.Load(); err != nil {
			u.t.Error(err)
		}
	}
	if head, err := u.Head(); err != nil || head != nil && head.Seq != u.waiting[0] {
		u.t.Errorf("the head of %v is %+v (%v)", u.waiting, head, err)
	}
}

func (u *randomUser) finishTaken(tx *txn.Tx) {
	for _, it := range u.taken {
		if u.random.IntN(3) > 0 {
			u.Delete(tx, it)
			continue
		}
		u.PutBack([]*Item{it})
		u.waiting = append(u.waiting, it.Seq)
	}
	u.taken = nil
	slices.Sort(u.waiting)
}

func TestUnloadingNeitherLosesNorRepeatsItems(t *testing.T) {
	withList(t, func(t *testing.T, r *rig) {
		for seed := range uint64(40) {
			b := budget.New(16 * 20_000)
			u := &randomUser{rig: r, random: rand.New(rand.NewPCG(seed, 0))}
			r.List = New(r.disk, NewSegmentMemory(r.txns, b), message.SessionID{ClientID: fmt.Sprint(seed)}, msgstore.QueueInfo{Next: seed*1000 + 1}, func(*txn.Tx) {})
			for range 8 {
				r.do(func(tx *txn.Tx) {
					for range 12 {
						u.step(tx)
					}
				})
			}
			r.do(u.finishTaken)
			r.do(r.SecureAll)
			if err := r.txns.Flush(t.Context()); err != nil || !r.IsReadable() {
				t.Errorf("the list is not readable (%v)", err)
			}
			if r.expect(u.waiting...); t.Failed() || b.Segments.Used() != 0 {
				t.Fatalf("seed %d: %d bytes are left", seed, b.Segments.Used())
			}
		}
	})
}

// slowStore reads a large message only when the test has sent the result.
type slowStore struct {
	Store
	results chan error
}

func (slowStore) FindLoaded(message.ID) *message.Message { return nil }

func (s slowStore) ReadMessage(id message.ID) (*message.Message, error) {
	if err := <-s.results; err != nil {
		return nil, err
	}
	return s.Store.ReadMessage(id)
}

func TestPayloadsAreReadOutsideOfTheLock(t *testing.T) {
	withList(t, func(t *testing.T, r *rig) {
		store := slowStore{r.disk, make(chan error)}
		r.store = store
		r.do(func(tx *txn.Tx) { r.Spill(tx, newItem(1, 1<<20)) })
		load := func(want error) {
			r.do(func(*txn.Tx) {
				if hasRead, err := r.Load(); hasRead || !errors.Is(err, want) {
					t.Errorf("Load returned %v and %v, want the error %v", hasRead, err, want)
				}
			})
		}
		load(nil)
		load(nil) // the lock is free meanwhile
		store.results <- msgstore.ErrUnavailable
		synctest.Wait()
		if load(msgstore.ErrUnavailable); r.ChargedBytes() != 0 {
			t.Errorf("the failed read holds %d bytes", r.ChargedBytes())
		}
		load(nil)
		store.results <- nil
		synctest.Wait()
		r.expect(1)
	})
}
