package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/netio"
)

// proofs are the means by which a dialer authenticates itself and the acceptor.
type proofs struct {
	secret Secret
	tls    *tls.Config
}

// dialNode connects to a node and runs the handshake. expect is the id that the node must have, 0
// for any.
func (p *Port) dialNode(ctx context.Context, kind Kind, address string, expect message.NodeID, anyCluster bool) (*conn, error) {
	return p.dialWith(ctx, proofs{p.Secret(), p.client}, kind, address, expect, anyCluster)
}

// dialWith is dialNode with other proofs than those in use.
func (p *Port) dialWith(ctx context.Context, with proofs, kind Kind, address string, expect message.NodeID, anyCluster bool) (*conn, error) {
	own := p.newHello(kind, expect, anyCluster)
	c, err := p.dialRoute(ctx, with, own, address)
	if err != nil {
		return nil, fmt.Errorf("connecting to %s: %w", address, err)
	}
	if l := p.link(c.peer.Node); anyCluster && l != nil && c.peer.Cluster == own.id.Cluster && !l.isUp() {
		l.updateAddress(c.peer.Address)
	}
	return c, nil
}

func (p *Port) newHello(kind Kind, expect message.NodeID, anyCluster bool) hello {
	return hello{kind: byte(kind), anyCluster: anyCluster, versions: p.versions, target: expect, id: p.Identity(), process: p.start}
}

// Greet makes a handshake with the node at an address, and returns its identity. If it is a member, each side learns the address of the
// other one.
func (p *Port) Greet(ctx context.Context, address string) (Identity, error) {
	id, _, err := p.AskRelease(ctx, address)
	return id, err
}

// IsReachable reports whether another member answers now. If its link is silent, that takes a handshake, after which the link is dialled
// without a further pause.
func (p *Port) IsReachable(ctx context.Context, node message.NodeID) bool {
	l := p.link(node)
	if l == nil || p.StateOf(node).IsAnswering() {
		return l != nil
	}
	c, err := p.dialNode(ctx, KindGRPC, l.dialAddress(), node, false)
	if err != nil {
		return false
	}
	c.abort()
	latch.Signal(l.retryNow)
	return c.peer.Generation == p.Identity().Generation // other generations get no link
}

// TryCertificates makes a handshake with a member as a process with these certificates would. t is nil for none.
func (p *Port) TryCertificates(ctx context.Context, node message.NodeID, t *TLS) error {
	_, client, err := tlsConfigs(t)
	if err != nil {
		return err
	}
	address, ok := p.Address(node)
	if !ok {
		return ErrUnknownNode
	}
	c, err := p.dialWith(ctx, proofs{p.Secret(), client}, KindGRPC, address, node, false)
	if err == nil {
		c.abort()
	}
	return err
}

// dialAs is dialNode with the record of this node, and errors without the address.
func (p *Port) dialAs(ctx context.Context, with proofs, own hello, address string) (*conn, error) {
	if p.isIsolated.Load() {
		return nil, errIsolated
	}
	if p.isWithdrawn.Load() && Kind(own.kind) != KindGRPC {
		return nil, errWithdrawn
	}
	ctx, cancel := context.WithTimeout(ctx, p.cfg.HandshakeTimeout)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	began := time.Now()
	raw, err := p.cfg.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	if l := p.link(own.target); l != nil {
		l.recordReached(raw.RemoteAddr())
	}
	cut := context.AfterFunc(ctx, func() { raw.SetDeadline(time.Unix(1, 0)) })
	below := &netio.BelowTLS{Conn: raw}
	t := tls.Client(below, with.tls)
	s, peer, err := p.dialHandshake(ctx, t, with.secret, own)
	if !cut() || err != nil {
		raw.Close()
		if ctx.Err() != nil && !errors.As(err, new(*refusedError)) {
			err = fmt.Errorf("no answer to the handshake: %w", context.Cause(ctx))
		}
		return nil, err
	}
	p.roundTrip.record(time.Since(began) / 3) // TCP, TLS and the hello
	if c := p.newConn(t, below, s, Kind(own.kind), own.id, peer, true); c != nil {
		return c, nil
	}
	if p.ctx.Err() != nil {
		return nil, ErrClosed
	}
	return nil, errors.New("during the handshake, this node joined another cluster or was declared down")
}

// dialHandshake is the dialer's side of the handshake. It returns the record of the acceptor.
func (p *Port) dialHandshake(ctx context.Context, t *tls.Conn, secret Secret, own hello) (handshake, hello, error) {
	if err := t.HandshakeContext(ctx); err != nil {
		return handshake{}, hello{}, explainTLSError(err)
	}
	s, err := newHandshake(secret, t)
	if err != nil {
		return handshake{}, hello{}, err
	}
	sentAt := time.Now()
	own.clock = p.readClock()
	proof, err := s.writeHello(t, labelDialer, nil, own)
	if err != nil {
		return handshake{}, hello{}, explainAnswerError(err)
	}
	h, err := s.readHello(t, labelAcceptor, proof)
	if err != nil {
		return handshake{}, hello{}, explainAnswerError(err)
	}
	st := status(h.kind)
	if st == statusOK {
		st = checkAcceptor(own, h)
	}
	p.noteGeneration(h.id.Node, Kind(own.kind), st)
	if st == statusOK {
		p.compareClock(own.id, h, sentAt)
		return s, h, nil
	}
	err = describeRefusal(st, own, h)
	if st == statusDuplicate && !own.anyCluster && p.cfg.OnDuplicate != nil {
		p.cfg.OnDuplicate(err)
	}
	return handshake{}, hello{}, err
}

