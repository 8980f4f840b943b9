package latch

import "testing"

func TestBroadcast(t *testing.T) {
	isWoken := func(c <-chan struct{}) bool {
		select {
		case <-c:
			return true
		default:
			return false
		}
	}
	var b Broadcast
	for range 2 {
		b.Wake() // without a waiter
		first, second := b.Next(), b.Next()
		if isWoken(first) || isWoken(second) {
			t.Fatal("woken by an earlier Wake")
		}
		b.Wake()
		if !isWoken(first) || !isWoken(second) {
			t.Fatal("a waiter was not woken")
		}
	}
}
