package queue

import (
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/base/budget"
)

func TestShedMemory(t *testing.T) {
	for _, c := range []struct {
		name           string
		disk, lifo     bool
		qos            byte
		want           []string
		slowsPublisher bool
	}{
		{"durable", true, false, 2, numberRange(1, 8), false},
		{"durable, the newest first", true, true, 2, numberRange(1, 8), false},
		{"clean", false, false, 2, numberRange(1, 8), true},
		{"clean, the newest first", false, true, 2, numberRange(1, 8), true},
		{"QoS 0", false, false, 0, numberRange(1, 3), false},
		{"QoS 0, the newest first", false, true, 0, numberRange(6, 8), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t, c.disk)
			defer r.stop()
			a, k := r.attach(Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: 1, LIFO: c.lifo})
			for range 7 {
				r.must(r.large(c.qos))
			}
			hasFreed := r.m.ShedMemory(func(int64) int64 { return 3 * largeSize })
			if left := r.m.MemoryBytes(); hasFreed == c.slowsPublisher || hasFreed && left > 4*largeSize {
				t.Errorf("%d bytes are left", left)
			}
			if c.qos > 0 && (r.m.FindRoom(sid, "t") == Behind) != c.slowsPublisher {
				t.Errorf("publishers wait: %v", !c.slowsPublisher)
			}
			// A message that was admitted before the wait still enters.
			if err := r.large(c.qos); errors.Is(err, ErrFull) != (c.qos == 0 && !c.lifo) {
				t.Errorf("a further message: %v", err)
			}
			if c.lifo {
				slices.Reverse(c.want)
			}
			if diff := cmp.Diff(c.want, r.drainLarge(a, k, len(c.want))); diff != "" {
				t.Error(diff)
			}
			if got := r.metric("queue_message_drop_memory"); got != int64(8-len(c.want)) || got != r.metric("queue_message_drop") {
				t.Errorf("%d drops were counted", got)
			}
			r.m.EndShedding()
			for range 7 {
				r.must(r.large(c.qos))
			}
		})
	}
}

func TestCommonLimitSparesSmallQueues(t *testing.T) {
	if got := findCommonLimit([]backlogSize{{bytes: 900}, {bytes: 500}, {bytes: 30}, {bytes: 10}}, 440); got != 200 {
		t.Errorf("got %d, want 200", got)
	}
}

func TestWindowsShareTheBudget(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	r.m.windows = &budget.New(8 * 3 * largeSize).Windows
	a, k := r.attach(Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: 1000})
	for range 20 {
		r.must(r.large(1))
	}
	if got := a.q.Info().Inflight; got != 4 {
		t.Errorf("%d messages are in flight", got)
	}
	if diff := cmp.Diff(numberRange(1, 20), r.drainLarge(a, k, 20)); diff != "" {
		t.Error(diff)
	}
	r.must(r.large(1))
	if r.m.Delete(sid); r.m.windows.Used() != 0 {
		t.Errorf("an ended session holds %d bytes", r.m.windows.Used())
	}
}
