package listener

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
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

// The functions below find the likely cause of a connection that has failed before MQTT.

// distrustAdvice follows the errors after which the client has probably rejected the listener's certificate.
const distrustAdvice = "give the client the CA of the certificate, and let it connect to a name or address that the certificate contains"

var (
	errLeftHandshake = errors.New("the client closed the connection")
	errPlainMQTT     = errors.New("the client speaks MQTT without TLS; turn TLS on in the client, or use the port of a tcp listener")
	errPlainHTTP     = errors.New("the client speaks HTTP or WebSocket without TLS; use an https:// or wss:// address")
	errNotWeb        = errors.New("the client speaks plain MQTT, but this port is for HTTP or WebSocket; use the port of a tcp listener")
	errTLSToWeb      = errors.New("the client speaks TLS, but this port has none; use an http:// or ws:// address")
)

// explainHandshake adds the likely cause to the error of a TLS handshake.
func (e *entry) explainHandshake(tc *tls.Conn, err error) error {
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && len(bad.UnverifiedCertificates) > 0 {
		return fmt.Errorf("TLS handshake: %s: %w", describeCertificate(bad.UnverifiedCertificates[0]), bad.Err)
	}
	if record, ok := errors.AsType[tls.RecordHeaderError](err); ok && record.Conn != nil { // Conn is set for the first record
		switch packet.DetectProtocol(record.RecordHeader[:]) {
		case packet.ProtocolMQTT:
			return errPlainMQTT
		case packet.ProtocolHTTP:
			return errPlainHTTP
		default:
		}
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("TLS handshake: the client did not finish within %v; for slow devices, raise %s.tls_handshake_timeout", e.cfg.HandshakeTimeout, e.cfg.Key)
	case errors.Is(err, errHandshakeGone):
		return err
	case isHangUp(err) && !pacedConnOf(tc).begun:
		return errHungUp
	case isHangUp(err):
		return fmt.Errorf("TLS handshake: %w, perhaps because it does not trust the broker's certificate; %s", errLeftHandshake, distrustAdvice)
	case isAlert(err, "remote error", "expired certificate"):
		return errors.New("TLS handshake: the client says that the broker's certificate has expired; run mqadmin tls check, and check the client's clock")
	case isAlert(err, "remote error", "certificate"):
		return fmt.Errorf("TLS handshake: the client rejected the broker's certificate (%w); %s", errors.Unwrap(err), distrustAdvice)
	case isAlert(err, "local error", "bad record MAC"): // OpenSSL does not encrypt its alert about a certificate in TLS 1.3
		return errors.New("TLS handshake: the client probably rejected the broker's certificate; " + distrustAdvice)
	}
	return fmt.Errorf("TLS handshake: %w", err)
}

// isAlert reports whether err is a TLS alert of one side whose name contains text. crypto/tls has no public type for alerts over TCP.
func isAlert(err error, side, text string) bool {
	alert, ok := errors.AsType[*net.OpError](err)
	return ok && alert.Op == side && strings.Contains(alert.Err.Error(), text)
}

// checkFirstByte returns an error if a client of a plain ws or http listener speaks another protocol. Without it, net/http would
// wait for the end of a line, and the client for an answer.
func (e *entry) checkFirstByte(first byte) error {
	if e.secrets != nil || e.cfg.ProxyProtocol { // those layers explain their own errors
		return nil
	}
	switch packet.DetectProtocol([]byte{first}) {
	case packet.ProtocolMQTT:
		return errNotWeb
	case packet.ProtocolTLS:
		return errTLSToWeb
	default:
		return nil
	}
}
