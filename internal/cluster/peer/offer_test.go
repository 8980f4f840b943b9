package peer

import (
	"context"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// OfferSpooled offers all messages with the question whether the node may have received them. Those
// that are taken leave the spool.
func TestOfferSpooled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		one, in := pair(t, f, func(c *testConfig) { c.Spool = &memSpool{t: t} })
		in.mu.Lock()
		in.answer = func(Frame, func(Code)) {}
		in.mu.Unlock()
		send := func(name string, qos byte, group string) {
			fr := direct(name)
			fr.Message.QoS, fr.Group, fr.RefuseIfOffline = qos, group, false
			one.Send(2, fr, nil)
		}
		send("written 1", 1, "g")
		send("written 2", 2, "g")
		synctest.Wait()
		one.OfferSpooled(t.Context(), 2, func(fr Frame, _ bool, _ func(bool)) {
			t.Errorf("%s was offered while the node is there", topicOf(fr))
		})
		in.mu.Lock()
		in.answer = func(_ Frame, done func(Code)) { done(CodeAccepted) }
		in.mu.Unlock()
		f.cut(true)
		synctest.Wait()
		for range 2 * spoolPage {
			send("1", 1, "g")
		}
		send("2", 2, "g")
		send("nobody's", 1, "")
		send("refused", 1, "g")
		one.Send(2, publish("publish", 1), nil)
		one.Send(2, publish("ended", 1), nil)
		pass(time.Second)
		rest := map[string]int{"written 1": 1, "written 2": 1, "nobody's": 1, "refused": 1, "publish": 1}
		for _, taken := range []map[string]int{{"1": 2 * spoolPage, "2": 1, "ended": 1}, {}} { // a frame goes once
			want := maps.Clone(rest)
			maps.Copy(want, taken)
			offered := map[string]int{}
			one.OfferSpooled(t.Context(), 2, func(fr Frame, written bool, done func(bool)) {
				offered[topicOf(fr)]++
				if written != strings.HasPrefix(topicOf(fr), "written") {
					t.Errorf("%s: written %v", topicOf(fr), written)
				}
				go done(taken[topicOf(fr)] > 0)
			})
			if d := cmp.Diff(want, offered); d != "" {
				t.Errorf("offered: %s", d)
			}
		}
		f.cut(false)
		pass(5 * time.Second)
		var got []string
		for _, fr := range in.frames {
			if _, isMark := fr.(*Mark); !isMark {
				got = append(got, topicOf(fr))
			}
		}
		if d := cmp.Diff([]string{"written 1", "written 2", "nobody's", "refused", "publish"}, got); d != "" {
			t.Errorf("the node got: %s", d)
		}
	})
}

// A node that stops does not answer all offers, and would never end if OfferSpooled waited for them.
func TestOfferSpooledEndsWithItsContext(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		one, _ := pair(t, f, func(c *testConfig) { c.Spool = &memSpool{t: t} })
		f.cut(true)
		synctest.Wait()
		one.Send(2, publish("spooled", 1), nil)
		pass(time.Second)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		offers := 0
		one.OfferSpooled(ctx, 2, func(Frame, bool, func(bool)) {
			offers++
			stop()
		})
		if offers != 1 {
			t.Errorf("%d frames were offered, want 1", offers)
		}
	})
}
