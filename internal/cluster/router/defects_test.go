package router

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A subscription added during a Reset is in the new tables, and one removed meanwhile is not.
func TestSubscriptionsDuringResetStay(t *testing.T) {
	w := newWorld(t, nil)
	for round := range 300 {
		var wg sync.WaitGroup
		in, out := fmt.Sprint("in/", round), fmt.Sprint("out/", round)
		w.subscribe(t, "a", message.Subscription{Filter: out})
		wg.Go(func() { w.Reset(1, &state.New(nil).View) })
		wg.Go(func() {
			w.subscribe(t, "a", message.Subscription{Filter: in})
			if _, err := w.Unsubscribe(context.Background(), session.Subject{ID: clientID("a")}, []string{out}); err != nil {
				t.Error(err)
			}
		})
		wg.Wait()
		tb := w.tables.lookup("")
		if _, ok := tb.clean.Get(in, clientID("a")); !ok {
			t.Fatal("a subscription made during the change of views is lost")
		}
		if _, ok := tb.clean.Get(out, clientID("a")); ok {
			t.Fatal("a subscription removed during the change of views is still there")
		}
	}
}

// A client may subscribe to 65,535 filters in one packet. That must neither start as many
// goroutines or commands, nor one command that is too large.
func TestManyFiltersAtOnce(t *testing.T) {
	w := newWorld(t, nil)
	w.meta.blockRoutes = make(chan struct{})
	before := runtime.NumGoroutine()
	subs := make([]message.Subscription, 5*maxBatchFilters)
	filters := make([]string, len(subs))
	for i := range subs {
		filters[i] = fmt.Sprint("f/", i)
		subs[i].Filter = filters[i]
	}
	who := session.Subject{ID: clientID("many")}
	done := make(chan []session.SubscribeResult)
	go func() {
		res, _ := w.Subscribe(context.Background(), who, subs)
		done <- res
	}()
	blocked := func() int {
		w.meta.mu.Lock()
		defer w.meta.mu.Unlock()
		return w.meta.blocked
	}
	entered := func() int {
		w.clean.mu.Lock()
		defer w.clean.mu.Unlock()
		return len(w.clean.routes)
	}
	for blocked() == 0 || entered() < len(subs) {
		runtime.Gosched()
	}
	if n := runtime.NumGoroutine() - before; n > maxAnnouncers+10 {
		t.Errorf("%d goroutines for one SUBSCRIBE", n)
	}
	close(w.meta.blockRoutes)
	for i, r := range <-done {
		if r.Err != nil {
			t.Fatalf("%s: %v", filters[i], r.Err)
		}
	}
	if n, most := len(w.meta.batches), maxAnnouncers+len(filters)/maxBatchFilters+1; n > most {
		t.Errorf("announced in %d steps of %d", n, w.meta.batches)
	}
	if r := w.publish(t, &message.Message{Topic: filters[len(filters)-1]}); r.Matched != 1 {
		t.Errorf("matched %d", r.Matched)
	}
	if _, err := w.Unsubscribe(context.Background(), who, filters); err != nil || len(w.meta.proposals) != 2*len(filters) {
		t.Errorf("%d proposals, %v", len(w.meta.proposals), err)
	}
	if n := slices.Max(w.meta.batches); n > maxBatchFilters {
		t.Errorf("%d filters were announced at once", n)
	}
}

// A late answer of the cluster, because of a missing quorum or a suspended node, does not delay
// later subscriptions.
func TestSubscribeAfterALateAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		late := make(chan time.Duration, 2)
		late <- time.Hour
		late <- 2 * time.Hour
		w.meta.visible = func() {
			select {
			case d := <-late:
				time.Sleep(d)
			default:
			}
		}
		for _, filter := range []string{"first", "second"} {
			go func() {
				if _, err := w.Subscribe(context.Background(), session.Subject{ID: clientID("c")}, []message.Subscription{{Filter: filter}}); err != nil {
					t.Error(err)
				}
			}()
			synctest.Wait()
		}
		time.Sleep(time.Hour + time.Second) // the second command is still running
		began := time.Now()
		w.subscribe(t, "c", message.Subscription{Filter: "third"})
		if d := time.Since(began); d > time.Second {
			t.Errorf("subscribed after %v", d)
		}
		time.Sleep(time.Hour)
	})
}

// SUBSCRIBE fails on a connection whose session another node has taken over, or whose registration
// has ended, even if it needs no command.
func TestTakenOverSessionSubscribesNoMore(t *testing.T) {
	w := newWorld(t, nil)
	w.subscribe(t, "other", message.Subscription{Filter: "t"})
	who := session.Subject{ID: clientID("c"), Epoch: message.Epoch{Index: 1}}
	for name, now := range map[string]*state.Session{
		"taken over":            {Owner: self + 1, Epoch: message.Epoch{Index: 2}},
		"connected again, here": {Owner: self, Epoch: message.Epoch{Index: 2}},
		"ended":                 nil,
	} {
		w.meta.mu.Lock()
		w.meta.sessions[who.ID] = now
		w.meta.mu.Unlock()
		res, err := w.Subscribe(t.Context(), who, []message.Subscription{{Filter: "t"}})
		if err != nil || !errors.Is(res[0].Err, session.ErrTakenOver) {
			t.Errorf("%s: SUBSCRIBE: %+v, %v", name, res, err)
		}
		if _, err := w.Unsubscribe(t.Context(), who, []string{"t"}); !errors.Is(err, session.ErrTakenOver) {
			t.Errorf("%s: UNSUBSCRIBE: %v", name, err)
		}
	}
	who.Epoch.Cluster = 7 // this node has joined another cluster, where its sessions are not registered yet
	if res, err := w.Subscribe(t.Context(), who, []message.Subscription{{Filter: "t"}}); err != nil || res[0].Err != nil {
		t.Errorf("during a join: SUBSCRIBE: %+v, %v", res, err)
	}
	if _, err := w.Unsubscribe(t.Context(), who, []string{"t"}); err != nil {
		t.Errorf("during a join: UNSUBSCRIBE: %v", err)
	}
}

// The metadata is closed after the router, and can still make it announce routes.
func TestAnnouncerDoesNotPauseAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.subscribe(t, "c", message.Subscription{Filter: "t"})
		w.Close()
		began := time.Now()
		w.clean.nextTurn = began.Add(maxTurnPause)
		w.RemoveClean(clientID("c"))
		if w.wg.Wait(); time.Since(began) > 0 {
			t.Errorf("an announcer ran for %v after Close", time.Since(began))
		}
	})
}
