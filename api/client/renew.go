package client

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// The limits of the pause between two looks at a token.
const (
	minTokenPause = 250 * time.Millisecond
	maxTokenPause = time.Minute
)

// announceTokens makes a call with each new token, until the connection is closed. A stream cannot send a token after its start, so the
// broker would end it with the first one.
func announceTokens(conn *grpc.ClientConn, tokens TokenSource) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for state := conn.GetState(); state != connectivity.Shutdown; state = conn.GetState() {
			conn.WaitForStateChange(ctx, state)
		}
	}()
	announced, _ := tokens.Token(ctx) // the calls report an error
	for pause := choosePause(announced); cadence.Sleep(ctx, pause); {
		token, err := tokens.Token(ctx)
		if err != nil || token == announced {
			continue
		}
		calling, cancel := context.WithTimeout(ctx, pingInterval+pingTimeout)
		if _, err := pb.NewIdentityServiceClient(conn).ShowIdentity(calling, &pb.ShowIdentityRequest{}); err == nil {
			announced, pause = token, choosePause(token)
		}
		cancel()
	}
}

// choosePause returns a sixteenth of the lifetime of a JWT, so that a token which is renewed late is still announced in time.
func choosePause(token string) time.Duration {
	var claims struct{ Iat, Exp float64 }
	if parts := strings.Split(token, "."); len(parts) == 3 {
		text, _ := base64.RawURLEncoding.DecodeString(parts[1])
		_ = json.Unmarshal(text, &claims) // the broker judges the token
	}
	if claims.Exp == 0 {
		return maxTokenPause
	}
	issued := cmp.Or(claims.Iat, float64(time.Now().Unix()))
	return min(max(time.Duration((claims.Exp-issued)/16*float64(time.Second)), minTokenPause), maxTokenPause)
}
