package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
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

// status is the answer of the acceptor to a dialer that has proven the cookie.
type status byte

// The statuses. Numbers are on the wire.
const (
	statusOK         status = 0
	statusVersion    status = 1
	statusCluster    status = 2
	statusGeneration status = 3
	statusMember     status = 4
	statusNode       status = 5
	statusSelf       status = 6
	statusKind       status = 7
	statusDuplicate  status = 8
	statusWithdrawn  status = 9
)

// refusalLabels are the labels of the refusals in metrics.
var refusalLabels = map[status]string{
	statusVersion: "version", statusCluster: "cluster", statusGeneration: "generation", statusMember: "member",
	statusNode: "node", statusSelf: "self", statusKind: "kind", statusDuplicate: "duplicate", statusWithdrawn: "withdrawn",
}

// checkDialer decides on a dialer that has proven the cookie. Raft and links require membership,
// the same cluster and the same generation; calls are also open to a node in search of a cluster.
func checkDialer(own Identity, versions versionRange, h hello, member bool) status {
	kind := Kind(h.kind)
	switch {
	case kind < KindRaft || kind > KindWatch:
		return statusKind
	case h.id.Node == own.Node:
		return statusSelf
	case !h.versions.overlaps(versions):
		return statusVersion
	case h.target != 0 && h.target != own.Node:
		return statusNode
	case kind == KindGRPC && h.anyCluster:
		return statusOK
	case own.Cluster == 0 || h.id.Cluster != own.Cluster:
		return statusCluster
	case kind == KindGRPC:
		return statusOK
	case h.id.Generation != own.Generation:
		return statusGeneration
	case !member:
		return statusMember
	}
	return statusOK
}

// describeRefusal turns a status into an error for operators, which names the cause, the nodes and
// the remedy.
func describeRefusal(s status, own, peer hello) error {
	name := cmp.Or(peer.id.Name, peer.id.Node.String())
	switch s {
	case statusVersion:
		if peer.isTooOld() {
			return newTooOldError(peer)
		}
		return newRefusal(ErrVersion, "%s (%s) supports %s of the cluster protocol, but this node supports %s: upgrade the older node first",
			name, peer.id.Version, peer.versions, own.versions)
	case statusCluster:
		return newRefusal(ErrCluster, "%s belongs to %s, but this node belongs to %s: use `cluster join` to merge the two clusters",
			name, describeCluster(peer.id.Cluster), describeCluster(own.id.Cluster))
	case statusGeneration:
		return newRefusal(ErrGeneration, "a forced recovery separated node %s (cluster generation %d) from this node (cluster "+
			"generation %d): use `cluster join` to bring the two nodes into one cluster again",
			name, peer.id.Generation.Number, own.id.Generation.Number)
	case statusMember:
		return newRefusal(ErrNotMember, "node %s does not know this node as a member: this node was removed or has not joined yet; "+
			"run `cluster show` on the other node", name)
	case statusNode:
		text := fmt.Sprintf("%s (id %s) answers at this address, but id %s was expected: the node at this address has a "+
			"different data directory; see `cluster show`", name, peer.id.Node, own.target)
		return &refusedError{reason: ErrWrongNode, text: text, other: peer.id}
	case statusSelf:
		if isOtherProcess(own, peer) {
			return newRefusal(ErrDuplicate, "node %s at this address has the same id as this node (%s): %s", name, own.id.Node, duplicateAdvice)
		}
		return newRefusal(ErrSelf, "the address belongs to this node itself: specify another node")
	case statusDuplicate:
		return newRefusal(ErrDuplicate, "node %s is connected to another running node that has the same id as this node (%s): %s",
			name, own.id.Node, duplicateAdvice)
	case statusWithdrawn:
		return newRefusal(ErrWithdrawn, "node %s is running, but refuses this link until it can connect to all members: "+
			"check the network between all nodes, in both directions", name)
	case statusOK: // is no refusal
	case statusKind:
		return newRefusal(ErrProtocol, "node %s does not support connections of type %d: upgrade that node first", name, own.kind)
	}
	return newRefusal(ErrProtocol, "%s refused the connection with a status that this version does not know (%d): upgrade this node", name, s)
}

