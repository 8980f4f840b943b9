package simulation_test

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// The first node of the new cluster joins nobody and gets another holder, but has to learn which jobs its former holder has dispatched.
func TestTakenJobsStayDoneAfterAllMetadataIsWiped(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Nodes: 3}, func(c *simulation.Cluster) {
		awaitCopies(c)
		q, first := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}, c.Nodes[0]
		holder, third := holderOf(c, first)
		jobs := queueBacklog(c, first)
		first.Stop()
		worker := newWorker(c, "worker", true, holder)
		expect(c, worker, jobs...)
		holder.Stop()
		third.Stop()
		for _, n := range c.Nodes {
			q.must(n.WipeMetadata())
			mustStart(c, n)
		}
		for _, n := range []*simulation.Node{third, holder} {
			mustJoin(c, n, first)
			time.Sleep(2 * time.Second)
		}
		mustResume(c, worker, holder)
		q.expectFigures(groupFigures{completed: len(jobs)})
		expect(c, worker, jobs...)
	})
}
