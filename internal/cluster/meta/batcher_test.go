package meta

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

// TestEntriesGather: the next entry waits until it is as large as the last one, for a limited time,
// and only if the last one was large.
func TestEntriesGather(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		last, more int // bytes of the last entry, and bytes that arrive each millisecond
		alone      bool
		took, want time.Duration
	}{
		"as much comes":       {last: 1000, more: 500, took: 2 * ms, want: 2 * ms},
		"less comes":          {last: 1000, more: 1, took: ms, want: 3 * ms},
		"the pace is reached": {last: 1000, more: 1, took: 5 * ms, want: 3 * ms},
		"the disk is slow":    {last: 1000, more: 1, took: 20 * ms},
		"the last was small":  {last: 100, more: 1, took: 2 * ms},
		"no other member":     {last: 1000, more: 1, alone: true, took: 2 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBatcher(&raftNode{log: &raftlog.Log{}})
				if c.alone {
					b.raftNode.log.SetMembers(1)
				}
				b.submit(commandBatch{commands: [][]byte{make([]byte, c.last)}})
				b.takeEntry()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				context.AfterFunc(ctx, every(ms, func() { b.submit(commandBatch{commands: [][]byte{make([]byte, c.more)}}) }))
				began := time.Now()
				b.awaitMore(ctx, c.took)
				if got := time.Since(began); got != c.want {
					t.Errorf("waited for %v, want %v", got, c.want)
				}
			})
		})
	}
}

// every calls fn once in d until it is stopped.
func every(d time.Duration, fn func()) (stop func()) {
	var t *time.Timer
	t = time.AfterFunc(d, func() {
		fn()
		t.Reset(d)
	})
	return func() { t.Stop() }
}
