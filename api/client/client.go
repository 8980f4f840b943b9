// Package client connects a Go program to the admin API of a broker: through its admin socket, through its
// TLS listener, or with a context that "mqadmin context add" has saved.
//
// Pass the connection to the service clients of package github.com/mqadmin/mqadmin/api/mqadmin/v1.
package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
)

const (
	// dialTimeout limits the time to connect to one address.
	dialTimeout = 2 * time.Second
	// lastDialTimeout applies instead if the host has answered and no other address is left, because a busy broker is better than none.
	lastDialTimeout = 10 * time.Second
)

// A node that sends nothing for pingInterval gets a ping, and has pingTimeout to answer it. All versions of the broker close a
// connection whose pings arrive less than 10 s apart.
const (
	pingInterval = 12 * time.Second
	pingTimeout  = 8 * time.Second
)

// maxRedialPause limits the pause between two rounds through the addresses. That of gRPC would grow to two minutes.
const maxRedialPause = 2 * time.Second

// maxResponse is the largest response accepted from a broker, in bytes. It has room for a row with the largest MQTT payload.
const maxResponse = 512 << 20

// Config describes how to reach a broker. Set either Socket, or Address with a client certificate or an API key.
type Config struct {
	// Socket is the path of the broker's admin socket. On Windows that is a file with the name of the broker's named pipe.
	Socket string `yaml:"socket,omitempty"`
	// Address is the host:port of an admin listener, or a comma-separated list of them. They are tried in order.
	Address string `yaml:"address,omitempty"`
	// CACert is a PEM file with the CA that signed the broker's certificate. The default is the system's CAs.
	CACert string `yaml:"cacert,omitempty"`
	// Cert and Key are the PEM files of a client certificate.
	Cert string `yaml:"cert,omitempty"`
	Key  string `yaml:"key,omitempty"`
	// TokenFile is a file that contains an API key, or a token of the identity provider. It is read again for each call.
	TokenFile string `yaml:"token-file,omitempty"`
	// Token is such a key or token. It overrides TokenFile and is never saved in a context.
	Token string `yaml:"-"`
	// Tokens overrides Token and TokenFile. It is for the tokens of an identity provider, which have to be renewed.
	Tokens TokenSource `yaml:"-"`
	// ServerName is the name to expect in the broker's certificate, and the site to ask a proxy for. The default is the host of each address.
	ServerName string `yaml:"server-name,omitempty"`
}

// Addresses returns the items of c.Address, or an error if one of them is not host:port.
func (c Config) Addresses() ([]string, error) {
	var list []string
	for address := range strings.SplitSeq(c.Address, ",") {
		address = strings.TrimSpace(address)
		if _, _, err := net.SplitHostPort(address); err != nil {
			return nil, fmt.Errorf("address %q is not host:port", address)
		}
		list = append(list, address)
	}
	return list, nil
}

// UnreachableError is the error of Dial when no broker accepted the connection. It wraps the error of each address.
type UnreachableError struct{ errs []error }

// Error lists the addresses with their errors.
func (e *UnreachableError) Error() string {
	texts := make([]string, len(e.errs))
	for i, err := range e.errs {
		texts[i] = err.Error()
	}
	return "cannot reach a broker at " + strings.Join(texts, "; or at ")
}

// Unwrap returns the error of each address.
func (e *UnreachableError) Unwrap() []error { return e.errs }

// Dial connects to a broker. Unlike grpc.NewClient it connects at once, and returns an *UnreachableError with the
// cause if that fails. The caller must close the connection.
//
// If the connection breaks, or the node behind an address is silent for 20 s, the calls in progress fail with the status
// Unavailable and are not repeated. Later calls connect again, to the first address that works. Use OnNode for calls that are
// meant for one particular node.
func Dial(ctx context.Context, c Config) (*grpc.ClientConn, error) {
	switch {
	case (c.Socket == "") == (c.Address == ""):
		return nil, errors.New("exactly one of a socket and an address is required")
	case c.Socket != "":
		return connect(ctx, []string{c.Socket}, dialSocket)
	}
	addresses, err := c.Addresses()
	if err != nil {
		return nil, err
	}
	config, tokens, err := c.loadCredentials()
	if err != nil {
		return nil, err
	}
	options := []grpc.DialOption{detectSilence()}
	if tokens != nil {
		options = append(options, grpc.WithPerRPCCredentials(bearer{tokens}))
	}
	if c.ServerName != "" { // a proxy chooses the site by it
		options = append(options, grpc.WithAuthority(c.ServerName))
	}
	conn, err := connect(ctx, addresses, func(ctx context.Context, address string) (net.Conn, error) {
		return dialTLS(ctx, address, config)
	}, options...)
	if _, isFixed := tokens.(fixedToken); err == nil && tokens != nil && !isFixed {
		go announceTokens(conn, tokens) //nolint:contextcheck // it lasts as long as the connection
	}
	return conn, err
}

// dialTLS gives up on a silent host after dialTimeout, and leaves the time for the handshake to ctx.
func dialTLS(ctx context.Context, address string, config *tls.Config) (net.Conn, error) {
	raw, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName, _, _ = net.SplitHostPort(address) // the dialer has accepted it
	}
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

// detectSilence also pings between calls, so that the next call does not begin on a dead connection.
func detectSilence() grpc.DialOption {
	return grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: pingTimeout, PermitWithoutStream: true})
}

type dialFunc func(ctx context.Context, address string) (net.Conn, error)

// connect makes the first connection itself, because gRPC would report a failure late and without its cause.
func connect(ctx context.Context, addresses []string, dial dialFunc, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	conn, err := dialFirst(ctx, addresses, dial)
	if err != nil {
		return nil, err
	}
	pauses := backoff.DefaultConfig
	pauses.MaxDelay = maxRedialPause
	first := make(chan net.Conn, 1)
	first <- conn
	client, err := grpc.NewClient("passthrough:///"+addresses[0], append(options,
		grpc.WithTransportCredentials(insecure.NewCredentials()), // dial has already set up TLS
		grpc.WithDisableServiceConfig(),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: pauses, MinConnectTimeout: time.Duration(len(addresses))*dialTimeout + pingInterval + pingTimeout}),
		grpc.WithUnaryInterceptor(guardUnary), grpc.WithStreamInterceptor(guardStream),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponse)),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			select {
			case c := <-first:
				return c, nil
			default:
				return dialFirst(ctx, addresses, dial)
			}
		}))...)
	if err != nil {
		conn.Close()
		return nil, err
	}
	client.Connect() // from now on gRPC owns conn, so that Close closes it
	return client, nil
}

// dialFirst returns a connection to the first address that accepts one.
func dialFirst(ctx context.Context, addresses []string, dial dialFunc) (net.Conn, error) {
	failure := &UnreachableError{}
	for i, address := range addresses {
		limit := dialTimeout
		if i == len(addresses)-1 {
			limit = lastDialTimeout
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		conn, err := dial(ctx, address)
		cancel()
		if err == nil {
			return conn, nil
		}
		if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
			err = op.Err // the rest repeats the address
		}
		failure.errs = append(failure.errs, fmt.Errorf("%s: %w", address, err))
	}
	return nil, failure
}

// OnNode returns a context whose calls the connected broker forwards to the named node.
func OnNode(ctx context.Context, node string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "mqadmin-node", node)
}
