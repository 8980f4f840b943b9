package peer

import (
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
