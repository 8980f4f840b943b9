// Package listener opens, suspends and stops the listeners of the broker: tcp, ssl, ws, wss and unix sockets for
// MQTT clients, and http and https for the HTTP APIs. It handles the PROXY protocol, client certificates and
// connection limits. It passes each MQTT connection to a function as a net.Conn, and each HTTP request to an
// http.Handler; it does not parse MQTT itself. WebSockets use net/http and coder/websocket.
package listener

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"syscall"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/platform"
)

// Type is the transport of a listener, as in listener.<type>.<name>.
type Type string

// The types: four for MQTT clients, two for metrics, health and status.
const (
	TCP   Type = "tcp"
	SSL   Type = "ssl"
	WS    Type = "ws"
	WSS   Type = "wss"
	HTTP  Type = "http"
	HTTPS Type = "https"
)

// Shown returns the type as listener show and status.json print it.
func (t Type) Shown() string {
	switch t {
	case TCP:
		return "mqtt"
	case SSL:
		return "mqtts"
	case WS:
		return "mqttws"
	case WSS:
		return "mqttwss"
	case HTTP, HTTPS:
	}
	return string(t)
}

// secure reports whether the type speaks TLS.
func (t Type) secure() bool { return t == SSL || t == WSS || t == HTTPS }

// web reports whether the type speaks WebSocket.
func (t Type) web() bool { return t == WS || t == WSS }

// served reports whether net/http has the accept loop.
func (t Type) served() bool { return t.web() || !t.MQTT() }

// MQTT reports whether MQTT clients connect to the type.
func (t Type) MQTT() bool { return t != HTTP && t != HTTPS }

// Key names a listener: listener.<type>.<name>.
type Key struct {
	Type Type
	Name string
}

// String returns the key as in the configuration.
func (k Key) String() string { return "listener." + string(k.Type) + "." + k.Name }

// Config is one listener with its options resolved.
type Config struct {
	Key
	// Network is tcp or unix. Address has the port, or is the path of the unix socket.
	Network, Address string
	Mountpoint       string
	// IsExternal says that another part of the process has the socket and its TLS, and calls Manager.Adopt.
	IsExternal bool
	// MaxConnections limits the connections; 0 for no limit. Of further ones, MaxRefusals at a time
	// get an answer. All others are closed without one, as are most of those that need a TLS
	// handshake first.
	MaxConnections, MaxRefusals int
	// SendBuffer and ReceiveBuffer are the sizes of the socket's buffers in
	// bytes; 0 leaves them to the system.
	SendBuffer, ReceiveBuffer int
	// HandshakeTimeout bounds PROXY header, TLS handshake and WebSocket upgrade
	// together; 0 for 5 s.
	HandshakeTimeout time.Duration
	// ProxyProtocol requires a PROXY v1 or v2 header on every connection. It is only for listeners
	// that only the proxy can reach.
	ProxyProtocol bool
	// ProxyCN takes the client certificate's CN that a PROXY v2 header carries
	// as user name. With RequireProxyCN clients without one are refused, which
	// could otherwise choose any name.
	ProxyCN, RequireProxyCN bool
	// TLS is for ssl, wss and https only.
	TLS *TLS
	// Forwarded is for ws and wss: X-Forwarded-For of a trusted proxy.
	Forwarded *Forwarded
	// MaxRequestLine and MaxHeaderValue bound the HTTP request of ws, wss, http
	// and https in bytes; 0 for 8000 and 16384.
	MaxRequestLine, MaxHeaderValue int
	// WebSocketPaths are the URL paths of ws and wss; empty for /mqtt and /.
	WebSocketPaths []string
	// MaxFrame bounds a WebSocket message in bytes; 0 for no limit.
	MaxFrame int64
	// Modules of an http or https listener, for Options.Handler.
	Modules []string

	// The rest is for the session and for listener show.

	// AllowedProtocols are the CONNECT levels; empty for 3, 4, 5 and 131.
	AllowedProtocols       []byte
	AllowAnonymousOverride bool
	// AuthPlugins and AuthzPlugins are the listener's own chains; empty for all.
	AuthPlugins, AuthzPlugins []string
	MaxConnectionLifetime     time.Duration
	ForwardConnectionOpts     bool
}

// Forwarded are the proxy_xff_* options.
type Forwarded struct {
	// Trusted are the networks of the proxies; requests from elsewhere are
	// refused.
	Trusted []netip.Prefix
	// UseCN takes the user name from CNHeader, as set by the proxy.
	UseCN    bool
	CNHeader string
}

// Info describes a connection and its listener. All users of the connection share it, and it never
// changes.
type Info struct {
	// Config of the listener; read only.
	*Config
	// Peer is the client, or the zero value for unix sockets; Local where it
	// was accepted. Both after PROXY protocol and X-Forwarded-For.
	Peer, Local netip.AddrPort
	// Certificate is the client's, verified, nil without one.
	Certificate *x509.Certificate
	// CheckCertificate returns an error once Certificate is revoked. It is nil if there is no certificate or no
	// revocation list. The owner of the connection calls it after Reload.
	CheckCertificate func() error
	// Identity replaces the user name of the CONNECT when it is not empty: the
	// CN of the client certificate, if the listener is configured so.
	Identity string
}

// Status is a listener as listener show prints it.
type Status struct {
	Config Config
	// State is running, suspended or stopped.
	State State
	// Address and Port are the bound ones: for unix sockets the path and 0.
	Address string
	Port    int
	// Active connections now, All since the start, Refused because of
	// MaxConnections, Failed before they reached MQTT.
	Active, All, Refused, Failed int64
}

// State of a listener.
type State string

