package failover

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// contacts has the history of the links to the members. The zero value is ready to use.
type contacts struct {
	// waitBegan has the time from which the outage of each node counts.
	waitBegan sync.Map
	// linked has the nodes to which this process has ever had a link.
	linked sync.Map
	// settled has the nodes for whose present outage settleJobs is done.
	settled sync.Map
	// waivers has the waiver for the present outage of some nodes.
	waivers sync.Map
}

func (c *contacts) recordLink(node message.NodeID, isUp bool) {
	c.restartWait(node)
	if isUp {
		c.linked.Store(node, nil)
	}
}

func (c *contacts) restartWait(node message.NodeID) {
	c.waivers.Delete(node)
	c.waitBegan.Store(node, time.Now())
}

func (c *contacts) findWaitStart(node message.NodeID) time.Time {
	at, _ := c.waitBegan.LoadOrStore(node, time.Now())
	since, _ := at.(time.Time)
	return since
}

// callLinked calls all reachable data nodes at the same time. It returns them, and the first error.
func (f *Failover) callLinked(ctx context.Context, call func(context.Context, message.NodeID) error) ([]message.NodeID, error) {
	var calls errgroup.Group
	linked := f.cfg.ListLinkedDataNodes()
	for _, node := range linked {
		calls.Go(func() error {
			ctx, cancel := f.cfg.Port.WhileUp(ctx, node)
			defer cancel()
			return call(ctx, node)
		})
	}
	return linked, calls.Wait()
}

func (f *Failover) restartClientOf(node message.NodeID) clusterpb.RestartServiceClient {
	return clusterpb.NewRestartServiceClient(f.cfg.ConnTo(node))
}

func (f *Failover) transferClientOf(node message.NodeID) clusterpb.TransferServiceClient {
	return clusterpb.NewTransferServiceClient(f.cfg.ConnTo(node))
}
