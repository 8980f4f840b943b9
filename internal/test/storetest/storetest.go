// Package storetest gives unit tests a message store in memory, whose batches they can delay and fail.
package storetest

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Open returns an empty store, which is closed after the test, and its replica.
func Open(t testing.TB) (*msgstore.Store, *Replica) {
	t.Helper()
	s, err := msgstore.Open(msgstore.Config{Dir: "s", FS: vfs.NewMem(), MinFreeBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s, Attach(s)
}

// Replica is a msgstore.Log that answers as the test says.
type Replica struct {
	// Refuses makes the store admit no new messages. Fails makes each batch fail after it was written.
	Refuses, Fails atomic.Bool

	store   *msgstore.Store
	resumed atomic.Pointer[chan struct{}]
}

// Attach gives a store a Replica.
func Attach(s *msgstore.Store) *Replica {
	r := &Replica{store: s}
	s.SetLog(r)
	return r
}

// Begin implements msgstore.Log.
func (r *Replica) Begin() (msgstore.Position, bool) { return 0, r.Refuses.Load() }

// Append implements msgstore.Log.
func (*Replica) Append(msgstore.Changes) {}

// Await implements msgstore.Log.
func (r *Replica) Await(msgstore.Position, func()) error {
	if c := r.resumed.Load(); c != nil {
		<-*c
	}
	if r.Fails.Load() {
		return msgstore.ErrUnavailable
	}
	return nil
}

// Delay lets the store write the next batch, but answer none until resume is called. It needs a synctest bubble.
func (r *Replica) Delay() (resume func()) {
	synctest.Wait()
	c := make(chan struct{})
	r.resumed.Store(&c)
	return func() {
		close(c)
		synctest.Wait()
	}
}

// Stall is Delay, but the store does not write the next batch either.
func (r *Replica) Stall() (resume func()) {
	resume = r.Delay()
	r.store.Commit(r.store.NewBatch(), nil)
	synctest.Wait()
	return resume
}
