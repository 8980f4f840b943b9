package peer

import (
	"context"
	"crypto/sha256"
	"net"
	"slices"

	"github.com/mqadmin/mqadmin/internal/netio"
)

// conn is a connection whose other end has proven its identity.
type conn struct {
	net.Conn // TLS
	below    *netio.BelowTLS
	port     *Port
	ctx      context.Context // ends with the connection
	cancel   context.CancelFunc
	kind     Kind
	own      Identity // of this node, as sent in the handshake
	peer     Identity
	// peerProcess is hello.process of the other node.
	peerProcess uint64
	// isPreviousRelease: the other node runs PreviousRelease.
	isPreviousRelease bool
	isDialled         bool   // by this node
	secret            Secret // that both sides have proven
	session           SessionID
	progress          progress
}

func (c *conn) peerHello() hello     { return hello{id: c.peer, process: c.peerProcess} }
func (c *conn) isOutgoingLink() bool { return c.isDialled && c.kind == KindLink }

// newConn registers an authenticated connection. It closes the connection and returns nil if the
// port was closed, or its identity, members or cookie changed, during the handshake.
func (p *Port) newConn(tls net.Conn, below *netio.BelowTLS, s handshake, kind Kind, own Identity, peer hello, isDialled bool) *conn {
	c := &conn{Conn: tls, below: below, port: p, kind: kind, own: own, peer: peer.id, peerProcess: peer.process, isDialled: isDialled}
	c.isPreviousRelease = peer.versions.Max == previousProtocol
	c.secret, c.session = s.secret, sha256.Sum256(s.exporter)
	c.ctx, c.cancel = context.WithCancel(p.ctx)
	p.mu.Lock()
	hasValidCookie := isDialled || p.keys.accepts(c.secret)
	isValid := p.ctx.Err() == nil && !p.isStale(c) && hasValidCookie
	if isValid && kind != KindWatch { // closeConns must not find a watch, whose end would mean that of this process
		p.conns[c] = struct{}{}
	}
	p.mu.Unlock()
	if !isValid {
		c.abort()
		return nil
	}
	if l := p.link(c.peer.Node); l != nil {
		l.watch.recordProcess(c.peerProcess)
	}
	if c.isOutgoingLink() {
		p.closeOtherProcesses(c)
	}
	return c
}

// isStale reports whether a connection is invalid under the current identity and members. The caller has
// locked mu.
func (p *Port) isStale(c *conn) bool {
	if isIsolated := p.isIsolated.Load(); isIsolated || c.kind == KindGRPC {
		return isIsolated
	}
	if p.isForbidden(c.kind, c.peer.Node) || c.own.Cluster != p.id.Cluster || c.own.Generation != p.id.Generation {
		return true
	}
	return c.kind == KindLink && (c.own.Incarnation != p.id.Incarnation || p.link(c.peer.Node) == nil)
}

// closeConns closes the connections for which match returns true. match is called with mu locked.
func (p *Port) closeConns(match func(*conn) bool) {
	var found []*conn
	p.mu.Lock()
	for c := range p.conns {
		if match(c) {
			found = append(found, c)
		}
	}
	p.mu.Unlock()
	for _, c := range found {
		c.abort()
	}
}

// Write sends the large requests of Raft and of replicas in parts. That takes fewer system calls than TLS, which makes one for each
// record. Each part that the socket takes renews the deadline, which is the only progress that a node without a link shows.
func (c *conn) Write(b []byte) (n int, err error) {
	const gatheredBytes = 128 << 10
	c.progress.unanswered.Store(0)
	isStream := c.kind == KindReplica || c.kind == KindRaft
	if !isStream || len(b) < minReportedBytes {
		return c.Conn.Write(b)
	}
	for part := range slices.Chunk(b, gatheredBytes) {
		if err := c.below.WriteGathered(c.Conn, part); err != nil {
			return n, err
		}
		n += len(part)
		c.renewDeadline()
	}
	return n, nil
}

// Close closes the TCP connection without a TLS close notification, which could block if the other
// node does not read. Nothing is lost: all protocols on the port frame their data.
func (c *conn) Close() error {
	c.abort()
	return nil
}

// abort is Close without a result.
func (c *conn) abort() {
	c.cancel()
	c.below.Conn.Close()
	c.port.mu.Lock()
	defer c.port.mu.Unlock()
	delete(c.port.conns, c)
}
