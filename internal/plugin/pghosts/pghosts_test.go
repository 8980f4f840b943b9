package pghosts

import (
	"context"
	"io"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

const silent, good = "127.0.0.2", "127.0.0.3"

type addressedConn struct {
	net.Conn
	address string
}

func (c addressedConn) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.address))
}

func dialFake(_ context.Context, _, address string) (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		if address == good+":5432" {
			backend := pgproto3.NewBackend(server, server)
			first, _ := backend.ReceiveStartupMessage()
			if _, wantsTLS := first.(*pgproto3.SSLRequest); wantsTLS {
				return
			}
			backend.Send(&pgproto3.AuthenticationOk{})
			backend.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
			backend.Flush()
		}
		io.Copy(io.Discard, server)
	}()
	return addressedConn{client, address}, nil
}

func resolveFake(ctx context.Context, host string) ([]string, error) {
	if host == "unresolved" {
		<-ctx.Done()
	}
	return map[string][]string{"silent": {silent}, "good": {good}, "both": {silent, good}}[host], ctx.Err()
}

func TestSilentHostLeavesTimeForOthers(t *testing.T) {
	const timeout = 4 * time.Second
	for hosts, waits := range map[string][2]time.Duration{
		"good,silent":     {0, 0},
		"silent,good":     {timeout / 2, 0},
		"both":            {timeout / 2, 0},
		"unresolved,good": {timeout / 2, timeout / 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			config, err := pgconn.ParseConfig("user=u port=5432 sslmode=prefer connect_timeout=10 host=" + hosts)
			if err != nil {
				t.Fatal(err)
			}
			config.DialFunc, config.LookupFunc = dialFake, resolveFake
			var c Chooser
			for i, want := range waits {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				began := time.Now()
				conn, err := c.Connect(ctx, config)
				cancel()
				if err != nil || time.Since(began) != want {
					t.Fatalf("%s, connection %d: %v after %v, want %v", hosts, i, err, time.Since(began), want)
				}
				conn.Close(t.Context())
			}
		})
	}
}
