package peer

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A member that announces a host name can return with another IP address, while a DNS cache still has the former one. The port therefore
// remembers the member's source, which is the IP address from which it has last authenticated. If the link stays down, and the member
// also answers a handshake at its source, all connections take that detour until the link fails there.

// Sources keeps the sources of the members from one process to the next. In a rolling restart, the names of two nodes can be outdated
// at the same time, so that neither could tell the other where it is.
type Sources interface {
	// Load returns the sources that were saved last, or nil.
	Load() map[message.NodeID]netip.Addr
	// Save is called from one goroutine, and may wait for the disk.
	Save(map[message.NodeID]netip.Addr)
}

// route says where a member is dialled. link.mu guards it.
type route struct {
	// address is the one in the metadata, or that of a later handshake.
	address string
	// source is valid only if address has a host name. detour is a source with the port of address, or "".
	source netip.Addr
	detour string
	// reached is the remote address of the last connection that this node has opened.
	reached string
	// current ends when an attempt to connect, or to check the source, should begin again.
	current context.Context
	end     context.CancelFunc
}

// renew ends the attempts to connect, which may be waiting for a host that no longer exists.
func (r *route) renew() {
	if r.end != nil {
		r.end()
	}
	r.current, r.end = context.WithCancel(context.Background())
}

// setAddress replaces the announced address. The caller has locked mu.
func (l *link) setAddress(address string) {
	if address != l.route.address {
		l.route.address, l.route.detour = address, ""
		l.route.renew()
	}
	latch.Signal(l.retryNow)
}

func (l *link) readRoute() route {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.route
}

// findSourceAddress returns the source with the announced port. It returns "" if there is no source, or the member announces an IP address.
func (r route) findSourceAddress() string {
	host, port, err := net.SplitHostPort(r.address)
	if _, notIP := netip.ParseAddr(host); err != nil || notIP == nil || !r.source.IsValid() {
		return ""
	}
	return net.JoinHostPort(r.source.String(), port)
}

// recordDialer records the announced address and the source of a member that has proven its identity.
func (l *link) recordDialer(address string, from net.Addr) {
	l.updateAddress(address)
	remote, _ := netip.ParseAddrPort(from.String()) // an invalid one is not used
	l.mu.Lock()
	defer l.mu.Unlock()
	next := route{address: l.route.address, source: remote.Addr().Unmap()}
	if next.findSourceAddress() == "" {
		return
	}
	if next.source != l.route.source {
		if l.route.source.IsValid() && !l.isUp() {
			l.route.renew()
		}
		l.route.source = next.source
		latch.Signal(l.p.sourcesChanged)
	}
	latch.Signal(l.checkSource)
}

// dialRoute is dialAs for any address. It takes the detour of a member, and begins again if the member turns out to be elsewhere.
func (p *Port) dialRoute(ctx context.Context, with proofs, own hello, address string) (*conn, error) {
	l := p.findLinkAt(address, own.target)
	if l == nil {
		return p.dialAs(ctx, with, own, address)
	}
	for {
		r := l.readRoute()
		c, err := p.dialWhile(ctx, r.current, with, own, cmp.Or(r.detour, r.address))
		if err == nil || ctx.Err() != nil {
			return c, err
		}
		if r.current.Err() == nil {
			if Kind(own.kind) == KindLink && !isAnswerOfMember(err) {
				l.endDetour(r.detour)
			}
			return nil, err
		}
	}
}

// dialWhile is dialAs with a second context.
func (p *Port) dialWhile(ctx, current context.Context, with proofs, own hello, address string) (*conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(current, cancel)()
	return p.dialAs(ctx, with, own, address)
}

// findLinkAt returns the link to the member that announces an address, or nil. expect is its id, or 0 for any.
func (p *Port) findLinkAt(address string, expect message.NodeID) (found *link) {
	for id, l := range *p.links.Load() {
		isExpected, isLowest := expect == 0 || expect == id, found == nil || id < found.node
		if isExpected && isLowest && l.dialAddress() == address {
			found = l
		}
	}
	return found
}

// isAnswerOfMember reports whether the expected node has refused a connection, which shows that its address is right.
func isAnswerOfMember(err error) bool {
	return slices.ContainsFunc([]error{ErrWithdrawn, ErrNotMember, ErrGeneration}, func(reason error) bool { return errors.Is(err, reason) })
}

func (l *link) endDetour(detour string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.route.detour == detour {
		l.route.detour = ""
	}
}

// followSource looks for a detour after each signal, until the member is removed. The announced name has a head start.
func (l *link) followSource() {
	for {
		select {
		case <-l.checkSource:
		case <-l.ctx.Done():
			return
		}
		if cadence.Pause(l.ctx, minBackoff) {
			l.tryDetour()
		}
	}
}

// needsDetour reports whether it is worth greeting the member at detour. It is not if the announced name already leads there, because
// the link is then down for another reason.
func (l *link) needsDetour(r route, detour string) bool {
	isReached := l.dialState.Load() == dialWorks && r.reached == detour
	isNew := detour != "" && detour != r.detour && detour == r.findSourceAddress()
	return isNew && !isReached && !l.isUp()
}

// recordReached records that a TCP connection for the member was opened.
func (l *link) recordReached(at net.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.route.reached = at.String()
	l.dialState.Store(dialWorks)
}

// tryDetour greets the source without naming the expected node, because behind NAT the source may lead to any other.
func (l *link) tryDetour() {
	r, p := l.readRoute(), l.p
	detour := r.findSourceAddress()
	if !l.needsDetour(r, detour) {
		return
	}
	c, err := p.dialWhile(l.ctx, r.current, proofs{p.Secret(), p.client}, p.newHello(KindGRPC, 0, true), detour)
	if err != nil {
		return
	}
	c.abort()
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.peer.Node == l.node && l.needsDetour(l.route, detour) {
		p.log.Info("a member does not answer at its name, so this node uses the address from which that member has connected",
			slog.String("node", l.member.Name), slog.String("name", r.address), slog.String("address", detour))
		l.route.detour = detour
		l.route.renew()
		latch.Signal(l.retryNow)
	}
}

// saveSources passes each change to Config.Sources, until the port is closed.
func (p *Port) saveSources() {
	for {
		select {
		case <-p.sourcesChanged:
		case <-p.ctx.Done():
			return
		}
		sources := map[message.NodeID]netip.Addr{}
		for id, l := range *p.links.Load() {
			if source := l.readRoute().source; source.IsValid() {
				sources[id] = source
			}
		}
		p.cfg.Sources.Save(sources)
	}
}
