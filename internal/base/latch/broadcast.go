package latch

// Broadcast wakes all goroutines that wait for a change of some state. The lock of that state guards it, so
// that no change comes between reading the state and Next. The zero value is ready to use.
type Broadcast struct{ next chan struct{} }

// Next returns a channel that the next Wake closes.
func (b *Broadcast) Next() <-chan struct{} {
	if b.next == nil {
		b.next = make(chan struct{})
	}
	return b.next
}

// Wake closes the channel that Next has returned, if there is one.
func (b *Broadcast) Wake() {
	if b.next != nil {
		close(b.next)
		b.next = nil
	}
}
