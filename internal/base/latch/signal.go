package latch

// Signal wakes the reader of a channel with capacity 1, without waiting for it. Signals that come
// before it reads are one.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
