package handover

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

const payloadSize = 50_000

// newLargeQueue returns a world in which node 1 has the session, with three large messages and a small one.
func newLargeQueue(t *testing.T) (one, two *node, payloads []string) {
	w := newWorld(t)
	one, two = w.nodes[1], w.nodes[2]
	payloads = []string{strings.Repeat("a", payloadSize), "small", strings.Repeat("b", payloadSize), strings.Repeat("c", payloadSize)}
	if _, err := one.receiver.Open(t.Context(), openRequest(), w.register(one)); err != nil {
		t.Fatal(err)
	}
	one.deliver(payloads...)
	return one, two, payloads
}

func (n *node) checkSentPayloads(want int64) {
	n.t.Helper()
	if got := n.sentBytes.Swap(0) / payloadSize; got != want {
		n.t.Errorf("the source sent %d payloads, want %d", got, want)
	}
}

func TestOwnerFetchesOnlyThePayloadsThatItLacks(t *testing.T) {
	one, two, payloads := newLargeQueue(t)
	stored, err := one.store.ReadQueue(sid, 0, 1)
	if err != nil {
		t.Fatal(err)
	}
	b := two.store.NewBatch()
	b.Enqueue(message.SessionID{ClientID: "another"}, 1, stored[0].Message, msgstore.Entry{})
	if err := two.store.CommitAndWait(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	_, a, c := two.connect()
	if got := c.receive(t, a, len(payloads)); !slices.Equal(got, payloads) {
		t.Error("the messages have changed on their way")
	}
	one.checkSentPayloads(2)
}

func TestSeenEntriesNeedNoPayload(t *testing.T) {
	one, two, payloads := newLargeQueue(t)
	one.missesDeletion.Store(true)
	opened, _, _ := two.connect()
	two.await(incomplete)
	one.checkSentPayloads(3)
	if n, err := two.queues.Purge(t.Context(), sid); n != len(payloads) || err != nil {
		t.Fatalf("purged %d messages, %v", n, err)
	}
	for _, s := range one.listStored() {
		two.receiver.fetched.Remove(s.Omitted.ID) // as after a garbage collection
	}

	one.missesDeletion.Store(false)
	two.receiver.Retry()
	two.await(complete)
	one.checkSentPayloads(0)
	if n := opened.Queue.Waiting(); n != 0 {
		t.Errorf("%d deleted messages have returned", n)
	}
}

func (n *node) listStored() []msgstore.Stored {
	page, err := n.store.ListQueue(sid, 0, 100)
	if err != nil {
		n.t.Fatal(err)
	}
	return page
}

func TestMemoryShareLimitsTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		share, finish := newMemoryShare(100), make(chan struct{})
		var mu sync.Mutex
		var running []int
		for _, size := range []int{60, 40, 1000, 10} {
			go func() {
				release, err := share.take(context.Background(), size)
				if err != nil {
					t.Error(err)
				}
				mu.Lock()
				running = append(running, size)
				mu.Unlock()
				<-finish
				release()
			}()
			synctest.Wait()
		}
		for _, want := range [][]int{{60, 40}, {1000}, {10}} {
			if !slices.Equal(running, want) {
				t.Errorf("transfers of the sizes %v are running, want %v", running, want)
			}
			running = nil
			for range want {
				finish <- struct{}{}
			}
			synctest.Wait()
		}
	})
}
