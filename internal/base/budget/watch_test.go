package budget

import (
	"log/slog"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

// fakeNode is a Heap whose Queues can free all their memory.
type fakeNode struct {
	fixed, queued, limit int64
	isShedding           bool
}

func (n *fakeNode) Used() int64                     { return n.fixed + n.queued }
func (n *fakeNode) Collect()                        {}
func (n *fakeNode) NextCollection() <-chan struct{} { return nil }
func (n *fakeNode) SetLimit(bytes int64) int64      { n.limit = bytes; return 0 }
func (n *fakeNode) EndShedding()                    { n.isShedding = false }

func (n *fakeNode) ShedMemory(keep func(int64) int64) bool {
	before := n.queued
	n.queued, n.isShedding = min(before, keep(before)), true
	return n.queued < before
}

func TestPressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNode{}
		w := watcher{Budget: New(1000), heap: n, queues: n, log: slog.New(slog.DiscardHandler), maxLimit: math.MaxInt64}
		for _, step := range []struct {
			what                string
			after               time.Duration
			fixed, queued, kept int64
			want                Pressure
		}{
			{"enough memory", 0, 100, 400, 400, Normal},
			{"the warning drops nothing", 0, 100, 600, 600, High},
			{"shedding comes before refusing", 0, 150, 1000, 500, Shedding},
			{"its own success does not end it", time.Second, 150, 500, 500, Shedding},
			{"queues keep a minimum", 0, 1100, 500, 50, Exhausted},
			{"refusals end at once", 0, 100, 50, 50, Shedding},
			{"the overload is over", lingerTime, 100, 50, 50, Normal},
		} {
			time.Sleep(step.after)
			n.fixed, n.queued = step.fixed, step.queued
			w.applyBudget()
			if w.Pressure() != step.want || n.queued != step.kept || n.isShedding != (step.want >= Shedding) || n.limit <= n.Used() {
				t.Errorf("%s: pressure %d, %+v", step.what, w.Pressure(), *n)
			}
		}
	})
}

type nodeWithProgram struct {
	fakeNode
	program int64
}

func (n *nodeWithProgram) ProgramBytes() int64 { return n.program }

func TestLimitLeavesRoomForTheProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const mb = 1 << 20
		n := &nodeWithProgram{}
		w := watcher{Budget: New(1000 * mb), heap: n, queues: n, log: slog.New(slog.DiscardHandler), maxLimit: math.MaxInt64}
		for _, step := range []struct {
			what                string
			program, used, want int64
		}{
			{"a large budget", 10, 300, 890},
			{"a small budget", 250, 300, 650},
			{"garbage needs its room", 250, 600, 720},
		} {
			time.Sleep(programInterval)
			n.program, n.fixed = step.program*mb, step.used*mb
			if w.applyBudget(); n.limit != step.want*mb {
				t.Errorf("%s: the limit is %d MB, want %d", step.what, n.limit/mb, step.want)
			}
		}
	})
}