// checkAcceptor repeats, on the dialer, the checks of node, cluster and version after the acceptor
// has agreed.
func checkAcceptor(own, h hello) status {
	switch {
	case !h.versions.overlaps(own.versions):
		return statusVersion
	case own.target != 0 && h.id.Node != own.target:
		return statusNode
	case !own.anyCluster && h.id.Cluster != own.id.Cluster:
		return statusCluster
	}
	return statusOK
}

// notPeerHint is the remedy if the service at the address is not a cluster port.
const notPeerHint = "check the host and port (the default port is 44053)"

// explainTLSError returns the error for operators after a failed TLS handshake.
func explainTLSError(err error) error {
	switch {
	case errors.As(err, new(tls.RecordHeaderError)):
		return newRefusal(ErrNotPeer, "the service at this address is not a cluster port: "+notPeerHint)
	case errors.Is(err, ErrCertificate):
		return newRefusal(ErrCertificate, "the other node's certificate is not signed by the configured CA (%v): check listener.vmqs.* on both nodes", err)
	case isRemoteAlert(err):
		return newRefusal(ErrCertificate, "the other node refused TLS (%v): configure listener.vmqs.* on both nodes or on neither", err)
	case isHangUp(err):
		return newRefusal(ErrNotPeer, "the connection was closed before TLS was set up: the service at this address is not a "+
			"cluster port, is too busy to answer, or waits for its disk; "+notPeerHint)
	}
	return err
}

// explainAnswerError returns the error for operators when the acceptor did not answer the record
// of this node.
func explainAnswerError(err error) error {
	switch {
	case isRemoteAlert(err):
		return newRefusal(ErrCertificate, "the other node refused this node's certificate (%v): check listener.vmqs.* on both nodes", err)
	case errors.Is(err, ErrCookie):
		return newRefusal(ErrCookie, "the remote side could not prove that it knows distributed_cookie: either it is not a node of "+
			"this cluster, or the connection is being intercepted")
	case isHangUp(err):
		return newRefusal(ErrCookie, "the other node closed the connection while the nodes were comparing their distributed_cookie: "+
			"set the same distributed_cookie on both nodes, and run `mqadmin cookie rotate` on the node that you changed")
	case errors.Is(err, ErrProtocol):
		return newRefusal(ErrNotPeer, "the service at this address is not a cluster port: "+notPeerHint)
	}
	return fmt.Errorf("the other node did not authenticate itself: %w", err)
}

// A copy of a data directory has the id of the original, so the id alone cannot tell a cloned machine from a
// member that has restarted. The difference is that the original still runs. Each handshake therefore has a random id
// of the process, and the process that this node's link reaches is the member.

// duplicateChecks is the number of times keepAlive that a link has to stay up to prove that its process runs.
// One would do if this process could not be paused meanwhile.
const duplicateChecks = 3

// isOtherProcess reports whether two processes have the same node id. Versions that send no process id differ
// only in their addresses.
func isOtherProcess(a, b hello) bool {
	return a.id.Node == b.id.Node && (a.process != b.process || a.id.Address != b.id.Address)
}

// findOriginal returns the address of another running process with the id of a dialer. If the link to that node
// leads to another process, it waits until the link fails, as after a restart, or has proved to work.
func (p *Port) findOriginal(dialer hello) (address string, found bool) {
	var link *conn
	p.mu.Lock()
	for c := range p.conns {
		if c.isOutgoingLink() && isOtherProcess(c.peerHello(), dialer) {
			link = c
		}
	}
	p.mu.Unlock()
	if link == nil {
		return "", false
	}
	for range duplicateChecks {
		if !cadence.Sleep(link.ctx, keepAlive) {
			return "", false
		}
	}
	return link.peer.Address, p.IsUp(dialer.id.Node)
}

// closeOtherProcesses closes the connections of other processes with the id of the node that a new link has reached.
// A copy that has connected while the member was down has to repeat its handshakes, and is refused then.
func (p *Port) closeOtherProcesses(link *conn) {
	p.closeConns(func(c *conn) bool { return isOtherProcess(c.peerHello(), link.peerHello()) })
}

// CheckNotCopy returns ErrDuplicate if another process with the id of this node answers at an address, which is the one
// that the node had before. It returns nil if nothing answers there before ctx ends.
func (p *Port) CheckNotCopy(ctx context.Context, address string) error {
	if _, err := p.Greet(ctx, address); errors.Is(err, ErrDuplicate) {
		return err
	}
	return nil
}

// duplicateAdvice ends the errors for a copied data directory.
const duplicateAdvice = "one of the two data directories is a copy, as on a cloned machine. " +
	"On the cloned node, delete the content of data_dir and set a unique nodename. Then start the broker and join it to the cluster"

// callRoundTrips is the number of round trips in a new connection and one call on it, with room for a lost packet.
const callRoundTrips = 10

// roundTrip is the longest round trip in the recent handshakes with authenticated nodes.
type roundTrip struct{ nanoseconds atomic.Int64 }

// record follows a slower line at once, and a faster one within some dozens of handshakes.
func (r *roundTrip) record(d time.Duration) {
	known := r.nanoseconds.Load()
	r.nanoseconds.Store(max(int64(d), known-known/8))
}

// StretchLimit returns the time limit for connecting to a node and asking it one question. limit is that on a fast line.
func (p *Port) StretchLimit(limit time.Duration) time.Duration {
	return limit + callRoundTrips*time.Duration(p.roundTrip.nanoseconds.Load())
}
