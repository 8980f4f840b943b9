package msgstore

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The committer of a failed instance can return from the disk after the next instance has started.
func TestDisownedCommitterLeavesBatchesToItsSuccessor(t *testing.T) {
	s := open(t, testConfig(vfs.NewMem()))
	defer closeStore(t, s)
	old := &instance{s: s, db: s.latest.Load(), exited: make(chan struct{}), disowned: true}
	go old.run()
	for seq := uint64(1); ; seq++ {
		if err := commitErr(s, func(b *Batch) { b.Enqueue(sid("c"), seq, msg(seq, 10), Entry{QoS: 1}) }); err != nil {
			t.Fatal(err)
		}
		select {
		case <-old.exited:
			return
		default:
		}
	}
}

// synctest fails the test if either call blocks for ever.
func TestTwoCommittersGatherAtOnce(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		p := &pending{gathered: make(chan struct{}, 1)}
		go p.gather(1, time.Second)
		p.gather(1, time.Second)
	})
}
