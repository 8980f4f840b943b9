package handover

import (
	"maps"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The remaining functions report the sessions that have waited for a source for longer than waits.Brief.

// AddOrderWaits adds the sessions that hold a message for a source that makes no progress.
func (r *Receiver) AddOrderWaits(list *waits.List) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.transfers {
		for node, at := range t.readings {
			idle := time.Since(at.idleSince)
			isHolding := at.patience == sourceAwaited && !slices.Contains(t.drained, node)
			if isHolding && idle >= waits.Brief && idle < MaxStall {
				list.Add(waits.Wait{Kind: waits.MessageOrder, For: node, Count: 1, Until: at.idleSince.Add(MaxStall)})
			}
		}
	}
}

// ListMissingQueues returns the sessions whose messages are in doubt, because neither a source nor its replica has handed over its queue.
func (r *Receiver) ListMissingQueues() (list waits.List) {
	r.mu.Lock()
	transfers := slices.DeleteFunc(slices.Collect(maps.Values(r.transfers)), func(t *transfer) bool {
		return t.state != incomplete || time.Since(t.incompleteSince) < waits.Brief
	})
	r.mu.Unlock()
	for _, t := range transfers {
		for _, node := range t.listAwaitedNodes() {
			list.Add(waits.Wait{Kind: waits.MovedQueue, For: node, Count: 1})
		}
	}
	return list
}

// listAwaitedNodes is listAwaited with one entry for each node.
func (t *transfer) listAwaitedNodes() (nodes []message.NodeID) {
	s, ok := t.r.cfg.Metadata.Session(t.id)
	if !ok {
		return nil
	}
	for _, src := range t.listAwaited(s) {
		if !slices.Contains(nodes, src.Node) {
			nodes = append(nodes, src.Node)
		}
	}
	return nodes
}