// The states. Suspended listeners accept nothing while their connections go
// on; stopped ones have none.
const (
	Running   State = "running"
	Suspended State = "suspended"
	Stopped   State = "stopped"
)

// Errors of the Manager.
var (
	// ErrUnknown: there is no listener of that name.
	ErrUnknown = errors.New("no such listener")
	// ErrExists: there is a listener of that name.
	ErrExists = errors.New("listener already exists")
	// ErrConfig: options contradict each other.
	ErrConfig = errors.New("invalid listener configuration")
	// ErrStopping: the connections of a stopped listener are finishing their exchanges.
	ErrStopping = errors.New("the listener is still closing its connections; try again in a few seconds")
	// ErrClosed: the manager is closed.
	ErrClosed = errors.New("listeners are closed")
)

// DefaultHandshakeTimeout is tls_handshake_timeout's default.
const DefaultHandshakeTimeout = 5 * time.Second

// Check returns the errors of Start that need no socket: contradictory options, and certificate
// files that cannot be used.
func (c *Config) Check(read func(string) ([]byte, error)) error {
	if err := c.check(); err != nil || c.TLS == nil {
		return err
	}
	_, err := newSecrets(c.Key.String(), *c.TLS, read)
	return err
}

// check reports options that contradict each other.
func (c *Config) check() error {
	fail := func(msg string) error { return fmt.Errorf("%s: %s: %w", c.Key, msg, ErrConfig) }
	switch {
	case !slices.Contains([]Type{TCP, SSL, WS, WSS, HTTP, HTTPS}, c.Type):
		return fail("the type must be tcp, ssl, ws, wss, http or https")
	case c.Type.secure() && c.TLS == nil && !c.IsExternal:
		return fail("certfile and keyfile are missing")
	case !c.Type.secure() && c.TLS != nil:
		return fail("TLS options need a listener of type ssl, wss or https")
	case c.ProxyCN && !c.ProxyProtocol:
		return fail("proxy_protocol_use_cn_as_username needs proxy_protocol = on")
	case c.Forwarded != nil && !c.Type.web():
		return fail("proxy_xff_support needs a listener of type ws or wss")
	case c.Forwarded != nil && len(c.Forwarded.Trusted) == 0:
		return fail("proxy_xff_support needs proxy_xff_trusted_intermediate")
	case c.Forwarded != nil && c.Forwarded.UseCN && c.Forwarded.CNHeader == "":
		return fail("proxy_xff_use_cn_as_username needs proxy_xff_cn_header")
	case c.MaxConnections < 0:
		return fail("max_connections must not be negative")
	case c.TLS != nil && c.TLS.UseIdentityAsUsername && !c.TLS.RequireCertificate:
		return fail("use_identity_as_username needs require_certificate = on")
	}
	return nil
}

// Check returns the error that Start would return for a new listener, without serving it. It binds a TCP address for a moment,
// to find out whether the address is free.
func (m *Manager) Check(c Config) error {
	if err := c.check(); err != nil {
		return err
	}
	if c.TLS != nil {
		if _, err := newSecrets(c.Key.String(), *c.TLS, m.o.ReadFile); err != nil {
			return err
		}
	}
	if c.Network == "unix" { // binding would replace a file
		return nil
	}
	ln, err := m.o.Listen(c.Network, c.Address)
	if err != nil {
		return &BindError{Key: c.Key, Network: c.Network, Address: c.Address, Err: err}
	}
	return ln.Close()
}

// HasSameOptions reports whether two configurations differ at most in the name of the listener.
func (c Config) HasSameOptions(other Config) bool {
	other.Name = c.Name
	c.HandshakeTimeout, other.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, DefaultHandshakeTimeout), cmp.Or(other.HandshakeTimeout, DefaultHandshakeTimeout)
	return reflect.DeepEqual(c, other)
}

// BindError has the reason why a listener could not be opened, and a remedy.
type BindError struct {
	Key              Key
	Network, Address string
	Err              error
}

// Error names the address, the cause and the key to change.
func (e *BindError) Error() string {
	cause := e.Err
	if op, ok := errors.AsType[*net.OpError](e.Err); ok {
		cause = op.Err // without the address, which is named already
	}
	if sys, ok := errors.AsType[*os.SyscallError](cause); ok {
		cause = sys.Err // without "bind:"
	}
	return fmt.Sprintf("cannot listen on %s: %v: %s", e.Address, cause, e.remedy())
}

// Unwrap returns the error of the system.
func (e *BindError) Unwrap() error { return e.Err }

// remedy returns the remedy for the operator.
func (e *BindError) remedy() string {
	switch {
	case errors.Is(e.Err, platform.ErrAddressInUse) && e.Network == "unix":
		return fmt.Sprintf("stop the program that uses the socket or remove the file, or change %s", e.Key)
	case errors.Is(e.Err, platform.ErrAddressInUse):
		return fmt.Sprintf("stop the program that uses the port or set %s to another address", e.Key)
	case errors.Is(e.Err, platform.ErrAddressNotOnHost):
		return fmt.Sprintf("this host does not have that address; set %s to one of the host's addresses", e.Key)
	case errors.Is(e.Err, syscall.EACCES) && e.Network == "unix":
		return fmt.Sprintf("make the directory writable for the broker or change %s", e.Key)
	case errors.Is(e.Err, syscall.EACCES):
		return fmt.Sprintf("ports below 1024 need privileges (CAP_NET_BIND_SERVICE); set %s to a higher port", e.Key)
	case errors.Is(e.Err, syscall.ENOENT):
		return fmt.Sprintf("create the directory for the socket or change %s", e.Key)
	}
	return fmt.Sprintf("check %s", e.Key)
}
