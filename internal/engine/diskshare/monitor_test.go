package diskshare

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

type idleStore struct{}

func (idleStore) Grown() <-chan struct{} { return nil }
func (idleStore) SetTight(bool)          {}

func TestOnlyLargeBacklogsStop(t *testing.T) {
	const mb = 1 << 20
	backlogs := append([]Backlog{
		{Kind: Group, Name: "working", Bytes: mb}, {Kind: Group, Name: "forgotten", Bytes: 300 * mb}, {Class: Offline, Kind: Session, Name: "short", Bytes: 30_000},
	}, slices.Repeat([]Backlog{{Class: Offline, Kind: Session, Name: "abandoned", Bytes: 100_000}}, 2000)...)
	disk := func(free, snapshot int64) Disk {
		return Disk{Size: 2000 * mb, Free: free * mb, MinFree: 64 * mb, Stored: 500 * mb, Snapshot: snapshot * mb}
	}
	large := []string{"forgotten", "abandoned"}
	for name, c := range map[string]struct {
		own, holder Disk
		reserve     int64
		named       string
		stopped     []string
	}{
		"room":         {disk(1000, 0), Disk{}, 100 * mb, "", nil},
		"warning":      {disk(300, 0), Disk{}, 100 * mb, "forgotten", nil},
		"own disk":     {disk(160, 0), disk(1000, 0), 100 * mb, "forgotten", large},
		"snapshot":     {disk(1000, 0), disk(660, 500), 100 * mb, "forgotten", large},
		"full holder":  {disk(1000, 0), disk(0, 0), 100 * mb, "forgotten", large},
		"no reserve":   {disk(65, 500), Disk{}, 0, "", nil},
		"unknown disk": {Disk{}, Disk{}, 100 * mb, "", nil},
	} {
		var limits Limits
		m := NewMonitor(Config{
			Limits: &limits, Store: idleStore{}, Backlogs: []iter.Seq[Backlog]{slices.Values(backlogs)},
			MeasureOwn: func() Disk { return c.own }, MeasureHolder: func(context.Context) Disk { return c.holder },
			ChooseReserve: func(int64) int64 { return c.reserve }, Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler),
		})
		m.update(m.measureRoom(t.Context()))
		var stopped []string
		for _, b := range backlogs[:4] {
			if limits.IsReached(b.Class, b.Bytes) {
				stopped = append(stopped, b.Name)
			}
		}
		if named := m.Status().Largest.Name; named != c.named || !slices.Equal(stopped, c.stopped) {
			t.Errorf("%s: %q is named, and %q are stopped", name, named, stopped)
		}
	}
}

func TestOnlyLargeLeftoversGiveWay(t *testing.T) {
	const mb = 1 << 20
	full := Disk{Size: 2000 * mb, Free: 160 * mb, MinFree: 64 * mb, Stored: 500 * mb}
	for name, c := range map[string]struct {
		expendable, leftover int64
		mustGiveWay          bool
	}{
		"the first dead letter":          {0, 0, false},
		"a few dead letters":             {0, 3000, false},
		"beside a clean session's spool": {24 * mb, 3000, false},
		"a large backlog":                {0, 50 * mb, true},
	} {
		var limits Limits
		backlogs := []Backlog{{Kind: Group, Name: "g", Bytes: 300 * mb}, {Class: Expendable, Bytes: c.expendable}, {Class: Leftover, Bytes: c.leftover}}
		m := NewMonitor(Config{
			Limits: &limits, Store: idleStore{}, Backlogs: []iter.Seq[Backlog]{slices.Values(backlogs)},
			MeasureOwn: func() Disk { return full }, MeasureHolder: func(context.Context) Disk { return Disk{} },
			ChooseReserve: func(int64) int64 { return 100 * mb }, Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler),
		})
		m.update(m.measureRoom(t.Context()))
		const newLetter = 1000
		if got := limits.IsReached(Leftover, c.leftover+newLetter); got != c.mustGiveWay {
			t.Errorf("%s: the leftovers give way: %v, want %v", name, got, c.mustGiveWay)
		}
		// The group may grow only while the leftovers are about to free some room.
		if isStopped := limits.IsReached(Active, backlogs[0].Bytes); isStopped == c.mustGiveWay {
			t.Errorf("%s: the large group is stopped: %v", name, isStopped)
		}
	}
}
