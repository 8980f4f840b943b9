package router

import (
	"cmp"
	"maps"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// onMemberChanged handles the failure, removal and restart of a node. Messages copied or spooled for
// members of shared groups on a failed node are redispatched.
func (r *Router) onMemberChanged(old, now *state.Member) {
	node, isUp := cmp.Or(now, old).ID, now != nil && now.Up
	if node == r.cfg.Self {
		return
	}
	if r.members[node] = now; now == nil {
		delete(r.members, node)
	}
	r.copies.SetUp(node, isUp)
	if old == nil || now != nil && now.Up == old.Up && now.Incarnation == old.Incarnation {
		return
	}
	r.wg.Go(func() { // Apply must not wait
		r.copies.OnNodeChanged(node, now == nil)
		if now != nil && !isUp {
			r.cfg.Links.OfferSpooled(r.ctx, node, r.offerToOnline)
		}
	})
}

// onMembersReset calls onMemberChanged for all changes that happened while this node got no events.
func (r *Router) onMembersReset(now []*state.Member) {
	left := maps.Clone(r.members)
	for _, m := range now {
		r.onMemberChanged(left[m.ID], m)
		delete(left, m.ID)
	}
	for _, m := range left {
		r.onMemberChanged(m, nil)
	}
}
