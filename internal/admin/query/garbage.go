package query

import (
	"context"
	"runtime"
	"runtime/metrics"
	"sync"
)

const (
	// checkInterval is the number of bytes that a request processes between two readings of the heap size.
	checkInterval = 256 << 10
	// The heap may grow by minAllowance, or by one part in heapShare if that is more. The cost of a
	// collection rises with the size of the heap.
	minAllowance = 32 << 20
	heapShare    = 16
	// minCollected is the least growth that is worth a collection.
	minCollected = 4 << 20
)

// GarbageLimiter limits how much one request can make the heap grow. The zero value is ready for use, and a nil pointer has no limit. It is
// safe for concurrent use.
//
// A request that streams its response holds little memory at a time, but it produces garbage. The broker lets garbage accumulate before it
// collects it, up to several hundred megabytes on a large heap, because that saves CPU time for messages. The limiter makes the request
// wait for an earlier collection instead.
//
// The runtime does not attribute allocations to goroutines, so the limiter watches the whole heap. It does
// that only while its request processes data, so an idle or small request never causes a collection.
type GarbageLimiter struct {
	mu        sync.Mutex // guards the fields below, and stays locked while waiting for a collection
	unchecked int        // bytes since the last reading
	base      uint64     // smallest heap size since the last collection; 0 before the first reading
}

// Add reports that the request is about to allocate roughly size bytes. If the heap would exceed its
// allowance, Add first waits for a collection. It returns the error of ctx if that ends meanwhile.
func (l *GarbageLimiter) Add(ctx context.Context, size int) error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unchecked += size; l.unchecked < checkInterval {
		return nil
	}
	l.unchecked = 0
	now := heapSize()
	if l.base == 0 || now < l.base {
		l.base = now
	}
	if growth := now - l.base; growth < minCollected || growth+uint64(size) <= max(minAllowance, l.base/heapShare) {
		return nil
	}
	collected := make(chan struct{})
	go func() {
		defer close(collected)
		runtime.GC()
	}()
	select {
	case <-collected:
		l.base = heapSize()
		return nil
	case <-ctx.Done():
		l.base = now // the request is ending, and must not start another collection
		return ctx.Err()
	}
}

// heapSize returns the size of all objects on the heap, including garbage.
func heapSize() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
