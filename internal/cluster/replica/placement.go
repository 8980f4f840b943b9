package replica

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// placement chooses the holder of this node's replica. Only Primary.Run uses it.
type placement struct {
	cfg *Config
	// zones are those of the members, as they have reported them since their last start.
	zones     map[message.NodeID]memberZone
	zoneLimit backoff.Limit
	// failure is that of the holder, and nextFailure that of the next holder.
	failure, nextFailure failure
	// nextLag is that of the next holder.
	nextLag lag
	// rejected are the candidates to which a move has failed, or that have had no room. They are tried again after all others.
	rejected []message.NodeID
	// moveAt is the earliest time for a move, after a pause of movePause. It is zero until a better holder is seen.
	moveAt    time.Time
	movePause time.Duration
	// firstAsked is when this node began to look for its first holder.
	firstAsked time.Time
}

type memberZone struct {
	incarnation uint32
	name        string
}

// candidate is a member that could be the holder.
type candidate struct {
	id         message.NodeID
	isSameZone bool
	replicas   int // that it stores
}

// chooseHolder returns the node that should hold the replica, or 0 if it cannot be chosen yet. The present holder stays unless it has left the cluster,
// or has failed for Settings.ReplaceAfter. A replica that cannot move is also replaced if it is in the zone of this node while another
// member is not. s may be nil.
func (p *placement) chooseHolder(ctx context.Context, present message.NodeID, s *stream) message.NodeID {
	if present == 0 && p.isAwaitingLinks() {
		return 0
	}
	if !p.cfg.Metadata.IsMember(present) {
		present = 0
	}
	mustChange := present == 0 || p.failure.hasLasted(p.cfg, present, s)
	if !mustChange && (p.cfg.Zone == "" || p.canMove()) {
		return present
	}
	list := p.listCandidates(ctx)
	i := slices.IndexFunc(list, func(c candidate) bool { return c.id == present })
	isSameZone := i >= 0 && list[i].isSameZone
	list = slices.DeleteFunc(list, func(c candidate) bool { return c.id == present })
	if len(list) == 0 {
		return cmp.Or(present, p.findAnyMember())
	}
	best := findBest(list, p.cfg.Self)
	if mustChange || isSameZone && !best.isSameZone {
		return best.id
	}
	return present
}

// linkTime is how long after a join the links to all running members are up.
const linkTime = 2 * time.Second

// isAwaitingLinks reports whether further candidates are about to become reachable. Without the wait, every node that joins
// would choose the member that admitted it.
func (p *placement) isAwaitingLinks() bool {
	isUnlinked := func(m *state.Member) bool { return m.ID != p.cfg.Self && p.cfg.Port.StateOf(m.ID).IsMissing() }
	if p.firstAsked.IsZero() {
		p.firstAsked = time.Now()
	}
	if time.Since(p.firstAsked) < linkTime && slices.ContainsFunc(p.cfg.Metadata.DataNodes(), isUnlinked) {
		return true
	}
	p.firstAsked = time.Time{}
	return false
}

// failure says since when a node has not followed its log.
type failure struct {
	node  message.NodeID
	since time.Time
}

// hasLasted reports whether a holder has not followed the log for Settings.ReplaceAfter. s may be nil.
func (f *failure) hasLasted(cfg *Config, holder message.NodeID, s *stream) bool {
	if cfg.Port.IsUp(holder) && (s == nil || s.failure.Load() == nil) {
		*f = failure{}
		return false
	}
	if f.node != holder {
		*f = failure{holder, time.Now()}
	}
	return time.Since(f.since) >= cfg.Host.Settings().ReplaceAfter
}

// listCandidates returns the other data nodes that can be reached.
func (p *placement) listCandidates(ctx context.Context) (list []candidate) {
	counts := map[message.NodeID]int{}
	for _, r := range p.cfg.Metadata.Replicas() {
		counts[r.Holder]++
	}
	for _, m := range p.cfg.Metadata.DataNodes() {
		if m.ID == p.cfg.Self || !p.cfg.Port.IsUp(m.ID) {
			continue
		}
		if zone, err := p.findZone(ctx, m); err == nil {
			list = append(list, candidate{m.ID, zone != "" && zone == p.cfg.Zone, counts[m.ID]})
		}
	}
	return list
}

// findZone returns the zone of a member. It does not matter if this node has none.
func (p *placement) findZone(ctx context.Context, m *state.Member) (string, error) {
	if z, ok := p.zones[m.ID]; p.cfg.Zone == "" || ok && z.incarnation == m.Incarnation {
		return z.name, nil
	}
	resp, err := p.describeHolder(ctx, m.ID, &clusterpb.DescribeHolderRequest{})
	if err != nil {
		return "", err
	}
	if p.zones == nil {
		p.zones = map[message.NodeID]memberZone{}
	}
	p.zones[m.ID] = memberZone{m.Incarnation, resp.GetZone()}
	return resp.GetZone(), nil
}

func (p *placement) describeHolder(ctx context.Context, node message.NodeID, req *clusterpb.DescribeHolderRequest) (*clusterpb.DescribeHolderResponse, error) {
	ctx, end := p.zoneLimit.Begin(ctx, callTimeout)
	defer end()
	conn, err := p.cfg.Port.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	return clusterpb.NewReplicaServiceClient(conn).DescribeHolder(ctx, req)
}

// findAnyMember returns another data node, so that the metadata shows that a copy is missing.
func (p *placement) findAnyMember() (found message.NodeID) {
	for _, m := range p.cfg.Metadata.DataNodes() {
		if m.ID != p.cfg.Self {
			found = m.ID
		}
	}
	return found
}
