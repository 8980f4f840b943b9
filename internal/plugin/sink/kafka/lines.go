package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/mqadmin/mqadmin/internal/plugin/sink/line"
)

// lines opens the connections of one client, and observes their progress.
type lines struct {
	// loadTLS is called for each connection, so that renewed certificates take effect. Its result is nil without TLS.
	loadTLS func() (*tls.Config, error)
	// step limits the time for connecting.
	step time.Duration

	mu   sync.Mutex // guards the fields below
	open map[*patientConn]struct{}
	// ofClosed is the progress of the connections that have ended.
	ofClosed int64
	// throttledUntil is the end of the pause that a quota has last imposed.
	throttledUntil time.Time
	// expiries counts the time limits that have run out on connections with much data; see findLimit.
	expiries atomic.Int32
}

var _ kgo.HookBrokerThrottle = (*lines)(nil)

func (l *lines) dial(ctx context.Context, network, address string) (net.Conn, error) {
	config, err := l.loadTLS()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, l.step)
	defer cancel()
	socket, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if tcp, ok := socket.(*net.TCPConn); ok {
		// The system would go on sending an abandoned request after Close. Its records could then arrive after newer ones.
		_ = tcp.SetLinger(0) // it fails only for a connection that has ended
	}
	conn := l.addConn(socket)
	if config == nil {
		return conn, nil
	}
	config.ServerName, _, _ = net.SplitHostPort(address) // DialContext has accepted the address
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the error of the handshake says more
		return nil, err
	}
	return secured, nil
}

func (l *lines) addConn(socket net.Conn) *patientConn {
	conn := &patientConn{Conn: &line.Conn{Conn: socket}, lines: l}
	conn.reading.apply, conn.writing.apply = socket.SetReadDeadline, socket.SetWriteDeadline
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		l.open = map[*patientConn]struct{}{}
	}
	l.open[conn] = struct{}{}
	return conn
}

func (l *lines) removeConn(conn *patientConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, isOpen := l.open[conn]; isOpen {
		l.ofClosed += conn.MeasureProgress()
		delete(l.open, conn)
	}
}

func (l *lines) measureProgress() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	sum := l.ofClosed
	for conn := range l.open {
		sum += conn.MeasureProgress()
	}
	return sum
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (l *lines) OnBrokerThrottle(_ kgo.BrokerMetadata, pause time.Duration, isAfterResponse bool) {
	until := time.Now()
	if isAfterResponse {
		until = until.Add(pause)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if until.After(l.throttledUntil) {
		l.throttledUntil = until
	}
}

// findLastThrottled returns the present time during the pause of a quota, and otherwise the end of the last one.
func (l *lines) findLastThrottled() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Before(l.throttledUntil) {
		return now
	}
	return l.throttledUntil
}

// patientConn turns the client's deadlines into limits for the time without progress. The client would otherwise send a request that is
// too large for the line again and again.
type patientConn struct {
	*line.Conn
	lines *lines

	mu               sync.Mutex // guards the fields below
	reading, writing deadline
}

// deadline is the state of one direction.
type deadline struct {
	apply func(time.Time) error
	// limit is 0 without a deadline, and after the client has interrupted the call with one in the past.
	limit time.Duration
	// progress is that of the connection since the time advancedAt.
	progress   int64
	advancedAt time.Time
}

func (c *patientConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *patientConn) SetReadDeadline(t time.Time) error  { return c.setDeadline(&c.reading, t) }
func (c *patientConn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.writing, t) }

func (c *patientConn) setDeadline(d *deadline, t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if d.limit = max(t.Sub(now), 0); d.limit == 0 {
		return d.apply(t)
	}
	d.progress, d.advancedAt = c.MeasureProgress(), now
	return d.apply(now.Add(min(d.limit, checkInterval)))
}

// renewDeadline reports whether a call that has failed should continue.
func (c *patientConn) renewDeadline(d *deadline, err error) bool {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	throttledAt := c.lines.findLastThrottled()
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if progress := c.MeasureProgress(); progress > d.progress {
		d.progress, d.advancedAt = progress, now
	}
	if d.limit == 0 {
		return false
	}
	left := c.findLimit(d) - min(now.Sub(d.advancedAt), now.Sub(throttledAt))
	if left <= 0 && d.progress >= largeProgress {
		c.lines.expiries.Add(1)
	}
	return left > 0 && d.apply(now.Add(min(left, checkInterval))) == nil
}

const (
	largeProgress = 64 << 10
	maxDoublings  = 4
)

// findLimit doubles the limit for each repetition of a large request. A proxy in front of a slow line takes such a request at once, and
// so hides its progress.
func (c *patientConn) findLimit(d *deadline) time.Duration {
	if d.progress < largeProgress {
		return d.limit
	}
	return d.limit << min(c.lines.expiries.Load(), maxDoublings)
}

func (c *patientConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); n > 0 || !c.renewDeadline(&c.reading, err) {
			return n, err
		}
	}
}

func (c *patientConn) Write(p []byte) (written int, err error) {
	for {
		n, err := c.Conn.Write(p[written:])
		if written += n; !c.renewDeadline(&c.writing, err) {
			return written, err
		}
	}
}

func (c *patientConn) Close() error {
	c.lines.removeConn(c)
	return c.Conn.Close()
}
