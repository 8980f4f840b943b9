package broker

import (
	"context"
	"net"
	"testing"
)

func TestAreNamesDeleted(t *testing.T) {
	lookup := func(_ context.Context, host string) ([]string, error) {
		return nil, map[string]error{
			"deleted":   &net.DNSError{Err: "no such host", IsNotFound: true},
			"forwarded": &net.DNSError{Err: "server misbehaving", IsTemporary: true},
			"slow":      &net.DNSError{Err: "i/o timeout", IsTimeout: true},
			"no-server": &net.DNSError{Err: "connection refused", IsTemporary: true},
		}[host]
	}
	for other, want := range map[string]bool{"deleted": true, "forwarded": true, "slow": false, "no-server": false, "present": false} {
		if got := areNamesDeleted(t.Context(), lookup, []string{"deleted:44053", other + ":44053"}); got != want {
			t.Errorf("%s: got %v, want %v", other, got, want)
		}
	}
}
