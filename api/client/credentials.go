package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// maxToken limits the size of a file with an API key or a token, in bytes.
const maxToken = 16 << 10

// TokenSource provides the token of each call.
type TokenSource interface {
	// Token returns a current token. It may be called concurrently.
	Token(ctx context.Context) (string, error)
}

type fixedToken string

// Token implements TokenSource.
func (t fixedToken) Token(context.Context) (string, error) { return string(t), nil }

// loadCredentials reads the files of the configuration.
func (c Config) loadCredentials() (*tls.Config, []grpc.DialOption, error) {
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
	if tokens == nil {
		return config, nil, nil
	}
	return config, []grpc.DialOption{grpc.WithPerRPCCredentials(bearer{tokens})}, nil
}

// findTokens returns nil if the configuration has no key or token.
func (c Config) findTokens() (TokenSource, error) {
	switch {
	case c.Tokens != nil || c.Token+c.TokenFile == "":
		return c.Tokens, nil
	case c.Token != "":
		return fixedToken(c.Token), nil
	}
	b, err := os.ReadFile(c.TokenFile)
	if err != nil {
		return nil, fmt.Errorf("reading the API key: %w", err)
	}
	token := strings.TrimSpace(string(textfile.Decode(b)))
	if token == "" || len(b) > maxToken || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, fmt.Errorf("%s must contain exactly one API key", c.TokenFile)
	}
	return fixedToken(token), nil
}

// bearer sends an API key or a token with every call.
type bearer struct{ tokens TokenSource }

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (b bearer) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	token, err := b.tokens.Token(ctx)
	if err != nil {
		return nil, status.Error(codes.Unauthenticated, err.Error())
	}
	return map[string]string{"authorization": "Bearer " + token}, nil
}

// RequireTransportSecurity returns false, because gRPC does not know that Dial has set up TLS below it.
func (bearer) RequireTransportSecurity() bool { return false }
