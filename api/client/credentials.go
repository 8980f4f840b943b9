package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// maxToken limits the size of a file with an API key or a token, in bytes.
const maxToken = 16 << 10

// TokenSource provides the token of each call.
type TokenSource interface {
	// Token returns a current token. It may be called concurrently, and is also called between calls. A network error, or one with the
	// status Unavailable, lets a worker or a producer wait. Any other error is final.
	Token(ctx context.Context) (string, error)
}

type fixedToken string

// Token implements TokenSource.
func (t fixedToken) Token(context.Context) (string, error) { return string(t), nil }

// loadCredentials reads the files of the configuration.
func (c Config) loadCredentials() (*tls.Config, TokenSource, error) {
	tokens, err := c.findTokens()
	switch {
	case err != nil:
		return nil, nil, err
	case (c.Cert == "") != (c.Key == ""):
		return nil, nil, errors.New("a client certificate and its key must be used together")
	case c.Cert == "" && tokens == nil:
		return nil, nil, errors.New("an address requires a client certificate or an API key")
	}
	config := &tls.Config{MinVersion: tls.VersionTLS13, ServerName: c.ServerName, NextProtos: []string{"h2"}}
	if c.Cert != "" {
		cert, err := tls.LoadX509KeyPair(c.Cert, c.Key)
		if err != nil {
			return nil, nil, fmt.Errorf("loading the client certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{cert}
	}
	if c.CACert != "" {
		data, err := os.ReadFile(c.CACert)
		if err != nil {
			return nil, nil, fmt.Errorf("loading the CA certificate: %w", err)
		}
		if config.RootCAs, err = textfile.Pool(data); err != nil {
			return nil, nil, fmt.Errorf("loading the CA certificate: %s contains no usable certificate: %w", c.CACert, err)
		}
	}
	return config, tokens, nil
}

// findTokens returns nil if the configuration has no key or token.
func (c Config) findTokens() (TokenSource, error) {
	switch {
	case c.Tokens != nil || c.Token+c.TokenFile == "":
		return c.Tokens, nil
	case c.Token != "":
		return fixedToken(c.Token), nil
	}
	first, err := readToken(c.TokenFile)
	if err != nil {
		return nil, err
	}
	file := &tokenFile{path: c.TokenFile}
	file.last.Store(&first)
	return file, nil
}

// tokenFile follows a file that another program replaces, as Kubernetes does.
type tokenFile struct {
	path string
	last atomic.Pointer[string]
}

// Token implements TokenSource. The last token stays if the file is being written, or was a pipe.
func (f *tokenFile) Token(context.Context) (string, error) {
	if info, err := os.Stat(f.path); err == nil && info.Mode().IsRegular() {
		if token, err := readToken(f.path); err == nil {
			f.last.Store(&token)
		}
	}
	return *f.last.Load(), nil
}

func readToken(path string) (string, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("reading the API key: %w", err)
	}
	token := strings.TrimSpace(string(textfile.Decode(b)))
	if token == "" || len(b) > maxToken || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("%s must contain exactly one API key", path)
	}
	return token, nil
}

// bearer sends an API key or a token with every call.
type bearer struct{ tokens TokenSource }

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (b bearer) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	token, err := b.tokens.Token(ctx)
	if isOutage(err) {
		return nil, status.Error(codes.Unavailable, status.Convert(err).Message())
	} else if err != nil {
		return nil, status.Error(codes.Unauthenticated, err.Error())
	}
	headers := map[string]string{"authorization": "Bearer " + token}
	if _, isFixed := b.tokens.(fixedToken); !isFixed {
		headers[callheader.Renewable] = "true"
	}
	return headers, nil
}

// isOutage reports whether a TokenSource may succeed later. The interface net.Error would also match the errors of files.
func isOutage(err error) bool {
	_, isConnection := errors.AsType[*net.OpError](err)
	_, isLookup := errors.AsType[*net.DNSError](err)
	_, isRequest := errors.AsType[*url.Error](err)
	return isConnection || isLookup || isRequest || errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.Unavailable
}

// RequireTransportSecurity returns false, because gRPC does not know that Dial has set up TLS below it.
func (bearer) RequireTransportSecurity() bool { return false }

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
