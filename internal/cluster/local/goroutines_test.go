package local

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Connections may end after the cluster has stopped.
func TestGoroutineSetRunsAfterItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g goroutineSet
		var ran atomic.Int32
		for range 10 {
			g.Go(func() {
				time.Sleep(time.Second)
				g.Go(func() { ran.Add(1) })
			})
		}
		g.Close()
		if n := ran.Load(); n != 10 {
			t.Errorf("%d of 10 ran", n)
		}
		g.Go(func() { ran.Add(1) })
		if n := ran.Load(); n != 11 {
			t.Error("after Close nothing runs")
		}
	})
}
