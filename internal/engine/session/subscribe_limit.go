package session

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

const (
	// A session can have basicSubscriptions filters of up to basicFilter bytes whatever the memory, because a node
	// that is short of memory needs its consumers.
	basicSubscriptions = 100
	basicFilter        = 1 << 10
	// filterShare is the part of the memory budget, in bytes, for each filter that one packet may have.
	filterShare = 2 << 10

	noMemoryForFilters = "further subscriptions do not fit into the memory_budget of the node"
)

// estimateSubscription returns the bytes that a new subscription takes in the router, the metadata and their logs.
func estimateSubscription(filter string) int64 {
	const perSubscription, perLevel, copies = 512, 256, 4
	return int64(perSubscription + perLevel*(1+strings.Count(filter, "/")) + copies*len(filter))
}

func isLongFilter(f requestedFilter) bool { return len(f.Filter) > basicFilter }

// limitSubscriptions refuses filters beyond max_subscriptions_per_client, and those for which it cannot reserve memory.
// Replacing a subscription is always possible.
func (c *conn) limitSubscriptions(filters []requestedFilter, memory *budget.Reservation) {
	limit, count := c.settings.MaxSubscriptions, c.m.cfg.Router.CountSubscriptions(c.client.ID)
	areAllBasic := count+len(filters) <= basicSubscriptions && !slices.ContainsFunc(filters, isLongFilter)
	if c.listener.IsTrusted || (areAllBasic && limit <= 0) {
		return
	}
	added := map[string]bool{}
	for i := range filters {
		f := &filters[i]
		if f.reason.Failed() || added[f.Filter] {
			continue
		}
		if _, existed := c.m.cfg.Router.Subscription(c.client.ID, f.Filter); existed {
			continue
		}
		if cause := admitFilter(*f, count+len(added), limit, memory); cause != "" {
			f.reason, f.cause = packet.QuotaExceeded, cause
			c.m.count.subscriptionsRefused[c.versionIndex()].Inc()
			continue
		}
		added[f.Filter] = true
	}
}

// admitFilter reserves the memory for a new filter of a session that has count others. If it refuses the filter, it
// returns the cause.
func admitFilter(f requestedFilter, count, limit int, memory *budget.Reservation) (cause string) {
	if limit > 0 && count >= limit {
		return fmt.Sprintf("the client has reached max_subscriptions_per_client (%d)", limit)
	}
	if count < basicSubscriptions && !isLongFilter(f) {
		return ""
	}
	if isReserved := memory.Grow(estimateSubscription(f.Filter)); !isReserved {
		return noMemoryForFilters
	}
	return ""
}

// refuseSkippedFilters returns the reason codes for the n filters at the end of a SUBSCRIBE that the decoder has skipped.
func (c *conn) refuseSkippedFilters(n int) []packet.Reason {
	if n == 0 {
		return nil
	}
	c.m.count.subscriptionsRefused[c.versionIndex()].Add(n)
	i := c.newIncident(subscribeDenied, noMemoryForFilters)
	i.detail = slog.Int("filters", n)
	c.m.clientLog.write(i)
	return slices.Repeat([]packet.Reason{packet.QuotaExceeded}, n)
}
