package budget

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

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
