package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// This file collects the work on this node that waits for other nodes. Every place where work can wait needs a case in findWaits.

const (
	// releaseTimeout is the time after which ReleaseWaits reports a wait as remaining, although it may still end.
	releaseTimeout = 5 * time.Second
	releasePoll    = 100 * time.Millisecond
)

func (c *Cluster) findWaits(k waits.Kind) (list waits.List) {
	switch k {
	case waits.HeldWork:
		return c.Failover.ListHeldWork()
	case waits.Takeover:
		return c.Failover.ListTakeovers()
	case waits.DispatchedJobs:
		return c.Failover.ListDispatched()
	case waits.DoubtfulJobs:
		return c.Failover.ListDoubtful()
	case waits.TopicOrder:
		return c.Failover.ListOrderWaits()
	case waits.TopicGrant:
		return c.cfg.Groups.ListGrantWaits()
	case waits.MessageOrder:
		c.gaps.AddWaits(&list)
		c.receiver.AddOrderWaits(&list)
	case waits.MovedQueue:
		return c.receiver.ListMissingQueues()
	case waits.Spool:
		return c.Failover.ListSpool()
	}
	return list
}

func (c *Cluster) registerWaitMetrics() {
	for _, k := range waits.ListKinds() {
		c.cfg.Metrics.Gauge("cluster_waits", "Other nodes for which work on this node waits. The kind is held_work, takeover, dispatched_jobs, "+
			"doubtful_jobs, topic_order, topic_grant, message_order, moved_queue or spool. The command mqadmin doctor explains each wait.",
			func() int64 { return int64(len(c.findWaits(k))) }, metrics.Label{Name: "kind", Value: string(k)})
	}
	c.cfg.Metrics.Gauge("cluster_stranded_jobs", "Jobs and QoS 2 messages that wait for an unreachable node without a time limit, because only that "+
		"node knows whether they were delivered. Start that node, or run mqadmin node release-held if you know that it is off.", c.countStrandedJobs)
}

func (c *Cluster) countStrandedJobs() (n int64) {
	var doubtful int64 // the same work waits for each absent node
	for _, w := range c.ListWaits() {
		switch {
		case !w.NeedsProof || len(w.Groups) == 0 && w.Messages == 0:
		case w.Kind == waits.DoubtfulJobs:
			doubtful = w.Count
		default:
			n += w.Count
		}
	}
	return n + doubtful
}

// ListWaits returns the work on this node that waits for other nodes. It must be called outside of a transaction.
func (c *Cluster) ListWaits() (list waits.List) {
	for _, k := range waits.ListKinds() {
		found := c.findWaits(k)
		slices.SortFunc(found, func(a, b waits.Wait) int { return cmp.Compare(a.For, b.For) })
		for _, w := range found {
			list = append(list, c.Failover.CompleteWait(w))
		}
	}
	return list
}

// AwaitWaits is ListWaits, but first finds out whether a node has failed a moment ago, and waits until its outage has taken effect.
func (c *Cluster) AwaitWaits(ctx context.Context) (waits.List, error) {
	err := c.Failover.AwaitOutages(ctx, func(node message.NodeID) bool {
		return slices.ContainsFunc(c.ListWaits(), func(w waits.Wait) bool { return w.For == node && w.CanBeReleased() })
	})
	return c.ListWaits(), err
}

// ReleaseWaits ends some waits that have no obstacle, and returns all waits that are left afterwards.
func (c *Cluster) ReleaseWaits(ctx context.Context, released waits.List) (remaining waits.List, err error) {
	if err := c.Failover.Release(ctx, released); err != nil {
		return nil, err
	}
	waiting, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	cadence.Await(waiting, releasePoll, func() bool {
		remaining = c.ListWaits()
		return !slices.ContainsFunc(remaining, func(w waits.Wait) bool { return slices.ContainsFunc(released, w.IsSameAs) })
	})
	return remaining, ctx.Err()
}
