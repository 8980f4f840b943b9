// Package slowline relays TCP connections on the loopback interface, and limits the rate at which their clients can send.
package slowline

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"golang.org/x/time/rate"
)

// packetSize is the step in which data passes.
const packetSize = 4 << 10

// Line is the way to one server. All its connections share the rate.
type Line struct {
	// Address is where the clients connect.
	Address string
	limiter *rate.Limiter
}

// Open returns a line that has no limit yet, and that lasts until the test ends.
func Open(t testing.TB, server string) *Line {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := &Line{Address: listener.Addr().String(), limiter: rate.NewLimiter(rate.Inf, 4*packetSize)}
	ctx, cancel := context.WithCancel(context.Background())
	var relaying sync.WaitGroup
	relaying.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			relaying.Go(func() { l.relay(ctx, client, server) })
		}
	})
	t.Cleanup(func() {
		cancel()
		listener.Close()
		relaying.Wait()
	})
	return l
}

// SetRate limits the line to a number of kilobits a second.
func (l *Line) SetRate(kilobits int) { l.limiter.SetLimit(rate.Limit(kilobits * 1000 / 8)) }

func (l *Line) relay(ctx context.Context, client net.Conn, address string) {
	defer client.Close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	_ = client.(*net.TCPConn).SetReadBuffer(16 * packetSize) // the data should wait at the client, as on a real line
	ctx, cancel := context.WithCancel(ctx)
	var copying sync.WaitGroup
	copying.Go(func() {
		defer cancel()
		_, _ = io.Copy(client, server) // any end closes both sides
	})
	copying.Go(func() {
		defer cancel()
		l.copySlowly(ctx, server, client)
	})
	<-ctx.Done()
	client.Close()
	server.Close()
	copying.Wait()
}

func (l *Line) copySlowly(ctx context.Context, to io.Writer, from io.Reader) {
	packet := make([]byte, packetSize)
	for {
		n, err := from.Read(packet)
		if err != nil || l.limiter.WaitN(ctx, n) != nil {
			return
		}
		if _, err := to.Write(packet[:n]); err != nil {
			return
		}
	}
}
