package queue

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

// haltedStore fails like the store of a node that is about to restart.
type haltedStore struct{ Store }

func (haltedStore) Queue(message.SessionID) (msgstore.QueueInfo, error) {
	return msgstore.QueueInfo{}, fmt.Errorf("the node stops: %w", ErrClosed)
}

func TestOpenReturnsIfTheStoreHasHalted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newWrappedRig(t, func(inner Store) Store { return haltedStore{inner} })
		defer r.stop()
		r.reopen(OpenRequest{})
		if _, err := r.m.Open(OpenRequest{ID: sid, Durable: true, SourcesUntil: 20, Stamp: 20, WillFetch: true, IsReturning: true}); !errors.Is(err, ErrClosed) {
			t.Errorf("error %v", err)
		}
	})
}

func TestNewQueueOfAReturningSessionDoubtsNothing(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, one, _ *rig) {
		returning := OpenRequest{SourcesUntil: 20, Stamp: 20, WillFetch: true, IsReturning: true}
		one.reopen(returning)
		one.offer(1)
		if out := pullAfterDisk(one.connect(returning)); len(out) != 1 {
			t.Errorf("got %d packets", len(out))
		}
	})
}

// The node may still have to drop the last batch of its previous process.
func TestFirstOpenWaitsForTheReplica(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, r, _ *rig) {
		r.reopen(OpenRequest{})
		r.restart()
		began := time.Now()
		time.AfterFunc(time.Second, storetest.Attach(r.store).Stall())
		if r.reopen(OpenRequest{}); time.Since(began) < time.Second {
			t.Error("the queue was opened before the replica had answered")
		}
	})
}

func TestFailedOpenLeavesNoRecord(t *testing.T) {
	r, replica := newCopiedRig(t)
	replica.Fails.Store(true)
	if _, err := r.m.Open(OpenRequest{ID: sid, Durable: true}); err == nil {
		t.Fatal("the session was opened without its second copy")
	}
	replica.Fails.Store(false)
	r.must(r.m.cfg.Txns.Flush(t.Context()))
	if record, err := r.store.Session(sid); record != nil || err != nil {
		t.Errorf("the store has %+v, %v", record, err)
	}
}
