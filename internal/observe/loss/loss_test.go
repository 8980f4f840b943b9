package loss

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func of(client, topic string, r Reason) Loss {
	return Loss{Reason: r, Client: message.SessionID{ClientID: client}, Topic: topic}
}

func find(r Report, name string) Row {
	for _, row := range r.Rows {
		if row.Name == name {
			return row
		}
	}
	return Row{}
}

func TestLossesAreCountedByEachKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(2)
		l.Add(of("a", "plant/7/temperature", QueueFull))
		l.Add(of("a", "plant/7/pressure/x", Expired))
		l.Add(of("b", "plant/7", QueueFull))
		l.Add(Loss{Reason: SessionEnded, Client: message.SessionID{ClientID: "b"}, Messages: 5})
		total := l.Total(time.Hour).Total
		if total.Sum() != 8 || total.Counts[QueueFull] != 2 || total.Counts[SessionEnded] != 5 {
			t.Errorf("%+v", total)
		}
		if a := find(l.Clients(time.Hour), "a"); a.Sum() != 2 || a.Counts[Expired] != 1 || a.Partial {
			t.Errorf("%+v", a)
		}
		topics := l.Topics(time.Hour)
		if below, itself := find(topics, "plant/7/#"), find(topics, "plant/7"); below.Sum() != 2 || itself.Sum() != 1 || len(topics.Rows) != 2 {
			t.Errorf("%+v", topics)
		}
		if b := l.Client(message.SessionID{ClientID: "b"}, time.Hour).Total; b.Sum() != 6 {
			t.Errorf("%+v", b)
		}
		if c := l.Client(message.SessionID{ClientID: "c"}, time.Hour).Total; c.Sum() != 0 {
			t.Errorf("%+v", c)
		}
	})
}

func TestEachReasonHasItsOwnLastTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, denied := New(1), time.Now()
		l.Add(of("a", "t", PublishDenied))
		time.Sleep(4 * time.Minute)
		l.Add(of("a", "t", QueueFull))
		total := l.Total(time.Hour).Total
		if !total.FindLastOf(PublishDenied).Equal(denied) || !total.FindLast().Equal(time.Now()) || !total.FindLastOf(Expired).IsZero() {
			t.Errorf("%+v", total)
		}
	})
}

// Of the last hour each minute is known, of the day each quarter of an hour, and nothing
// is lost where one becomes the other.
func TestLossesAreKnownForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1)
		for range 24 * 60 {
			l.Add(of("a", "t", QueueFull))
			time.Sleep(time.Minute)
		}
		for since, want := range map[time.Duration]uint64{
			time.Minute: 1, 10 * time.Minute: 10, time.Hour: 60, 2 * time.Hour: 120, 24 * time.Hour: 24 * 60,
		} {
			if got := l.Clients(since); got.Total.Sum() < want || got.Total.Sum() >= want+quarter || find(got, "a").Sum() != got.Total.Sum() {
				t.Errorf("of the last %v: %d, at least %d were lost", since, got.Total.Sum(), want)
			}
		}
		time.Sleep(25 * time.Hour)
		l.Add(of("b", "t", QueueFull))
		if got := l.Clients(24 * time.Hour); got.Total.Sum() != 1 || len(got.Rows) != 1 || len(l.day.clients.by) != 1 {
			t.Errorf("two days later: %+v", got)
		}
	})
}

// A client that goes on losing messages has its row, however many others lose one each.
func TestManyClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1)
		for i := range 50 * tracked {
			l.Add(of(fmt.Sprint("other", i), "t", Offline))
			if i%100 == 0 {
				l.Add(of("busy", "t", QueueFull))
			}
		}
		r := l.Clients(time.Hour)
		busy := find(r, "busy")
		if len(r.Rows) > tracked || len(l.day.clients.by) != len(l.day.clients.heap) {
			t.Errorf("%d rows", len(r.Rows))
		}
		if r.Total.Sum() != 50*tracked+tracked/2 || busy.Sum() == 0 || busy.Counts[Offline] != 0 {
			t.Errorf("of %d losses the busy client has %+v", r.Total.Sum(), busy)
		}
	})
}

func TestClientWithoutARowIsNotReportedAsUnharmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, victim := New(1), of("victim", "t", QueueFull)
		l.Add(victim)
		if got := l.Client(of("unharmed", "t", Offline).Client, time.Hour).Total; got.Partial {
			t.Errorf("with one row in use: %+v", got)
		}
		for i := range 4 * tracked {
			l.Add(of(fmt.Sprint("other", i/2), "t", Offline))
		}
		if got := l.Client(victim.Client, time.Hour).Total; got.Sum() == 0 && !got.Partial {
			t.Errorf("the loss is forgotten: %+v", got)
		}
		time.Sleep(2 * time.Hour)
		if got := l.Client(victim.Client, time.Hour).Total; got.Partial {
			t.Errorf("in a later period: %+v", got)
		}
	})
}

func TestPrefix(t *testing.T) {
	got := []string{prefix("a", 2), prefix("a/b", 2), prefix("a/b/c", 2), prefix("/a/b", 1), prefix("a//b/c", 2)}
	if d := cmp.Diff([]string{"a", "a/b", "a/b/#", "/#", "a//#"}, got); d != "" {
		t.Error(d)
	}
}

func TestReasonsHaveNames(t *testing.T) {
	seen := map[string]bool{}
	for r := range Reason(reasons) {
		if seen[r.String()] || r.String() == "" {
			t.Errorf("reason %d is called %q", r, r)
		}
		seen[r.String()] = true
	}
}

func TestNilLedgerCountsNothing(t *testing.T) {
	var l *Ledger
	l.Add(of("a", "t", QueueFull))
	if got := l.Total(time.Hour).Total.Sum(); got != 0 {
		t.Error(got)
	}
}

func BenchmarkAdd(b *testing.B) {
	l := New(2)
	clients := make([]Loss, 10_000)
	for i := range clients {
		clients[i] = of(fmt.Sprint("client", i), fmt.Sprintf("plant/%d/temperature", i), QueueFull)
	}
	for i := 0; b.Loop(); i++ {
		l.Add(clients[i%len(clients)])
	}
}
