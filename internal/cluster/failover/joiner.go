package failover

import (
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// askJoiner deletes the jobs that a new member has dispatched from this node's replica in a former cluster, as before the metadata of
// all nodes was wiped. It does not hold the jobs: they have been released already, and most new members have taken none.
func (f *Failover) askJoiner(node message.NodeID) {
	ctx := f.cfg.Context()
	for f.awaitChange(ctx, func() bool { return f.cfg.Port.IsUp(node) || !f.cfg.Meta.IsMember(node) }) {
		segments, _, _ := f.cfg.Groups.ListSegments()
		if len(segments) == 0 || !f.cfg.Meta.IsMember(node) {
			return
		}
		asking, cancel := f.cfg.Port.WhileUp(ctx, node)
		err := f.deleteTakenBy(asking, node, segments)
		cancel()
		if err == nil || !cadence.Pause(ctx, reportPause) {
			return
		}
	}
}
