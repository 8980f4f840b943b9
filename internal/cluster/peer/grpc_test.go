package peer

import (
	"context"
	"net"
	"testing"
)

// Calls have a caller, because a connection without the handshake of the cluster port is refused.
func TestConnectionWithoutIdentity(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	if _, _, err := (callerCredentials{}).ServerHandshake(near); err == nil {
		t.Error("accepted")
	}
	if _, ok := CallerFrom(context.Background()); ok {
		t.Error("a call without a connection has a caller")
	}
}
