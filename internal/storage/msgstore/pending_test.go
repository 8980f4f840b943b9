package msgstore

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestGather: the next commit waits for the writers of the last one, but not for long.
func TestGather(t *testing.T) {
	for name, c := range map[string]struct {
		took    time.Duration
		writers int // that come back, each 100 µs after the one before
		want    time.Duration
	}{
		"all come back":  {took: 3 * time.Millisecond, writers: 4, want: 400 * time.Microsecond},
		"some come back": {took: 3 * time.Millisecond, writers: 3, want: 1500 * time.Microsecond},
		"slow disk":      {took: time.Second, want: maxGather},
		"fast disk":      {took: time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p pending
				p.init(-1)
				p.put(&Batch{}) // has come while the last commit was written
				go func() {
					for range c.writers {
						time.Sleep(100 * time.Microsecond)
						p.put(&Batch{})
					}
				}()
				began := time.Now()
				p.gather(4, c.took)
				if d := time.Since(began); d != c.want {
					t.Errorf("waited %v instead of %v", d, c.want)
				}
				if len(p.gathered) != 0 {
					t.Error("a token is left for the next commit")
				}
			})
		})
	}
}
