// Package line observes whether a connection is still sending, which tells a slow line from a silent server.
package line

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"sync/atomic"
)

// chunkSize is the step in which a large write counts as progress.
const chunkSize = 64 << 10

// Conn is a connection that counts its progress.
type Conn struct {
	net.Conn
	written atomic.Int64
	// acknowledged keeps the last result of readAcknowledged, which fails once the connection is closed.
	acknowledged atomic.Int64
}

// DialFunc has the signature of net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// WrapDial makes the results of a function of the type *Conn.
func WrapDial(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &Conn{Conn: conn}, nil
	}
}

// FindMeasure returns Conn.MeasureProgress of a connection, even below layers of TLS. Other connections show no progress.
func FindMeasure(conn net.Conn) func() int64 {
	switch conn := conn.(type) {
	case *Conn:
		return conn.MeasureProgress
	case *tls.Conn:
		return FindMeasure(conn.NetConn())
	}
	return func() int64 { return 0 }
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (written int, err error) {
	for chunk := range slices.Chunk(p, chunkSize) {
		n, err := c.Conn.Write(chunk)
		written += n
		c.written.Add(int64(n))
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// MeasureProgress returns a number that rises as long as data leaves. Each byte counts when it is written, and again when the other
// side acknowledges it, because the system's buffer can hold the data of minutes.
func (c *Conn) MeasureProgress() int64 {
	if n, ok := readAcknowledged(c.Conn); ok {
		c.acknowledged.Store(n)
	}
	return c.written.Load() + c.acknowledged.Load()
}
