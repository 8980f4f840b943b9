package group

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// computeBacklog uses the formula of monitors for VerneMQ.
func (n *node) computeBacklog() (in, backlog int64) {
	v := map[string]int64{}
	for _, s := range n.cfg.Metrics.Samples() {
		v[s.Name] = s.Value
	}
	in = v["queue_message_in"]
	return in, in - v["queue_message_out"] - v["queue_message_drop"] - v["queue_message_unhandled"]
}

func TestQueueCountersIncludeWaitingJobs(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		expect := func(wantIn, wantBacklog int64) {
			c.t.Helper()
			inA, backlogA := a.computeBacklog()
			inB, backlogB := b.computeBacklog()
			expectEqual(c.t, "messages in, and both backlogs", []int64{inA + inB, backlogA, backlogB}, []int64{wantIn, wantBacklog, 0})
		}
		c.declare(groupinfo.Declaration{MaxMessages: 3, Overflow: groupinfo.DropNew})
		a.publish("1", "2", "3", "dropped")
		expect(4, 3)
		b.join("worker", durable2).complete("1", "2", "3")
		expect(4, 0)
	})
}
