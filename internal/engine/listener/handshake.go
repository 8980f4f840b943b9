package listener

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/crypto/cryptobyte"

	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

var (
	errHandshakeLate = errors.New("too many concurrent TLS handshakes: this handshake waited longer than listener.max_tls_handshake_wait")
	errHandshakeGone = errors.New("the client closed the connection while its TLS handshake was queued")
)

// handshakes limits the number of TLS handshakes that are computed at the same time, so that
// thousands of connecting clients leave processors to messages. A handshake counts from the arrival
// of ClientHello until it waits for the client's answer, so a slow client does not block others.
type handshakes struct {
	places          chan struct{}
	patience        time.Duration // how long one waits for a place
	waited, dropped *metrics.Counter
}

// DefaultHandshakePatience is the default time that a TLS handshake waits for others.
const DefaultHandshakePatience = 30 * time.Second

// newHandshakes takes the number of places; 0 is one for every two processors.
func newHandshakes(most int, patience time.Duration, r *metrics.Registry) *handshakes {
	if most <= 0 {
		most = max(1, runtime.GOMAXPROCS(0)/2)
	}
	return &handshakes{
		places: make(chan struct{}, most), patience: cmp.Or(patience, DefaultHandshakePatience),
		waited: r.Counter("listener_tls_handshakes_waited", "TLS handshakes that had to wait because the limit listener.max_tls_handshakes was reached."),
		dropped: r.Counter("listener_tls_handshakes_dropped", "Waiting TLS handshakes that were abandoned, either because the client "+
			"disconnected or because the wait exceeded listener.max_tls_handshake_wait."),
	}
}

// isBusy reports whether a handshake would have to wait.
func (h *handshakes) isBusy() bool { return len(h.places) == cap(h.places) }

// pacedConn is the connection below TLS. It applies the limit of handshakes.
type pacedConn struct {
	net.Conn
	h       *handshakes
	timeout time.Duration // of the handshake, without the time in which it waits for a place
	first   []byte        // unread first bytes from the client
	begun   bool          // the client has sent something
	tries   bool          // Read does not wait; used by the reader
	placed  atomic.Bool
	onClose atomic.Pointer[func()] // see Expose
	raw     syscall.RawConn        // of Conn; nil unless that is a plain socket

	hello       []byte        // all bytes from the client until ClientHello is complete, then nil
	recordLimit int           // see parseRecordLimit
	inflow      *netio.Inflow // nil until MQTT begins
}

// helloSize is how much is read of a connection at first: ClientHello, as a rule.
const helloSize = 4 << 10

var hellos = sync.Pool{New: func() any { b := make([]byte, helloSize); return &b }}

// begin waits for ClientHello, and then for its turn. It does not parse ClientHello before, as
// thousands of others may be waiting.
func (c *pacedConn) begin() error {
	if err := c.readHello(); err != nil {
		return err
	}
	c.begun = true
	return c.takePlace()
}

// readHello reads the available bytes into first.
func (c *pacedConn) readHello() error {
	p := hellos.Get().(*[]byte)
	defer hellos.Put(p)
	b := (*p)[:0]
	for !isWhole(b) {
		n, err := c.Conn.Read(b[len(b):helloSize])
		if n == 0 && err != nil {
			return err
		}
		b = b[:len(b)+n]
	}
	c.first = bytes.Clone(b)
	c.hello = c.first
	return nil
}

// finishHello is called when crypto/tls has read ClientHello, whose size it limits.
func (c *pacedConn) finishHello() {
	c.recordLimit, c.hello = parseRecordLimit(c.hello), nil
}

// isWhole reports whether b has all of a TLS record with a part of a handshake, or
// something else, or as much as fits.
func isWhole(b []byte) bool {
	const header, handshake = 5, 22
	switch {
	case len(b) == 0:
		return false
	case b[0] != handshake || len(b) == helloSize:
		return true
	}
	return len(b) >= header && len(b) >= header+int(b[3])<<8+int(b[4])
}

// takePlace waits for a place. The time in which it waited is not the client's:
// the handshake gets its whole timeout again.
func (c *pacedConn) takePlace() error {
	select {
	case c.h.places <- struct{}{}:
		c.placed.Store(true)
		return nil
	default:
	}
	c.h.waited.Inc()
	t := time.NewTimer(c.h.patience)
	defer t.Stop()
	select {
	case c.h.places <- struct{}{}:
	case <-t.C:
		c.h.dropped.Inc()
		return errHandshakeLate
	}
	c.placed.Store(true)
	if netio.AtEOF(Unwrap(c.Conn)) {
		c.end()
		c.h.dropped.Inc()
		return errHandshakeGone
	}
	netio.Yield() // or those that have waited would take a processor for themselves, one after the other
	return c.SetDeadline(time.Now().Add(c.timeout))
}

// end gives the place back, if there is one.
func (c *pacedConn) end() {
	if c.placed.Load() && c.placed.CompareAndSwap(true, false) {
		<-c.h.places
	}
}

// Read waits for the client without a place.
func (c *pacedConn) Read(b []byte) (int, error) {
	if !c.begun {
		if err := c.begin(); err != nil {
			return 0, err
		}
	}
	if len(c.first) > 0 {
		n := copy(b, c.first)
		c.first = c.first[n:]
		if len(c.first) == 0 {
			c.first = nil
		}
		return n, nil
	}
	c.end()
	n, err := c.readBelow(b)
	c.inflow.Add(n)
	if c.hello != nil {
		c.hello = append(c.hello, b[:n]...)
	}
	return n, err
}

