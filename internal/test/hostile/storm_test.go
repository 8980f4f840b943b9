package hostile

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// envStorm makes this program many clients at once: their number and the address.
const envStorm = "MQADMIN_HOSTILE_STORM"

// stormAlone is the process of clients that all begin a TLS handshake at once. It
// returns its exit code.
func stormAlone() int {
	var n int
	var addr string
	if _, err := fmt.Sscan(os.Getenv(envStorm), &n, &addr); err != nil {
		fmt.Println(err)
		return 2
	}
	hello, err := clientHello()
	if err != nil {
		fmt.Println(err)
		return 2
	}
	var failed atomic.Int64
	var wg sync.WaitGroup
	begin := time.Now()
	for range n {
		wg.Go(func() {
			if err := beginTLS(addr, hello); err != nil && failed.Add(1) == 1 {
				fmt.Println(err)
			}
		})
	}
	wg.Wait()
	fmt.Printf("%d clients in %v, %d failed", n, time.Since(begin).Round(time.Millisecond), failed.Load())
	return int(min(failed.Load(), 1))
}

// beginTLS sends ClientHello and waits for the answer, which is where a handshake
// costs a broker most and a client next to nothing.
func beginTLS(addr string, hello []byte) error {
	c, err := dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.Write(hello); err != nil {
		return err
	}
	c.SetReadDeadline(time.Now().Add(3 * patience))
	_, err = c.Read(make([]byte, 1))
	return err
}

// clientHello returns the first packet of a TLS client.
func clientHello() ([]byte, error) {
	client, server := net.Pipe()
	defer server.Close()
	go func() {
		_ = tls.Client(client, &tls.Config{ServerName: "127.0.0.1"}).HandshakeContext(context.Background())
	}()
	b := make([]byte, 16<<10)
	n, err := server.Read(b)
	return b[:n], err
}

// TestHandshakeStorm: many clients that connect over TLS at the same time wait for their turn, and all
// are served. The log shows the latency of another client with and without the limit.
func TestHandshakeStorm(t *testing.T) {
	cert, key := certtest.SelfSigned("broker", certtest.RSA()).Files(t) // RSA is common, and slow to sign with
	n := scaled(800, 5000)
	countWaiting := func(bound int) int64 {
		addr, err := machine.FreeAddress()
		if err != nil {
			t.Fatal(err)
		}
		s := serve(t, fmt.Sprint("listener.max_tls_handshakes = ", bound), "listener.ssl.s = "+addr,
			"listener.ssl.certfile = "+cert, "listener.ssl.keyfile = "+key, "listener.max_tls_handshake_wait = 2m")
		p := startProbe(t, s.addr)
		p.window()
		said := runAlone(t, fmt.Sprintf("%s=%d %s", envStorm, n, addr))
		p99 := p.window()
		t.Logf("handshakes at a time: %d; %s; the probe's p99: %v", bound, said, p99)
		p.end(t)
		waited, err := s.metric("listener_tls_handshakes_waited")
		if err != nil {
			t.Fatal(err)
		}
		return waited
	}
	if free, bounded := countWaiting(65536), countWaiting(0); free != 0 || bounded == 0 {
		t.Errorf("%d handshakes waited with the default limit, and %d without a limit", bounded, free)
	}
}
