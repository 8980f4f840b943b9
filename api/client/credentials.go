package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// maxToken limits the size of an API key file, in bytes.
const maxToken = 4096

// loadCredentials reads the files of the configuration.
func (c Config) loadCredentials() (*tls.Config, []grpc.DialOption, error) {
	token, err := c.readToken()
	switch {
	case err != nil:
		return nil, nil, err
	case (c.Cert == "") != (c.Key == ""):
		return nil, nil, errors.New("a client certificate and its key must be used together")
	case c.Cert == "" && token == "":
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
	if token == "" {
		return config, nil, nil
	}
	return config, []grpc.DialOption{grpc.WithPerRPCCredentials(bearer(token))}, nil
}

func (c Config) readToken() (string, error) {
	if c.Token != "" || c.TokenFile == "" {
		return c.Token, nil
	}
	b, err := os.ReadFile(c.TokenFile)
	if err != nil {
		return "", fmt.Errorf("reading the API key: %w", err)
	}
	token := strings.TrimSpace(string(textfile.Decode(b)))
	if token == "" || len(b) > maxToken || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("%s must contain exactly one API key", c.TokenFile)
	}
	return token, nil
}

// bearer sends an API key with every call.
type bearer string

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(b)}, nil
}

// RequireTransportSecurity returns false, because gRPC does not know that Dial has set up TLS below it.
func (bearer) RequireTransportSecurity() bool { return false }
