package event

import (
	"context"
	"fmt"
	"math"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
)

func reasons(events []Event) (out []string) {
	for _, e := range events {
		out = append(out, e.Reason)
	}
	return out
}

// A fleet that comes back does not displace the member that was lost.
func TestEventsOfClientsAreKeptApart(t *testing.T) {
	l := New(3)
	l.Add(Event{Type: MemberLost, Reason: "link"})
	for i := range 5 {
		l.Add(Event{Type: ClientConnected, Reason: fmt.Sprint(i)})
	}
	l.Add(Event{Type: MemberReached, Reason: "back"})
	events, next, lost := l.Read(0, math.MaxUint64)
	if d := cmp.Diff([]string{"link", "2", "3", "4", "back"}, reasons(events)); d != "" || next != 8 || lost != 2 {
		t.Errorf("next %d, lost %d: %s", next, lost, d)
	}
	if events, next, lost := l.Read(next, math.MaxUint64); len(events) > 0 || next != 8 || lost != 0 {
		t.Errorf("behind the end: %v, %d, %d", events, next, lost)
	}
}

func TestConnectionsDoNotDisplaceARefusal(t *testing.T) {
	l := New(2)
	l.Add(Event{Type: ClientRefused, Reason: "banned"})
	for i := range 4 {
		l.Add(Event{Type: ClientConnected, Reason: fmt.Sprint(i)})
	}
	events, _, _ := l.Read(0, math.MaxUint64)
	if d := cmp.Diff([]string{"banned", "2", "3"}, reasons(events)); d != "" {
		t.Error(d)
	}
}

// Whoever reads too slowly is told how many events it has missed.
func TestSlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(2)
		ctx, cancel := context.WithCancel(t.Context())
		read := make(chan []string)
		var lost uint64
		go func() {
			defer close(read)
			for from := uint64(1); ctx.Err() == nil; {
				events, next, missed := l.Await(ctx, from)
				from, lost = next, lost+missed
				if len(events) > 0 {
					read <- reasons(events)
				}
			}
		}()
		synctest.Wait()
		l.Add(Event{Type: ClientConnected, Reason: "a"})
		synctest.Wait() // it holds the first
		for _, r := range []string{"b", "c", "d", "e"} {
			l.Add(Event{Type: ClientConnected, Reason: r})
		}
		if d := cmp.Diff([]string{"a"}, <-read); d != "" {
			t.Error(d)
		}
		if d := cmp.Diff([]string{"d", "e"}, <-read); d != "" {
			t.Error(d)
		}
		cancel()
		if _, more := <-read; more || lost != 2 {
			t.Errorf("lost %d", lost)
		}
	})
}

func TestNilLogKeepsNothing(t *testing.T) {
	var l *Log
	l.Add(Event{})
	if events, _, _ := l.Read(0, math.MaxUint64); events != nil {
		t.Error(events)
	}
}

func TestLatestEventsAreReadInParts(t *testing.T) {
	l := New(3 * maxRead)
	for i := range 3 * maxRead {
		l.Add(Event{Type: []Type{ClientConnected, MemberLost, BanAdded}[i%3], Reason: fmt.Sprint(i)})
	}
	from, end := l.FindLatest(maxRead, func(e *Event) bool { return e.Type != BanAdded })
	l.Add(Event{Type: MemberLost}) // is after end
	want := maxRead * 3 / 2
	for from < end {
		events, next, lost := l.Read(from, end)
		if len(events) > maxRead || lost > 0 || events[0].Reason != fmt.Sprint(want) {
			t.Fatalf("got %d events from %s on, and %d lost; want them from %d on", len(events), events[0].Reason, lost, want)
		}
		from, want = next, want+len(events)
	}
	if want != 3*maxRead {
		t.Errorf("the events end before %d", want)
	}
}
