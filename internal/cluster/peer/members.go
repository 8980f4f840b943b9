package peer

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// SetMembers sets the members of the cluster; the list may include this node. The port keeps one
// link to each other member. The link to a removed member is closed, and its frames fail with
// ErrClosed.
func (p *Port) SetMembers(members []Member) {
	p.updateLinks(members)
	p.changes.Wake()
	p.closeConns(func(c *conn) bool { return c.kind != KindGRPC && p.link(c.peer.Node) == nil })
}

func (p *Port) updateLinks(members []Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return
	}
	former, links := *p.links.Load(), map[message.NodeID]*link{}
	for id, l := range former { // first, as a new member may have the name of a removed one, and with it the metrics
		if slices.ContainsFunc(members, func(m Member) bool { return m.ID == id }) {
			continue
		}
		p.firstSeq = max(p.firstSeq, l.retire())
		for _, name := range []string{bufferedBytes, ackTime, lastAckTime} {
			p.cfg.Metrics.Remove(name, l.label)
		}
	}
	for _, m := range members {
		if m.ID == p.id.Node {
			continue
		}
		if l := former[m.ID]; l != nil {
			l.setMember(m)
			links[m.ID] = l
		} else {
			links[m.ID] = p.startLink(m)
		}
	}
	p.links.Store(&links)
	for id, c := range p.clients {
		if _, ok := p.Address(id); !ok {
			delete(p.clients, id)
			p.wg.Go(func() { c.Close() })
		}
	}
}

const (
	bufferedBytes = "cluster_link_buffered_bytes"
	ackTime       = "cluster_link_ack_microseconds"
	lastAckTime   = "cluster_link_delay_microseconds"
)

// startLink starts the link to a member. The caller has locked mu.
func (p *Port) startLink(m Member) *link {
	// A sequence begins with the incarnation, so that it grows from one process to the next. 2^40
	// frames last 12 days at a million per second.
	p.firstSeq = max(p.firstSeq, uint64(p.id.Incarnation)<<incarnationShift+1)
	l := newLink(p, m, p.firstSeq)
	l.label = metrics.Label{Name: "peer", Value: m.Name}
	l.ackTimes = p.cfg.Metrics.Histogram(ackTime, "Time between sending data to another node and receiving that node's acknowledgement. "+
		"The broker times only one write at a time, so not every write is measured.", metrics.Latencies(), l.label)
	p.cfg.Metrics.Gauge(lastAckTime, "The most recently measured time between sending data to another node and receiving that node's "+
		"acknowledgement. The value is 0 before the first measurement.", l.lastAckMicros.Load, l.label)
	p.cfg.Metrics.Gauge(bufferedBytes, "Bytes that are buffered in memory for another node. "+
		"The buffer holds both unsent data and data that has already been sent.", l.buffered, l.label)
	p.wg.Go(l.run)
	p.wg.Go(l.followSource)
	p.wg.Go(l.keepWatch)
	return l
}

// link returns the link to another member, nil for other nodes.
func (p *Port) link(node message.NodeID) *link {
	return (*p.links.Load())[node]
}

// findMembers returns the other members for whose links is returns true.
func (p *Port) findMembers(is func(*link) bool) (found []message.NodeID) {
	for id, l := range *p.links.Load() {
		if is(l) {
			found = append(found, id)
		}
	}
	return found
}

// Linked returns the nodes with a connected link.
func (p *Port) Linked() []message.NodeID { return p.findMembers((*link).isUp) }

// OtherGeneration returns the members of another generation, because one of the two nodes did not take
// part in a forced recovery. Links and Raft between them are refused until one joins the cluster of the
// other.
func (p *Port) OtherGeneration() []message.NodeID {
	return p.findMembers(func(l *link) bool { return l.otherGeneration.Load() })
}

// noteGeneration records whether a member has another generation than this node. Calls do not show
// it, because they are allowed between generations.
func (p *Port) noteGeneration(node message.NodeID, kind Kind, answer status) {
	if l := p.link(node); l != nil && kind != KindGRPC {
		l.otherGeneration.Store(answer == statusGeneration)
	}
}

// AllowCalls lets Conn reach a node that is not among the members: one that was given up in a recovery and
// still has messages, or a leader that has joined while this node was down.
func (p *Port) AllowCalls(m Member) { p.formerMembers.Store(m.ID, m.Address) }

// Address returns the address at which a member, or a node of AllowCalls, is dialled.
func (p *Port) Address(node message.NodeID) (string, bool) {
	if l := p.link(node); l != nil {
		return l.dialAddress(), true
	}
	a, ok := p.formerMembers.Load(node)
	address, _ := a.(string)
	return address, ok
}

// resolveTarget turns a host:port or a node id into the address to dial and, for a member, the id
// that must answer there.
func (p *Port) resolveTarget(target string) (string, message.NodeID) {
	for id, l := range *p.links.Load() {
		l.mu.Lock()
		address, isTarget := l.route.address, target == id.String() || target == l.member.Address
		l.mu.Unlock()
		if isTarget {
			return address, id
		}
	}
	return target, 0
}

// incarnationShift is the position of the sender's incarnation in the sequence number of a frame.
const incarnationShift = 40
