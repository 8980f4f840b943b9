package loss

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestLossesAreKnownForAMonthInBoundedSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1)
		for range 90 * 24 {
			l.Add(of("a", "t", QueueFull))
			time.Sleep(time.Hour)
		}
		for _, hours := range []uint64{25, 72, 30 * 24} {
			got := l.Clients(time.Duration(hours) * time.Hour)
			if n := got.Total.Sum(); n < hours || n > hours+6 || find(got, "a").Sum() != n {
				t.Errorf("of the last %d hours: %+v", hours, got)
			}
		}
		if cells := len(l.month.all.periods); cells > 30*4+1 {
			t.Errorf("the month has %d cells", cells)
		}
		time.Sleep(MaxSince + 6*time.Hour)
		l.Add(of("b", "t", QueueFull))
		if got := l.Total(MaxSince); got.Total.Sum() != 1 || len(l.month.clients.by) != 1 {
			t.Errorf("a month later: %+v", got)
		}
	})
}

func TestOldAndNewLossesKeepTheirRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1)
		friday := of("friday", "t", QueueFull)
		friday.Messages = 1000
		l.Add(friday)
		time.Sleep(72 * time.Hour)
		for i := range tracked {
			l.Add(of(fmt.Sprint(i), "t", Offline))
		}
		if old, rows := find(l.Clients(MaxSince), "friday").Sum(), len(l.Clients(time.Hour).Rows); old != 1000 || rows != tracked {
			t.Errorf("the old row has %d messages, and the last hour has %d rows", old, rows)
		}
	})
}

func TestMonthBeginsWithTheDayOfAnOlderRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var file bytes.Buffer
		w := gzip.NewWriter(&file)
		fmt.Fprintf(w, `{"All":{"Minutes":[{"At":%d,"Reason":"expired","Messages":7}]}}`, minuteOf(time.Now()))
		w.Close()
		l := New(1)
		err := l.Restore(file.Bytes())
		time.Sleep(72 * time.Hour)
		if got := l.Total(MaxSince).Total; err != nil || got.Counts[Expired] != 7 {
			t.Errorf("%+v, %v", got, err)
		}
	})
}
