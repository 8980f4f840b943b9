// Package wake tells a connection that it has new data to write, either at once or together with other connections.
//
// A goroutine that reads many packets in a row collects the connections that they reach, and writes to each of
// them only once. It passes a Waker down with each message, so the code below it does not depend on how that is done.
package wake

// Consumer is a connection that fetches its data from a source, such as a queue.
type Consumer interface {
	// Wake makes the consumer fetch new data. It does not block. It may be called from any goroutine, and
	// when there is no new data.
	Wake()
}

// Batcher collects the consumers that one goroutine wakes.
type Batcher interface {
	// Wake wakes c no later than the next Yield.
	Wake(c Consumer)
	// Yield wakes all collected consumers.
	Yield()
}

// Waker wakes consumers on behalf of the goroutine that is handling a message. The zero value wakes them at once
// and can be used anywhere. Any other Waker is valid only on that goroutine, and only until the call that
// received it returns. Replace it with the zero value before keeping a struct that contains it.
type Waker struct{ batch Batcher }

// Through returns a Waker that collects consumers in b.
func Through(b Batcher) Waker { return Waker{b} }

// Wake tells c that it has new data.
func (w Waker) Wake(c Consumer) {
	if w.batch == nil {
		c.Wake()
		return
	}
	w.batch.Wake(c)
}

// BeforeWait must be called before the goroutine does something that can block. Otherwise the collected consumers
// would wait too.
func (w Waker) BeforeWait() {
	if w.batch != nil {
		w.batch.Yield()
	}
}

// IsBatched reports whether the caller is a goroutine that collects consumers.
func (w Waker) IsBatched() bool { return w.batch != nil }

// Equal reports whether both Wakers collect consumers in the same place. It lets go-cmp compare structs that contain a Waker.
func (w Waker) Equal(other Waker) bool { return w == other }
