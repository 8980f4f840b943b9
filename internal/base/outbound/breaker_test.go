package outbound

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestOpensAtTheLimitAndClosesOnSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Breaker
		start := time.Now()
		for i, wantOpened := range []bool{false, false, true} {
			if !b.Allow(time.Second) || b.RecordFailure(io.EOF, 3) != wantOpened {
				t.Fatalf("call %d: want it allowed, and opened = %t", i+1, wantOpened)
			}
		}
		if b.Allow(time.Second) {
			t.Error("an open breaker allowed a call at once")
		}
		time.Sleep(time.Second)
		if !b.Allow(time.Second) || b.Allow(time.Second) {
			t.Error("want exactly one trial call per interval")
		}
		if b.RecordFailure(io.ErrClosedPipe, 3) || !errors.Is(b.Err(), io.ErrClosedPipe) {
			t.Errorf("after a failed trial: Err = %v", b.Err())
		}
		if since, isFailing := b.FailingSince(); !isFailing || !since.Equal(start) {
			t.Errorf("FailingSince = %v, %t", since, isFailing)
		}
		if !b.RecordSuccess() || b.RecordSuccess() || b.Err() != nil || !b.Allow(time.Second) {
			t.Error("a success must close the breaker and report the recovery once")
		}
	})
}

func TestLimitZeroNeverOpens(t *testing.T) {
	var b Breaker
	for range 10 {
		if b.RecordFailure(io.EOF, 0) || b.Err() != nil {
			t.Fatal("the breaker opened")
		}
	}
}
