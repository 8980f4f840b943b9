package diskshare

import (
	"context"
	"iter"
	"log/slog"
	"math"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

type fakeHistories struct{ used, limit int64 }

func (*fakeHistories) Exist() bool { return true }

func (h *fakeHistories) Limit(bytes int64) int64 {
	h.limit = bytes
	return h.used
}

func TestHistoriesShrinkBeforeBacklogsStop(t *testing.T) {
	const mb = 1 << 20
	disk := func(free int64) Disk {
		return Disk{Size: 2000 * mb, Free: free * mb, MinFree: 64 * mb, Stored: 1500 * mb}
	}
	for name, c := range map[string]struct {
		own, holder          Disk
		reserve, used, limit int64
		isStopped, isNamed   bool
	}{
		"room":            {own: disk(414), reserve: 100 * mb, used: 400 * mb, limit: 400 * mb},
		"smaller holder":  {own: disk(414), holder: disk(224), reserve: 100 * mb, used: 20 * mb, limit: 20 * mb, isNamed: true},
		"no reserve":      {own: disk(414), holder: disk(224), used: 20 * mb, limit: 20 * mb},
		"no room":         {own: disk(200), reserve: 100 * mb, isNamed: true},
		"still shrinking": {own: disk(150), reserve: 100 * mb, used: 1, isNamed: true},
		"empty":           {own: disk(150), reserve: 100 * mb, isStopped: true, isNamed: true},
		"unknown disk":    {reserve: 100 * mb, limit: math.MaxInt64},
	} {
		var limits Limits
		h, backlog := &fakeHistories{used: c.used}, Backlog{Kind: Group, Name: "g", Bytes: 300 * mb}
		m := NewMonitor(Config{
			Limits: &limits, Store: idleStore{}, Backlogs: []iter.Seq[Backlog]{slices.Values([]Backlog{backlog})}, Histories: h,
			MeasureOwn: func() Disk { return c.own }, MeasureHolder: func(context.Context) Disk { return c.holder },
			ChooseReserve: func(int64) int64 { return c.reserve }, Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler),
		})
		m.update(m.measureRoom(t.Context()))
		isStopped, isNamed := limits.IsReached(Active, backlog.Bytes), m.Status().Largest == backlog
		if h.limit != c.limit || isStopped != c.isStopped || isNamed != c.isNamed {
			t.Errorf("%s: the limit is %d MB; the group is stopped: %v, and named: %v", name, h.limit/mb, isStopped, isNamed)
		}
	}
}

func TestLargestHistoriesShrinkFirst(t *testing.T) {
	for want, sizes := range map[int64][]int64{100: nil, 90: {200, 10}, 40: {60, 20, 50}, 50: {70, 70}} {
		if got := FindEqualShare(sizes, 100); got != want {
			t.Errorf("the share of %v is %d, want %d", sizes, got, want)
		}
	}
}