func describeCluster(c message.ClusterID) string {
	if c == 0 {
		return "no cluster yet"
	}
	return "cluster " + c.String()
}

// refusalLogPause is the time between two log lines about refusals of one reason, so that a port
// scanner cannot fill the disk through the log.
const refusalLogPause = 10 * time.Second

// handshakeLimiter limits the connections that have not yet proven the cookie, and counts and logs
// refused connections.
type handshakeLimiter struct {
	log *slog.Logger

	mu       sync.Mutex
	refusals map[string]*reasonLog // by reason
	running  int
	byHost   map[string]int
}

// reasonLog counts and logs the refused connections of one reason.
type reasonLog struct {
	count      *metrics.Counter
	nextLog    time.Time // before it refusals are only counted
	suppressed int       // since the last log line
}

func newHandshakeLimiter(log *slog.Logger, m *metrics.Registry) *handshakeLimiter {
	d := &handshakeLimiter{log: log, refusals: map[string]*reasonLog{}, byHost: map[string]int{}}
	reasons := slices.Collect(maps.Values(refusalLabels))
	for _, r := range append(reasons, "busy", "certificate", "cookie", "protocol", "timeout", "tls") {
		d.refusals[r] = &reasonLog{count: m.Counter("cluster_peer_refused", "Connections refused by the cluster port.",
			metrics.Label{Name: "reason", Value: r})}
	}
	return d
}

// acquire reserves a handshake for a connection from host and reports whether the limits allow it.
// One host gets at most half of all handshakes, so that it cannot exclude other hosts.
func (d *handshakeLimiter) acquire(host string) (isAllowed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.running >= maxHandshakes || d.byHost[host] >= maxHandshakes/2 {
		return false
	}
	d.running++
	d.byHost[host]++
	return true
}

// release ends the reservation of acquire.
func (d *handshakeLimiter) release(host string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.running--
	d.byHost[host]--
	if d.byHost[host] == 0 {
		delete(d.byHost, host)
	}
}

// reportRefusal counts a refusal, and logs it unless its reason was logged within refusalLogPause.
func (d *handshakeLimiter) reportRefusal(reason string, remote net.Addr, err error, id Identity) {
	d.mu.Lock()
	r, now := d.refusals[reason], time.Now()
	r.count.Inc()
	if now.Before(r.nextLog) {
		r.suppressed++
		d.mu.Unlock()
		return
	}
	suppressed := r.suppressed
	r.nextLog, r.suppressed = now.Add(refusalLogPause), 0
	d.mu.Unlock()
	args := []any{slog.String("reason", reason), slog.String("remote", remote.String())}
	if id.Node != 0 {
		args = append(args, slog.Any("node", id))
	}
	if err != nil {
		args = append(args, slog.String("error", err.Error()))
	}
	if suppressed > 0 {
		args = append(args, slog.Int("suppressed", suppressed))
	}
	level := slog.LevelWarn
	// The first is normal during a join. Otherwise the refused node logs a warning itself.
	if reason == refusalLabels[statusMember] || reason == refusalLabels[statusWithdrawn] {
		level = slog.LevelInfo
	}
	d.log.Log(context.Background(), level, "cluster port refused a connection", args...)
}

// refusalReason returns the metric label for a failed handshake. inTLS reports that TLS was not
// yet established.
func refusalReason(err error, inTLS bool) string {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.Is(err, ErrCertificate):
		return "certificate"
	case inTLS:
		return "tls"
	case errors.Is(err, ErrCookie):
		return "cookie"
	}
	return "protocol"
}

// isHangUp reports whether the other node closed the connection.
func isHangUp(err error) bool {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe) {
		return true
	}
	op, ok := errors.AsType[*net.OpError](err)
	return ok && !op.Timeout() && op.Op != "remote error"
}
