package latch

import "testing"

// TestSignal: signals before the reader comes are one, and none of them waits.
func TestSignal(t *testing.T) {
	c := make(chan struct{}, 1)
	for range 3 {
		Signal(c)
	}
	<-c
	select {
	case <-c:
		t.Error("a second signal")
	default:
	}
}
