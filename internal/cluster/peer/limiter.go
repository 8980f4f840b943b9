package peer

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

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
