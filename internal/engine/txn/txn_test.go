package txn

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

// recorder lists the callbacks of transactions.
type recorder struct {
	*Manager
	t       *testing.T
	store   *msgstore.Store
	replica *storetest.Replica
	events  chan string
}

func withRecorder(t *testing.T, test func(*recorder)) {
	synctest.Test(t, func(t *testing.T) {
		store, replica := storetest.Open(t)
		test(&recorder{New(store), t, store, replica, make(chan string, 10)})
	})
}

func (r *recorder) answerAs(name string) Done {
	return func(err error, _ wake.Waker) {
		r.Do(func(*Tx) { r.events <- fmt.Sprintf("%s ok=%v", name, err == nil) }) // this hangs if the transaction is still locked
	}
}

func (r *recorder) write(name string, batch func(*Tx) *msgstore.Batch) {
	r.Do(func(tx *Tx) {
		batch(tx).PutNote(message.SessionID{ClientID: name}, 0, []byte{1})
		tx.OnDurable(func(*Tx) { r.events <- name + " durable" })
		tx.Answer(r.answerAs(name))
	})
}

func (r *recorder) expect(want ...string) {
	r.t.Helper()
	var got []string
	for synctest.Wait(); len(r.events) > 0; {
		got = append(got, <-r.events)
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyUrgentAnswersWaitForTheDisk(t *testing.T) {
	withRecorder(t, func(r *recorder) {
		resume := r.replica.Stall()
		r.write("urgent", (*Tx).Batch)
		r.write("lazy", (*Tx).LazyBatch)
		r.Do(func(tx *Tx) { tx.Answer(r.answerAs("empty")) })
		r.Do(func(tx *Tx) {
			tx.Confirm()
			tx.Answer(r.answerAs("repeat"))
			tx.Reply(r.answerAs("reply"))
		})
		r.expect("lazy ok=true", "empty ok=true", "reply ok=true")
		resume()
		r.expect("urgent durable", "lazy durable", "urgent ok=true", "repeat ok=true")
	})
}

func TestFailedBatchesBecomeDurableWithoutFurtherWrites(t *testing.T) {
	withRecorder(t, func(r *recorder) {
		r.replica.Fails.Store(true)
		r.write("a", (*Tx).Batch)
		r.write("b", (*Tx).Batch)
		time.Sleep(time.Minute)
		r.expect("a ok=false", "b ok=false")
		r.replica.Fails.Store(false)
		time.Sleep(time.Minute)
		r.expect("a durable", "b durable")
	})
}

type closedStore struct{ Store }

func (closedStore) Submit(*msgstore.Batch, func(error)) bool { return false }

func TestClosedStoreFailsTheAnswer(t *testing.T) {
	withRecorder(t, func(r *recorder) {
		r.Manager = New(closedStore{r.store})
		r.write("a", (*Tx).Batch)
		r.expect("a ok=false")
	})
}

type finisherFunc func(*Tx)

func (f finisherFunc) FinishTx(tx *Tx) { f(tx) }

func TestAnswerWaitsForTheWritesOfFinishers(t *testing.T) {
	withRecorder(t, func(r *recorder) {
		resume := r.replica.Stall()
		r.Do(func(tx *Tx) {
			tx.Answer(r.answerAs("a"))
			tx.Defer(finisherFunc(func(tx *Tx) { tx.Defer(finisherFunc((*Tx).Sync)) }))
		})
		r.expect()
		resume()
		r.expect("a ok=true")
	})
}

func TestCallbacksOfOneSyncShareATransaction(t *testing.T) {
	withRecorder(t, func(r *recorder) {
		resume, durable := r.replica.Stall(), 0
		for range callbacksPerTx + 1 {
			r.Do(func(tx *Tx) {
				tx.Sync()
				tx.OnDurable(func(*Tx) { durable++ })
			})
		}
		r.store.Commit(r.store.NewBatch(), func(error) { r.events <- fmt.Sprint("commit after ", durable) })
		before := r.CountBegun()
		resume()
		r.expect(fmt.Sprint("commit after ", callbacksPerTx+1))
		if n := r.CountBegun() - before; n != 2 {
			t.Errorf("the callbacks took %d transactions, want 2", n)
		}
	})
}
