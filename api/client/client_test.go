package client

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
)

// mutableConn discards what it writes while it is muted, so the other side never answers.
type mutableConn struct {
	net.Conn
	isMuted *atomic.Bool
}

func (c mutableConn) Write(p []byte) (int, error) {
	if c.isMuted.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestSilentNodeIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The policy is that of all released brokers.
		server := grpc.NewServer(grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 10 * time.Second, PermitWithoutStream: true}))
		healthpb.RegisterHealthServer(server, health.NewServer())
		listener := bufconn.Listen(1 << 16)
		go server.Serve(listener)
		defer server.Stop()
		isMuted := map[string]*atomic.Bool{"first": {}, "second": {}}
		conn, err := connect(t.Context(), []string{"first", "second"}, func(ctx context.Context, address string) (net.Conn, error) {
			if isMuted[address].Load() {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			c, err := listener.DialContext(ctx)
			return mutableConn{c, isMuted[address]}, err
		}, detectSilence())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		const healthyTime = 10*time.Minute + time.Millisecond // it ends just after a ping
		cut := time.Now().Add(healthyTime)
		time.AfterFunc(healthyTime, func() { isMuted["first"].Store(true) })
		stream, err := healthpb.NewHealthClient(conn).Watch(ctx, &healthpb.HealthCheckRequest{})
		for err == nil {
			_, err = stream.Recv()
		}
		if time.Now().Before(cut) || status.Code(err) != codes.Unavailable {
			t.Fatalf("%s after the cut, the stream ended with %v", time.Since(cut), err)
		}
		if _, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}); err != nil || time.Since(cut) > 30*time.Second {
			t.Errorf("%s after the cut, a call ended with %v", time.Since(cut), err)
		}
	})
}
