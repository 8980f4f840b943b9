package client

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTheLastAddressMayBeSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var connected string
		_, err := dialFirst(t.Context(), []string{"first", "last"}, func(ctx context.Context, address string) (net.Conn, error) {
			select {
			case <-ctx.Done():
				return nil, ctx.Err()
			case <-time.After(2 * dialTimeout):
				connected = address
				return &net.TCPConn{}, nil
			}
		})
		if connected != "last" || err != nil {
			t.Errorf("connected to %q: %v", connected, err)
		}
	})
}
