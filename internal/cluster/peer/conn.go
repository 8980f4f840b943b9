package peer

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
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

// A sender cannot tell a slow line from a dead receiver by itself, because its writes return as soon as the data is in a buffer,
// and those buffers can hold megabytes. The receiver therefore reports the connections on which a request is still arriving. It adds
// their ids to the pings that it sends on the link from the same node. Each report renews the deadline of that connection.

// minReportedBytes is the size from which the progress of a request is reported. It is that of one TLS record.
const minReportedBytes = 16 << 10

// progress is the state of the present request on a connection.
type progress struct {
	// Used on the side that has accepted the connection.

	unanswered atomic.Int64 // bytes read since the last write; links do not count them
	// reportedArrival is the result of BelowTLS.ArrivedAt at the last report.
	reportedArrival monotonic.Atomic

	// Used on the side that has dialled.

	mu sync.Mutex // guards limit, and the deadlines of the connection
	// limit is how long the request may be without progress. It is 0 while the deadlines are fixed.
	limit time.Duration
}

// id identifies the connection on both of its sides.
func (c *conn) id() uint64 { return binary.BigEndian.Uint64(c.session[:]) }

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if !c.isDialled && c.kind != KindLink {
		c.progress.unanswered.Add(int64(n))
	}
	return n, err
}

// SetDeadline sets a deadline that follows progress: whenever a part of the request arrives, the time until t begins again.
func (c *conn) SetDeadline(t time.Time) error {
	return c.replaceDeadline(c.Conn.SetDeadline, t, max(time.Until(t), 0))
}

// SetReadDeadline sets a fixed deadline.
func (c *conn) SetReadDeadline(t time.Time) error {
	return c.replaceDeadline(c.Conn.SetReadDeadline, t, 0)
}

// SetWriteDeadline sets a fixed deadline.
func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.replaceDeadline(c.Conn.SetWriteDeadline, t, 0)
}

func (c *conn) replaceDeadline(set func(time.Time) error, t time.Time, limit time.Duration) error {
	c.progress.mu.Lock()
	defer c.progress.mu.Unlock()
	c.progress.limit = limit
	return set(t)
}

// renewDeadline is called when the present request has made progress.
func (c *conn) renewDeadline() {
	c.progress.mu.Lock()
	defer c.progress.mu.Unlock()
	if c.progress.limit > 0 {
		_ = c.Conn.SetDeadline(time.Now().Add(c.progress.limit)) // it fails only on a closed connection
	}
}

// markReported reports whether data has arrived since the last call.
func (c *conn) markReported() (hasNewData bool) {
	at := c.below.ArrivedAt()
	hasNewData = at != c.progress.reportedArrival.Load()
	c.progress.reportedArrival.Store(at)
	return hasNewData
}

// listArriving returns the ids of the connections from the node of this link whose requests have advanced since the last call.
func (in *inboundLink) listArriving() (ids []uint64) {
	if in.isFrameArriving() && in.conn.markReported() {
		ids = append(ids, in.conn.id())
	}
	in.p.mu.Lock()
	defer in.p.mu.Unlock()
	for c := range in.p.conns {
		if c.peer.Node == in.conn.peer.Node && c.progress.unanswered.Load() >= minReportedBytes && c.markReported() {
			ids = append(ids, c.id())
		}
	}
	return ids
}

// isFrameArriving reports whether the next acknowledgement waits only for the rest of a frame. Later frames are no progress while
// an earlier one is unanswered, or they would hide a node whose disk hangs.
func (in *inboundLink) isFrameArriving() bool {
	in.sender.mu.Lock()
	defer in.sender.mu.Unlock()
	return in.sender.pending.Len() == 0 && in.conn.below.ArrivedAt() != in.consumedArrival.Load()
}

// recordProgress reads the ids of listArriving from a ping of the member.
func (l *link) recordProgress(ping []byte) {
	r := fields.Reader{Rest: ping}
	r.Number() // the sequence, which is 0 in this direction
	for len(r.Rest) > 0 && r.Err == nil {
		c := l.p.findDialled(l.node, r.Number())
		switch {
		case c == nil:
		case c.kind == KindLink:
			l.mu.Lock()
			l.ackWaitSince = time.Now()
			l.mu.Unlock()
		case c.kind == KindGRPC: // see callConn for its deadline
			l.p.callReports.Add(1)
		default:
			c.renewDeadline()
		}
	}
}

// findDialled returns a connection from this node to another one, or nil.
func (p *Port) findDialled(node message.NodeID, id uint64) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		if c.isDialled && c.peer.Node == node && c.id() == id {
			return c
		}
	}
	return nil
}

// CountCallReports returns a number that grows while a large call of this node is arriving at a member.
func (p *Port) CountCallReports() uint64 { return p.callReports.Load() }

// CountRaftBytes returns how much of the largest unanswered request of Raft has arrived at this node, in bytes. Small requests,
// such as heartbeats, count as 0.
func (p *Port) CountRaftBytes() (bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		if n := c.progress.unanswered.Load(); c.kind == KindRaft && n >= minReportedBytes {
			bytes = max(bytes, n)
		}
	}
	return bytes
}
