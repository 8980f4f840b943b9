package listener

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/observe/event"
)

// errHungUp is how connections end that say nothing, such as those of load
// balancers that look whether the port is open.
var errHungUp = errors.New("the client closed the connection without sending anything")

// reject counts a connection that never came to speak MQTT, and reports why.
func (e *entry) reject(peer net.Addr, err error) {
	e.count.failed.Inc()
	e.failedHere.Add(1)
	e.reportRejection(peer, err)
}

// reportRejection tells the operator why a connection has ended, in an event and in the log.
func (e *entry) reportRejection(peer net.Addr, reason error) {
	failure := event.Event{Type: event.ConnectionFailed, Peer: addrPort(peer), Reason: e.cfg.Key.String() + ": " + shortenReason(reason)}
	switch {
	case !errors.Is(reason, errHungUp):
		e.o.Events.AddFailure(failure)
	case e.handler == nil: // browsers open spare connections to an HTTP listener
		e.o.Events.AddProbe(failure)
	}
	e.logRejection(reason, "peer", peer.String())
}

// shortenReason bounds a reason, which may quote the client.
func shortenReason(reason error) string { return fmt.Sprintf("%.500s", reason) }

// logRejection logs the reason of a refusal. As strangers can cause any number of them, further
// ones, and those of clients that gave up, are logged at debug level.
func (e *entry) logRejection(reason error, attrs ...any) {
	attrs = append(attrs, "reason", reason)
	if isHangUp(reason) {
		e.log.Debug("connection closed before MQTT", attrs...)
		return
	}
	hidden, ok := e.notices.admit(time.Now())
	if !ok {
		e.log.Debug("connection refused before MQTT", attrs...)
		return
	}
	if hidden > 0 {
		attrs = append(attrs, slog.Int("suppressed", hidden))
	}
	e.log.Info("connection refused before MQTT", attrs...)
}

// isHangUp reports whether the client has ended the connection.
func isHangUp(err error) bool {
	return errors.Is(err, errHungUp) || errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, platform.ErrReset) ||
		errors.Is(err, errHandshakeGone) || errors.Is(err, errLeftHandshake)
}

// So many refusals of one listener are logged in each noticePeriod.
const (
	maxNotices   = 10
	noticePeriod = time.Minute
)

// quota bounds how often something is done: most times in each period.
type quota struct {
	most   int
	period time.Duration

	mu            sync.Mutex // guards the fields below
	since         time.Time
	done, refused int // in this period; since the last that was admitted
}

// admit decides on one time, and returns how many were refused before it.
func (q *quota) admit(now time.Time) (refused int, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if now.Sub(q.since) >= q.period {
		q.since, q.done = now, 0
	}
	if q.done >= q.most {
		q.refused++
		return 0, false
	}
	q.done++
	refused, q.refused = q.refused, 0
	return refused, true
}

// noProxyHeader says why a connection has no PROXY header.
func noProxyHeader(pc *proxyproto.Conn) error {
	_, err := pc.Read(nil) // repeats how reading the header ended
	if err == nil || errors.Is(err, proxyproto.ErrNoProxyProtocol) {
		return errNoProxyHeader
	}
	return errors.Join(errNoProxyHeader, err)
}

// findTransportError returns why the PROXY header or the TLS handshake failed on a connection that net/http has closed, or nil.
func (e *entry) findTransportError(c net.Conn) error {
	tc, isTLS := c.(*tls.Conn)
	if isTLS {
		c = pacedConnOf(tc).Conn
	}
	if pc, ok := c.(*proxyproto.Conn); ok && pc.ProxyHeader() == nil {
		if !webConnOf(c).spoke.Load() {
			return errHungUp
		}
		return noProxyHeader(pc)
	}
	if isTLS {
		if err := tc.Handshake(); err != nil { // repeats how the handshake ended
			return e.explainHandshake(tc, err)
		}
	}
	return nil
}

// serverLog receives the log of net/http.
type serverLog struct {
	slog.Handler
	e *entry
}

// Handle logs one line as the reason of a refusal. It leaves failed handshakes to findTransportError, which has more than their text.
func (l serverLog) Handle(_ context.Context, r slog.Record) error {
	if !strings.HasPrefix(r.Message, "http: TLS handshake error") {
		l.e.logRejection(errors.New(r.Message))
	}
	return nil
}
