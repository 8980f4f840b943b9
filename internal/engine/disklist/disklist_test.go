package disklist

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

type rig struct {
	*List
	t       *testing.T
	txns    *txn.Manager
	disk    *msgstore.Store
	replica *storetest.Replica
	answers atomic.Int32
}

func withList(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		store, replica := storetest.Open(t)
		r := &rig{t: t, txns: txn.New(store), disk: store, replica: replica}
		r.restart()
		test(t, r)
	})
}

func (r *rig) restart() {
	name := message.SessionID{ClientID: "list"}
	flushed := r.txns.Flush(r.t.Context())
	on, err := r.disk.Queue(name)
	if err != nil || flushed != nil {
		r.t.Fatal(err, flushed)
	}
	r.List = New(r.disk, NewSegmentMemory(r.txns, nil), name, on, func(*txn.Tx) {})
}

func (r *rig) do(fn func(*txn.Tx)) {
	r.txns.Do(fn)
	synctest.Wait()
}

// add appends n items, of which two fill the front.
func (r *rig) add(n int, isStored bool) {
	r.do(func(tx *txn.Tx) {
		for range n {
			it := &Item{IsStored: isStored, Done: func(error, wake.Waker) { r.answers.Add(1) }}
			it.Message = &message.Message{ID: message.ID{Origin: 1, Sequence: r.Last() + 1}, Topic: "t", Payload: make([]byte, maxLoadedBytes/2)}
			r.Append(tx, it)
		}
	})
}

// expect deletes all items that are ready, and compares their numbers.
func (r *rig) expect(want ...uint64) {
	r.t.Helper()
	var got []uint64
	for isBusy := true; isBusy; {
		r.do(func(tx *txn.Tx) {
			for _, err := r.Load(); err == nil && len(r.Front()) > 0 && r.Front()[0].IsReady(); _, err = r.Load() {
				it := r.Front()[0]
				got = append(got, it.Message.ID.Sequence)
				r.Take(it)
				r.Delete(tx, it)
			}
			isBusy = r.IsFetching()
		})
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("got %v, want %v", got, want)
	}
}

func TestFullFrontSpillsInOrder(t *testing.T) {
	withList(t, func(t *testing.T, r *rig) {
		if r.add(3, false); len(r.Front()) != 2 || r.CountStored() != 1 || r.answers.Load() != 1 {
			t.Errorf("%d in memory, %d stored, %d answered", len(r.Front()), r.CountStored(), r.answers.Load())
		}
		taken := []*Item{r.Front()[1], r.Front()[0]}
		r.Take(taken[0])
		r.Take(taken[1])
		r.add(1, false) // there is room, but it must not overtake the third
		r.PutBack(taken)
		if r.expect(1, 2, 3, 4); r.Len()+r.CountStored() != 0 || r.Bytes() != 0 {
			t.Errorf("left: %+v", r.List)
		}
	})
}

func TestStoredItemsWaitUntilTheyAreDurable(t *testing.T) {
	for isStored, early := range map[bool]int{true: 0, false: 2} {
		withList(t, func(t *testing.T, r *rig) {
			all, resume := []uint64{1, 2, 3}, r.replica.Delay()
			r.add(3, isStored)
			if r.expect(all[:early]...); r.answers.Load() != 0 {
				t.Error("a publisher was answered")
			}
			resume()
			r.expect(all[early:]...)
		})
	}
}

func TestSecuredItemsOutliveARestart(t *testing.T) {
	withList(t, func(t *testing.T, r *rig) {
		r.add(3, false)
		if r.do(r.SecureAll); r.answers.Load() != 3 {
			t.Errorf("%d publishers were answered", r.answers.Load())
		}
		r.restart()
		r.add(1, false)
		r.expect(1, 2, 3, 4)
		r.do(r.Drop)
		if r.restart(); r.Last() != 0 {
			t.Error("the store still has the list")
		}
	})
}
