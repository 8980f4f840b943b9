package meta

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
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
		first, _ := lead.store.node.log.FirstIndex()
		last, _ := lead.store.node.log.LastIndex()
		if kept := last - first + 1; kept < 4 || kept > 10 {
			t.Errorf("the log has %d entries", kept)
		}
		absent.net.rejoin(absent)
		await(t, "the absent member catches up", func() bool { return absent.store.Applied() >= last })
		for _, n := range nodes {
			n.stop()
		}
	})
}
