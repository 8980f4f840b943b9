package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"syscall"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

type failingTokens struct{ err error }

func (f failingTokens) Token(context.Context) (string, error) { return "", f.err }

func TestOnlyAnOutageOfATokenSourceLetsTheCallerWait(t *testing.T) {
	for name, c := range map[string]struct {
		err  error
		want codes.Code
	}{
		"missing file":       {&fs.PathError{Op: "open", Path: "token", Err: syscall.ENOENT}, codes.Unauthenticated},
		"refusal":            {errors.New("invalid_grant"), codes.Unauthenticated},
		"refused connection": {&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, codes.Unavailable},
		"unknown host":       {&net.DNSError{Err: "no such host"}, codes.Unavailable},
		"failed request":     {&url.Error{Op: "Post", Err: errors.New("EOF")}, codes.Unavailable},
		"slow provider":      {context.DeadlineExceeded, codes.Unavailable},
		"status":             {status.Error(codes.Unavailable, "the provider is down"), codes.Unavailable},
	} {
		_, err := bearer{failingTokens{fmt.Errorf("getting a token: %w", c.err)}}.GetRequestMetadata(t.Context())
		if status.Code(err) != c.want {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