func (c *pacedConn) readBelow(b []byte) (int, error) {
	if c.tries {
		return netio.TryRead(c.raw, b)
	}
	return c.Conn.Read(b)
}

// Close gives the place of a handshake that failed back.
func (c *pacedConn) Close() error {
	if onClose := c.onClose.Swap(nil); onClose != nil {
		(*onClose)()
	}
	c.end()
	return c.Conn.Close()
}

// NetConn returns the connection below.
func (c *pacedConn) NetConn() net.Conn { return c.Conn }

// secureListener makes TLS connections for net/http, which completes their
// handshakes.
type secureListener struct {
	net.Listener
	e *entry
}

// Accept returns a *tls.Conn.
func (l secureListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.e.secure(c), nil
}

// secure puts TLS over a connection.
func (e *entry) secure(c net.Conn) *tls.Conn {
	return tls.Server(&pacedConn{Conn: c, h: e.shared.handshakes, timeout: e.cfg.HandshakeTimeout, raw: netio.Raw(c)}, e.secrets.server)
}

// pacedConnOf returns the connection below one that secure has made.
func pacedConnOf(c *tls.Conn) *pacedConn { return c.NetConn().(*pacedConn) }

// tlsConn is a connection of an ssl listener after its handshake.
type tlsConn struct {
	*tls.Conn
	below *pacedConn
}

// Write keeps to the record size that the client has asked for.
func (c *tlsConn) Write(b []byte) (int, error) {
	return recordWriter{c.Conn, c.below.recordLimit}.Write(b)
}

// ReportInflow counts the bytes that arrive from now on, including those of incomplete records.
func (c *tlsConn) ReportInflow(to *netio.Inflow) { c.below.inflow = to }

// secureConn is a TLS connection that can be read without waiting. So an idle one needs no
// goroutine, whose stack would be half of its memory.
type secureConn struct{ tlsConn }

// wrapTLS returns a secureConn, or a tlsConn if there is no plain socket below.
func wrapTLS(c *tls.Conn) net.Conn {
	below := pacedConnOf(c)
	if below.raw == nil {
		return &tlsConn{c, below}
	}
	return &secureConn{tlsConn{c, below}}
}

// TryRead is Read, but returns netio.ErrNoData instead of waiting.
func (c *secureConn) TryRead(b []byte) (int, error) {
	c.below.tries = true
	defer func() { c.below.tries = false }()
	return c.Conn.Read(b)
}

// Socket returns the socket, on which data arrives when a TryRead after ErrNoData will have more.
func (c *secureConn) Socket() syscall.RawConn { return c.below.raw }

// Devices with small buffers ask for short TLS records. crypto/tls ignores their request, but never puts two writes into one record, so
// the listener splits its writes.

const (
	extensionMaxFragmentLength = 1  // RFC 6066 §4
	extensionRecordSizeLimit   = 28 // RFC 8449 §4

	minRecord = 64       // the lowest valid record_size_limit
	maxRecord = 16 << 10 // the limit of TLS itself
)

// parseRecordLimit returns how many bytes of data a client accepts in one record, or 0 if it asks for no limit.
// records are the first bytes of the connection, and contain ClientHello.
func parseRecordLimit(records []byte) int {
	limit := maxRecord
	var kind uint16
	var value cryptobyte.String
	for list := findExtensions(records); list.ReadUint16(&kind) && list.ReadUint16LengthPrefixed(&value); {
		var exponent uint8
		var size uint16
		switch {
		case kind == extensionMaxFragmentLength && value.ReadUint8(&exponent) && exponent >= 1 && exponent <= 4:
			limit = min(limit, 256<<exponent)
		case kind == extensionRecordSizeLimit && value.ReadUint16(&size) && size >= minRecord && size < maxRecord:
			limit = min(limit, int(size)-1) // in TLS 1.3 the size includes the content type
		}
	}
	if limit == maxRecord {
		return 0
	}
	return limit
}

// findExtensions returns the extensions of a ClientHello, which may span several records (RFC 8446 §4.1.2 and §5.1).
func findExtensions(records cryptobyte.String) cryptobyte.String {
	const recordTypeAndVersion, messageType, versionAndRandom = 3, 1, 34
	var messages, fragment, hello, sessionID, suites, compression, extensions cryptobyte.String
	for records.Skip(recordTypeAndVersion) && records.ReadUint16LengthPrefixed(&fragment) {
		messages = append(messages, fragment...)
	}
	if messages.Skip(messageType) && messages.ReadUint24LengthPrefixed(&hello) && hello.Skip(versionAndRandom) &&
		hello.ReadUint8LengthPrefixed(&sessionID) && hello.ReadUint16LengthPrefixed(&suites) &&
		hello.ReadUint8LengthPrefixed(&compression) && hello.ReadUint16LengthPrefixed(&extensions) {
		return extensions
	}
	return nil
}

// recordWriter writes to a TLS connection in parts of at most limit bytes; 0 is no limit.
type recordWriter struct {
	to    io.Writer
	limit int
}

// Write implements io.Writer.
func (w recordWriter) Write(b []byte) (written int, err error) {
	if w.limit == 0 {
		return w.to.Write(b)
	}
	for part := range slices.Chunk(b, w.limit) {
		n, err := w.to.Write(part)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
