package budget

import (
	"context"
	"log/slog"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// Shares of the budget, in percent. The garbage collector needs the room above the memory that is in use.
const (
	normalPercent    = 55 // High ends below it
	highPercent      = 60
	targetPercent    = 65 // shedding aims for it
	sheddingPercent  = 75
	exhaustedPercent = 90
	// queuesPercent is left to the queues whatever else uses the memory. Emptying them would not help.
	queuesPercent = 5
	// garbagePercent, or minGarbage if that is more, is left for garbage even if the program then does not fit. With less, the
	// collector would run too often.
	garbagePercent = 12
	minGarbage     = 24 << 20
)

// lingerTime is how long a level lasts after the memory was last that high. Shedding itself lowers the use, which
// therefore does not show that the overload has ended.
const lingerTime = 5 * time.Second

// programInterval is the time between two measurements of a Program.
const programInterval = 10 * time.Second

// Program is an optional part of a Heap.
type Program interface {
	// ProgramBytes returns the resident size of the program's code and constants, which the collector does not count.
	ProgramBytes() int64
}

// Heap is the memory of the process.
type Heap interface {
	// Used returns the bytes in use, without the garbage that the last collection has found.
	Used() int64
	// Collect runs a garbage collection.
	Collect()
	// NextCollection returns a channel that is closed after the next collection.
	NextCollection() <-chan struct{}
	// SetLimit makes the collector keep the memory, including garbage, below the given size, and returns the former
	// limit. A negative size changes nothing.
	SetLimit(bytes int64) int64
}

// Queues hold the memory that can be freed. Implemented by queue.Manager.
type Queues interface {
	// ShedMemory reduces the waiting messages in memory from their total size to keep(total), and stops the largest queues
	// from growing again. It reports whether it has freed anything.
	ShedMemory(keep func(total int64) int64) bool
	// EndShedding lets the queues grow again.
	EndShedding()
}

type watcher struct {
	*Budget
	heap   Heap
	queues Queues
	log    *slog.Logger

	limit     int64     // of the heap
	maxLimit  int64     // GOMEMLIMIT
	reachedAt time.Time // when the use was last as high as the pressure says
	collectAt time.Time // when the next collection may be forced only to renew the measurement
	// program is the last result of ProgramBytes, and programAt its time.
	program   int64
	programAt time.Time
}

// LimitStart makes the collector keep to the budget until Watch begins or end is called. Loading the stored data leaves
// several times its size as garbage. The limit is soft, so data that exceeds it still loads.
func (b *Budget) LimitStart(heap Heap) (end func()) {
	former := heap.SetLimit(-1)
	heap.SetLimit(min(b.shareOf(exhaustedPercent), former))
	b.endStart = sync.OnceFunc(func() { heap.SetLimit(former) })
	return b.endStart
}

// Watch measures the memory and applies the budget until ctx ends.
func (b *Budget) Watch(ctx context.Context, heap Heap, queues Queues, log *slog.Logger) {
	if b.endStart != nil {
		b.endStart()
	}
	w := watcher{Budget: b, heap: heap, queues: queues, log: log, maxLimit: heap.SetLimit(-1)}
	defer heap.SetLimit(w.maxLimit) // a broker that restarts within its process derives its budget from it again
	b.reserved.setHeap(heap)
	for collected := heap.NextCollection(); ; {
		w.applyBudget()
		select {
		case <-collected:
			collected = heap.NextCollection()
		case <-time.After(cadence.Until(time.Second)):
			if b.Pressure() > Normal && time.Now().After(w.collectAt) { // an idle node collects only every two minutes
				w.collectAt = collectGarbage(heap)
			}
		case <-ctx.Done():
			return
		}
	}
}

// collectGarbage runs a collection, and returns the time from which another one costs little enough.
func collectGarbage(heap Heap) (next time.Time) {
	began := time.Now()
	heap.Collect()
	return time.Now().Add(50 * time.Since(began))
}

// applyBudget acts on one measurement.
func (w *watcher) applyBudget() {
	used, pressure := w.heap.Used(), Normal
	switch {
	case used >= w.shareOf(sheddingPercent):
		used, pressure = w.shedMemory(used)
	case used >= w.shareOf(highPercent), used >= w.shareOf(normalPercent) && w.Pressure() > Normal:
		pressure = High
	}
	w.used.Store(used)
	w.setPressure(pressure)
	if limit := w.chooseLimit(used); limit != w.limit {
		w.limit = limit
		w.heap.SetLimit(limit)
	}
}

// chooseLimit returns a limit for the heap with which the whole process fits into the budget, as far as the memory in use allows that.
func (w *watcher) chooseLimit(used int64) int64 {
	if p, ok := w.heap.(Program); ok && time.Since(w.programAt) >= programInterval {
		w.program, w.programAt = p.ProgramBytes(), time.Now()
	}
	garbage := max(w.shareOf(garbagePercent), minGarbage)
	ceiling := w.shareOf(exhaustedPercent) // the collector may briefly exceed its limit
	limit := min(max(ceiling-w.program, used+garbage), ceiling)
	// Without room for garbage, the collector would run all the time.
	return min(max(limit, used+used/12), w.maxLimit)
}

// shedMemory frees memory of the queues, and returns the use and the pressure afterwards.
func (w *watcher) shedMemory(used int64) (int64, Pressure) {
	hasFreed := w.queues.ShedMemory(func(total int64) int64 {
		// If queues share their messages, total exceeds the memory that they take.
		part := float64(used-w.shareOf(targetPercent)) / float64(max(min(total, used), 1))
		return max(total-int64(part*float64(total)), w.shareOf(queuesPercent))
	})
	// A collection counts everything as used that was allocated while it ran, so one measurement is no reason to refuse.
	if hasFreed || used >= w.shareOf(exhaustedPercent) && w.Pressure() != Exhausted {
		w.collectAt = collectGarbage(w.heap)
		used = w.heap.Used()
	}
	if used >= w.shareOf(exhaustedPercent) && (!hasFreed || w.Pressure() >= Shedding) {
		return used, Exhausted
	}
	return used, Shedding
}

// setPressure raises the pressure at once, and lowers it after lingerTime. Refusals end without that delay.
func (w *watcher) setPressure(next Pressure) {
	former := w.Pressure()
	if former == Exhausted {
		next = max(next, Shedding)
	} else if next < former && time.Since(w.reachedAt) < lingerTime {
		return
	}
	if w.reachedAt = time.Now(); next == former {
		return
	}
	w.pressure.Store(int32(next))
	if next < Shedding {
		w.queues.EndShedding()
	}
	log := w.log.With("used", w.Used(), "memory_budget", w.Bytes())
	switch next {
	case Normal:
		log.Info("memory use is back to normal")
	case High:
		log.Warn("memory use is close to the budget; mqadmin node status shows what uses the memory")
	case Shedding:
		log.Warn("memory is short; the largest queues drop QoS 0 messages, and make publishers wait")
	case Exhausted:
		log.Error("the memory budget is used up; the node disconnects slow clean sessions, and refuses new sessions and large or retained messages")
	}
}

// SizeFor returns the budget in which a use of this many bytes just reaches the pressure High.
func SizeFor(used int64) int64 { return used * 100 / highPercent }

// ProcessHeap is the Heap of the Go runtime.
type ProcessHeap struct{}

// Used implements Heap. It includes stacks and the runtime's own data.
func (ProcessHeap) Used() int64 {
	s := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
		{Name: "/memory/classes/metadata/mspan/inuse:bytes"},
		{Name: "/memory/classes/metadata/other:bytes"},
		{Name: "/memory/classes/other:bytes"},
	}
	metrics.Read(s)
	var sum uint64
	for i := range s {
		sum += s[i].Value.Uint64()
	}
	return int64(sum)
}

// Collect implements Heap.
func (ProcessHeap) Collect() { runtime.GC() }

// NextCollection implements Heap.
func (ProcessHeap) NextCollection() <-chan struct{} {
	collected := make(chan struct{})
	unreachable := new([64]byte) // too large to share its memory with objects that stay
	runtime.AddCleanup(unreachable, func(c chan struct{}) { close(c) }, collected)
	return collected
}

// SetLimit implements Heap.
func (ProcessHeap) SetLimit(bytes int64) int64 { return debug.SetMemoryLimit(bytes) }

// GuestHeap is the ProcessHeap of a broker in another program. It measures the whole process, and leaves the limit of the
// collector to that program.
type GuestHeap struct{ ProcessHeap }

// SetLimit implements Heap without changing anything.
func (GuestHeap) SetLimit(int64) int64 { return debug.SetMemoryLimit(-1) }
