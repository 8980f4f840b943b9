package router

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// linkRouters connects two routers.
func linkRouters(a, b *world) {
	for from, to := range map[*world]*world{a: b, b: a} {
		from.links.linked = []message.NodeID{to.cfg.Self}
		from.links.answer = func(_ message.NodeID, f sentFrame) (code peer.Code, _ error) {
			to.Receive(context.Background(), peer.Identity{Node: from.cfg.Self}, f.frame, func(c peer.Code) { code = c })
			return code, nil // all frames of these tests are answered at once
		}
	}
}

// TestSubscribeWhileRetaining: a client that subscribes on any node after a message was matched,
// but before it is committed, gets the message exactly once.
func TestSubscribeWhileRetaining(t *testing.T) {
	for _, elsewhere := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, nil)
			from := w
			if elsewhere {
				from = newWorld(t, func(c *testConfig) { c.Self = other })
				linkRouters(w, from)
			}
			w.subscribe(t, "first", message.Subscription{Filter: "t"}) // announces the route, so that later subscriptions need no command
			from.meta.blockRoutes = make(chan struct{})
			for _, payload := range []string{"under way", "overwritten", "last"} {
				from.publish(t, retain("t", payload, 0))
			}
			w.subscribe(t, "second", message.Subscription{Filter: "t"})
			var got []string
			go func() {
				w.AwaitRetained(t.Context())
				from.Retained("", "t", func(m *message.Packed) { got = append(got, payloadOf(m)) })
			}()
			time.Sleep(5 * time.Millisecond) // less than EnqueueTimeout
			synctest.Wait()
			if len(got) != 0 {
				t.Errorf("elsewhere %v: read before the commit: %v", elsewhere, got)
			}
			close(from.meta.blockRoutes)
			synctest.Wait()
			if !slices.Equal(got, []string{"last"}) || len(w.received()["second"]) != 0 {
				t.Errorf("elsewhere %v: %v, and %d live", elsewhere, got, len(w.received()["second"]))
			}
		})
	}
}

// Each of several overlapping waits ends only with the messages that were uncommitted when it began.
func TestOverlappingWaitsForRetained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.meta.blockRoutes = make(chan struct{})
		w.publish(t, retain("t", "uncommitted", 0))
		ended := make(chan struct{}, 3)
		for range cap(ended) {
			go func() {
				w.retain.awaitCommitted()
				ended <- struct{}{}
			}()
		}
		if synctest.Wait(); len(ended) > 0 {
			t.Errorf("%d waits ended before the commit", len(ended))
		}
		close(w.meta.blockRoutes)
		if synctest.Wait(); len(ended) != cap(ended) {
			t.Errorf("only %d waits ended after the commit", len(ended))
		}
	})
}

// TestAwaitRetainedGivesUp: a member with uncommitted messages, or with a full link, is waited for
// while its link is up, until it answers. A cancelled context ends the wait at once.
func TestAwaitRetainedGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.links.linked = []message.NodeID{other}
		for _, full := range []error{peer.ErrBufferFull, peer.ErrUnknownOutcome, nil} {
			began := time.Now()
			w.links.answer = func(_ message.NodeID, f sentFrame) (peer.Code, error) {
				if time.Since(began) >= time.Minute {
					answer := slices.Clone(f.frame.(*peer.Publish).Message.Payload)
					answer[0] = noteRetainedCommitted
					return peer.CodeAccepted, w.receiveNote(other, answer)
				}
				return peer.CodeAccepted, full
			}
			w.AwaitRetained(t.Context())
			if d := time.Since(began); d != time.Minute {
				t.Errorf("a member that is silent (%v) was waited for for %v", full, d)
			}
			synctest.Wait() // no goroutine uses the links any more
		}
		w.links.down[other] = true
		w.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) { return peer.CodeNoSession, nil }
		began := time.Now()
		w.AwaitRetained(t.Context())
		if d := time.Since(began); d != linkCheckInterval {
			t.Errorf("a member whose link is down was waited for for %v", d)
		}
		w.links.linked = nil
		w.meta.blockRoutes = make(chan struct{})
		defer close(w.meta.blockRoutes)
		w.Publish(retain("t", "uncommitted", 0), session.PublishOptions{}, func(session.PublishResult) {})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		w.AwaitRetained(ctx) // returns
	})
}

// TestSettled: a session needs no AwaitRetained if no member had uncommitted retained messages at
// the index of its command. A session that began to wait after the command was proposed does need
// it, and so do all sessions while this node has uncommitted messages.
func TestSettled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.meta.settled = true
		var mu sync.Mutex // guards results
		results := map[string]bool{}
		subscribe := func(id, filter string) {
			res, err := w.Subscribe(t.Context(), session.Subject{ID: clientID(id)}, []message.Subscription{{Filter: filter}})
			if err != nil || res[0].Err != nil {
				t.Errorf("%s: %v, %+v", id, err, res)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			results[id] = res[0].RetainedReady
		}
		w.meta.blockRoutes = make(chan struct{})
		go subscribe("early", "f")
		synctest.Wait() // the command was proposed
		go subscribe("late", "f")
		synctest.Wait()
		close(w.meta.blockRoutes)
		synctest.Wait()
		subscribe("later", "f")

		w.retain.uncommitted.Add(1) // a message of this node
		subscribe("meanwhile", "g")
		w.retain.uncommitted.Add(-1)
		want := map[string]bool{"early": true, "late": false, "later": false, "meanwhile": false}
		if !maps.Equal(results, want) {
			t.Errorf("settled: %v, want %v", results, want)
		}
	})
}
