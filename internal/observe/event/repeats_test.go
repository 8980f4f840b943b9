package event

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func listPast(l *Log) (rows []string) {
	events, _, _ := l.Read(0, math.MaxUint64)
	for _, e := range slices.DeleteFunc(events, func(e Event) bool { return e.IsRepeat }) {
		rows = append(rows, fmt.Sprint(e.User, "+", e.Repeats))
	}
	return rows
}

func TestOneClientDoesNotDisplaceOtherRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(10)
		refuse := func(user string, port uint16) {
			l.Add(Event{Type: ClientRefused, User: user, Peer: netip.AddrPortFrom(netip.IPv6Loopback(), port)})
		}
		refuse("ann", 1)
		for port := range uint16(1000) {
			refuse("loop", port)
		}
		if followed, _, lost := l.Read(l.next-3, l.next); len(followed) != 3 || lost != 0 {
			t.Errorf("a follower gets %d of the last 3 events", len(followed))
		}
		time.Sleep(repeatPeriod)
		refuse("loop", 1)
		if d := cmp.Diff([]string{"ann+0", "loop+0", "loop+0", "loop+0", "loop+0", "loop+995", "loop+0"}, listPast(l)); d != "" {
			t.Error(d)
		}
	})
}

func TestSeriesEndsWithItsEvent(t *testing.T) {
	l := New(2)
	for _, user := range []string{"a", "a", "a", "a", "a", "a", "b", "c", "a"} {
		l.Add(Event{Type: ClientRefused, User: user})
	}
	if d := cmp.Diff([]string{"c+0", "a+0"}, listPast(l)); d != "" || len(l.series) != 4 {
		t.Errorf("%d series are kept: %s", len(l.series), d)
	}
}

func TestNewClientIDsDoNotDisplaceOtherRefusals(t *testing.T) {
	l := New(50)
	l.Add(Event{Type: ClientRefused, User: "ann"})
	for i := range 1000 {
		e := Event{Type: ClientRefused, User: "loop"}
		e.Client.ClientID = fmt.Sprint("auto-", i)
		l.Add(e)
	}
	if d := cmp.Diff(slices.Concat([]string{"ann+0"}, slices.Repeat([]string{"loop+0"}, 19), []string{"loop+980"}), listPast(l)); d != "" {
		t.Error(d)
	}
}
