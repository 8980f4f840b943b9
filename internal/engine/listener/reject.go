package listener

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/mqadmin/mqadmin/internal/base/neterr"
)

// errHungUp is how connections end that say nothing, such as those of load
// balancers that look whether the port is open.
var errHungUp = errors.New("the client closed the connection without sending anything")

// reject counts a connection that never came to speak MQTT, and logs why.
func (e *entry) reject(peer net.Addr, err error) {
	e.count.failed.Inc()
	e.failedHere.Add(1)
	e.logRejection(err, "peer", peer.String())
}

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
	return errors.Is(err, errHungUp) || errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, neterr.Reset) ||
		errors.Is(err, errHandshakeGone)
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

// serverLog receives the log of net/http about connections without a request: failed handshakes.
type serverLog struct {
	slog.Handler
	e *entry
}

// Handle logs one line as the reason of a refusal.
func (l serverLog) Handle(_ context.Context, r slog.Record) error {
	err := errors.New(r.Message)
	for _, end := range []error{io.EOF, neterr.Reset, errHandshakeGone} {
		if strings.HasSuffix(r.Message, end.Error()) {
			err = errors.Join(errHungUp, err)
		}
	}
	l.e.logRejection(err)
	return nil
}
