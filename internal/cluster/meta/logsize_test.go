package meta

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestLogBehindSnapshotIsLimitedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 10 << 10
		nodes := cluster(t, 3, func(c *Config) { c.SnapshotBytes, c.TrailingBytes = size, 5*size })
		lead := leaderOf(t, nodes)
		absent := except(nodes, lead)[0]
		absent.net.disconnect(absent)
		for range 50 {
			if _, err := lead.store.SetRetained(t.Context(), &message.Message{Topic: "t", Payload: make([]byte, size)}, Options{}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(3 * checkEvery)
		first, _ := lead.store.raftNode.log.FirstIndex()
		last, _ := lead.store.raftNode.log.LastIndex()
		if kept := last - first + 1; kept < 4 || kept > 10 {
			t.Errorf("the log has %d entries", kept)
		}
		absent.net.rejoin(absent)
		poll.Until(t, "the absent member catches up", func() bool { return absent.store.Applied() >= last })
		for _, n := range nodes {
			n.stop()
		}
	})
}

// The entries exceed both the cache and one request.
func TestLargeEntriesAreReadOnlyWhenNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, count = 1 << 20, 10
		nodes := cluster(t, 3)
		lead := leaderOf(t, nodes)
		absent := except(nodes, lead)[0]
		absent.net.disconnect(absent)
		var last uint64
		for i := range count {
			var err error
			if last, err = lead.store.SetRetained(t.Context(), &message.Message{Topic: fmt.Sprint(i), Payload: make([]byte, size)}, Options{}); err != nil {
				t.Fatal(err)
			}
		}
		var e raft.Log
		if err := (&logCache{Log: lead.store.raftNode.log}).GetLog(last, &e); err != nil || len(e.Data) > 0 {
			t.Errorf("Raft gets %d bytes: %v", len(e.Data), err)
		}
		absent.net.rejoin(absent)
		poll.Until(t, "the absent member catches up", func() bool { return absent.store.Applied() >= last })
		for i := range count {
			if m, ok := absent.store.View().Retained("", fmt.Sprint(i)); !ok || m.Size() < size {
				t.Errorf("message %d is missing", i)
			}
		}
		for _, n := range nodes {
			n.stop()
		}
	})
}
