package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/netio"
)

// Run accepts connections from the listeners until ctx ends or Close is called, and then returns
// nil. If a listener fails, Run returns its error. It closes the listeners.
func (p *Port) Run(ctx context.Context, listeners ...net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	group, ctx := errgroup.WithContext(ctx)
	for _, ln := range listeners {
		context.AfterFunc(ctx, func() { ln.Close() })
		group.Go(func() error { return p.acceptFrom(ctx, ln) })
	}
	return group.Wait()
}

// maxAcceptFailures is the number of consecutive errors that end a listener. Fewer are retried,
// since a shortage of file descriptors, for example, passes.
const maxAcceptFailures = 20

// acceptFrom accepts connections from one listener until ctx ends.
func (p *Port) acceptFrom(ctx context.Context, ln net.Listener) error {
	for failures := 0; ; {
		raw, err := ln.Accept()
		switch {
		case err == nil:
			failures = 0
			if p.isIsolated.Load() || !p.spawn(func() { p.handleConn(raw) }) {
				raw.Close()
			}
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the listener was closed on purpose
		case errors.Is(err, net.ErrClosed) || failures == maxAcceptFailures:
			return fmt.Errorf("could not accept connections on the cluster port %s: %w", ln.Addr(), err)
		default:
			failures++
			p.log.Warn("could not accept a connection on the cluster port", slog.String("error", err.Error()))
			cadence.Sleep(ctx, 100*time.Millisecond)
		}
	}
}

// handleConn runs the handshake on an accepted connection, within the limits, and passes the
// connection to the listener or reader of its kind.
func (p *Port) handleConn(raw net.Conn) {
	host, _, _ := net.SplitHostPort(raw.RemoteAddr().String()) // addresses without a port count as one host
	if !p.handshakes.acquire(host) {
		p.refuseConn(raw, "busy", nil, Identity{})
		return
	}
	c := p.acceptHandshake(raw)
	p.handshakes.release(host)
	switch {
	case c == nil:
	case c.kind == KindLink:
		p.serveLink(c)
	case c.kind == KindWatch:
		p.serveWatch(c)
	default:
		p.listen(c.kind).enqueueConn(c)
	}
}

// acceptHandshake is the acceptor's side of the handshake. It returns nil after a refusal, with
// the connection closed.
func (p *Port) acceptHandshake(raw net.Conn) *conn {
	defer context.AfterFunc(p.ctx, func() { raw.Close() })()
	began := time.Now()
	raw.SetDeadline(began.Add(p.cfg.HandshakeTimeout))
	below := &netio.BelowTLS{Conn: raw}
	t := tls.Server(below, p.server)
	if err := t.HandshakeContext(p.ctx); err != nil {
		return p.refuseConn(raw, refusalReason(err, true), err, Identity{})
	}
	keys := p.readKeyring()
	s, err := newHandshake(keys.used, t)
	if err != nil {
		return p.refuseConn(raw, "tls", err, Identity{})
	}
	s, h, proof, err := keys.readDialer(t, s.exporter)
	if err != nil {
		return p.refuseConn(raw, refusalReason(err, false), err, Identity{})
	}
	p.roundTrip.record(time.Since(began) / 2) // one for TLS, and at most one for the hello
	own, l := p.Identity(), p.link(h.id.Node)
	mayBeNewLeader := l == nil && Kind(h.kind) == KindRaft && p.cfg.MayLackMembers != nil && p.cfg.MayLackMembers()
	st := checkDialer(own, p.versions, h, l != nil || mayBeNewLeader)
	if st == statusOK && p.isForbidden(Kind(h.kind), h.id.Node) {
		st = statusWithdrawn
		if l != nil { // the old address may be the reason
			l.recordDialer(h.id.Address, raw.RemoteAddr())
		}
	}
	var cause error
	if st == statusOK {
		if address, found := p.findOriginal(h); found {
			st, cause = statusDuplicate, fmt.Errorf("the connecting node has the same id as the member running at %s, so one data "+
				"directory is a copy of the other", address)
		}
	}
	if st == statusNode && p.cfg.OnMistaken != nil {
		p.cfg.OnMistaken(h.id)
	}
	p.noteGeneration(h.id.Node, Kind(h.kind), st)
	if st == statusOK {
		p.compareClock(own, h, began)
	}
	answer := hello{kind: byte(st), versions: p.versions, target: h.id.Node, id: own, process: p.start, clock: p.readClock()}
	if h.isTooOld() {
		cause = newTooOldError(h)
		answer.addUpgradeAdvice()
	}
	if _, err = s.writeHello(t, labelAcceptor, proof, answer); err != nil {
		return p.refuseConn(raw, refusalReason(err, false), err, h.id)
	}
	if st != statusOK {
		return p.refuseConn(raw, refusalLabels[st], cause, h.id)
	}
	raw.SetDeadline(time.Time{})
	c := p.newConn(t, below, s, Kind(h.kind), own, h, false)
	if c != nil && l != nil && h.id.Cluster == own.Cluster {
		l.recordDialer(h.id.Address, raw.RemoteAddr())
	}
	if mayBeNewLeader { // this node has to call the leader before it reads the new members
		p.AllowCalls(Member{ID: h.id.Node, Address: h.id.Address})
	}
	return c
}

// refuseConn closes a connection and reports the refusal. It always returns nil.
func (p *Port) refuseConn(raw net.Conn, reason string, err error, id Identity) *conn {
	raw.Close()
	if p.ctx.Err() == nil {
		p.handshakes.reportRefusal(reason, raw.RemoteAddr(), err, id)
	}
	return nil
}
