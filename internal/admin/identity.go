package admin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

// Identity identifies a caller.
type Identity struct {
	// Name for the audit log: uid 0 (root), certificate ops@example, node
	// VerneMQ@10.0.0.1.
	Name string
	Role pb.Role
	// Key is the API key that the caller has sent, if any. Its calls end when the key does.
	Key *apikey.Key
	// Account is set if the caller has sent a token of the identity provider. Its calls end when that is no longer renewed.
	Account *sso.Account
	// IsOnSocket is set for callers on the admin socket. Their calls are limited separately from those of remote callers.
	IsOnSocket bool
}

// isNode: the caller is another member, which has identified the original caller.
func (i Identity) isNode() bool { return strings.HasPrefix(i.Name, "node ") }

// IsWorker reports whether the caller has an API key with the role worker. Its Role is then unspecified, so it may call only the
// methods that mayWorkerCall names.
func (i Identity) IsWorker() bool { return i.Key != nil && i.Key.Role == apikey.Worker }

func (i Identity) nameRole() string {
	if i.IsWorker() {
		return apikey.Worker
	}
	return roleName(i.Role)
}

// AuthType names the kind of identity for gRPC.
func (Identity) AuthType() string { return "mqadmin" }

// handshake is the server side of a transport security that identifies the caller.
type handshake struct {
	proto string
	// tokens: a caller without a certificate may send an API key with each call.
	tokens bool
	server func(net.Conn) (net.Conn, Identity, error)
}

// authInfo is an Identity with the security level that gRPC wants to know.
type authInfo struct {
	Identity
	credentials.CommonAuthInfo
	tokens bool
}

func (h handshake) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, id, err := h.server(c)
	if err != nil {
		return nil, nil, err
	}
	level := credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}
	return conn, authInfo{Identity: id, CommonAuthInfo: level, tokens: h.tokens}, nil
}

func (h handshake) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("these transport credentials can be used only by a server, not by a client")
}

func (h handshake) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: h.proto}
}
func (h handshake) Clone() credentials.TransportCredentials { return h }
func (h handshake) OverrideServerName(string) error         { return nil }

// TLSTransport identifies callers by client certificates from an authority of cfg (see ServerTLS).
// The organizational unit is the role: viewer, operator or admin. Without such a unit the caller
// has no role, so a certificate for MQTT clients opens nothing here. An API key of the scope mgmt
// in a call's metadata ("authorization: Bearer …") precedes the certificate, which may be missing.
func TLSTransport(cfg *tls.Config) credentials.TransportCredentials {
	return handshake{proto: "tls", tokens: true, server: func(c net.Conn) (net.Conn, Identity, error) {
		conn := tls.Server(c, cfg)
		if err := conn.HandshakeContext(context.Background()); err != nil { // gRPC put a deadline on c
			return nil, Identity{}, err
		}
		state := conn.ConnectionState()
		if len(state.VerifiedChains) == 0 {
			return conn, Identity{}, nil
		}
		return conn, CertificateIdentity(state.PeerCertificates[0]), nil
	}}
}

// CertificateIdentity returns the identity in a client certificate, whose organizational unit is
// the role.
func CertificateIdentity(cert *x509.Certificate) Identity {
	id := Identity{Name: "certificate " + cert.Subject.CommonName}
	for _, unit := range cert.Subject.OrganizationalUnit {
		switch unit {
		case "admin":
			id.Role = max(id.Role, pb.Role_ROLE_ADMIN)
		case "operator":
			id.Role = max(id.Role, pb.Role_ROLE_OPERATOR)
		case "viewer":
			id.Role = max(id.Role, pb.Role_ROLE_VIEWER)
		}
	}
	return id
}

// ServerTLS returns the configuration of a listener for admins: TLS 1.3, with client certificates
// from an authority of current. current is called for each connection, because the files may be
// read again. A caller without a certificate needs an API key.
func ServerTLS(current func() *tls.Config) *tls.Config {
	protocols := []string{"h2"}
	return &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: protocols, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		c := current().Clone()
		c.MinVersion, c.NextProtos = tls.VersionTLS13, protocols
		if c.ClientCAs != nil {
			c.ClientAuth = tls.VerifyClientCertIfGiven
		}
		return c, nil
	}}
}

// newNobodyError is for a caller without credentials. It names the identity provider, so that "mqadmin login" needs no settings.
func (s *Server) newNobodyError() *apierror.Error {
	var signIn []string
	if s.cfg.SignOn != nil {
		signIn = s.cfg.SignOn.DescribeSignIn()
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_NOT_AUTHENTICATED, "the caller could not be identified", signIn...)
}

// identity returns the identity of the caller.
func (s *Server) identity(ctx context.Context) (Identity, error) {
	if p, ok := peer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(authInfo); ok {
			if token := bearer(ctx); info.tokens && token != "" {
				return s.tokenIdentity(ctx, p.Addr, token)
			}
			if info.Name == "" {
				return Identity{}, s.newNobodyError()
			}
			return info.Identity, nil
		}
	}
	if s.cfg.Identify != nil {
		if id, ok := s.cfg.Identify(ctx); ok {
			return id, nil
		}
	}
	return Identity{}, s.newNobodyError()
}

// bearer returns the API key or the token that came with a call.
func bearer(ctx context.Context) string {
	scheme, token, _ := strings.Cut(incoming(ctx, "authorization"), " ")
	if !strings.EqualFold(scheme, "bearer") {
		return ""
	}
	return token
}

func (s *Server) tokenIdentity(ctx context.Context, remote net.Addr, token string) (Identity, error) {
	if s.cfg.SignOn != nil && sso.IsToken(token) {
		account, err := s.cfg.SignOn.Verify(ctx, token)
		switch {
		case errors.Is(err, sso.ErrUnavailable):
			return Identity{}, apierror.New(pb.ErrorReason_ERROR_REASON_PROVIDER_UNAVAILABLE, err.Error())
		case errors.Is(err, sso.ErrExpired) && incoming(ctx, callheader.Renewable) != "": // its next token may be valid
			return Identity{}, apierror.New(pb.ErrorReason_ERROR_REASON_NOT_AUTHENTICATED, err.Error(), callheader.Renewable, "true")
		case err != nil:
			return Identity{}, &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_NOT_AUTHENTICATED, Err: err}
		}
		return AccountIdentity(account), nil
	}
	key, err := s.cfg.Keys.Check(remote.String(), token, apikey.Management)
	switch {
	case errors.Is(err, apikey.ErrLimited):
		return Identity{}, &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_LOGIN_LIMITED, Err: err}
	case err != nil:
		return Identity{}, &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_NOT_AUTHENTICATED, Err: err}
	}
	return KeyIdentity(key), nil
}

// KeyIdentity returns the identity of an API key. Keys of the scope api2 have no role of their own. They
// search and disconnect clients, as operators do.
func KeyIdentity(key apikey.Key) Identity {
	id := Identity{Name: "key " + key.Label(), Role: pb.Role(pb.Role_value["ROLE_"+strings.ToUpper(key.Role)]), Key: &key}
	if key.Scope == apikey.API2 {
		id.Role = pb.Role_ROLE_OPERATOR
	}
	return id
}

// AccountIdentity returns the identity of an account at the identity provider.
func AccountIdentity(a sso.Account) Identity {
	return Identity{Name: "account " + a.Name, Role: a.Role, Account: &a}
}

// explainRole continues a sentence about a caller without a role.
func (i Identity) explainRole() string {
	if i.Account == nil || i.Account.Refusal == "" {
		return ""
	}
	return "; " + i.Account.Refusal
}

// keyCheckInterval is how often the credentials of a silent stream are checked. A stream that sends checks them
// before each message.
const keyCheckInterval = 200 * time.Millisecond

// verifyCaller returns an error if the credentials of a call have ended since they were checked.
func (s *Server) verifyCaller(c *call) error {
	var err error
	switch {
	case c.id.Account != nil:
		err = s.cfg.SignOn.CheckAccount(*c.id.Account)
	case c.id.Key != nil:
		err = s.verifyKey(c)
	}
	if err != nil {
		return &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_NOT_AUTHENTICATED, Err: fmt.Errorf("the call was stopped: %w", err)}
	}
	return nil
}

// verifyKey returns an error if the caller's API key was deleted or has expired, or has lost the group or a topic that the call may use.
// Its other groups may change.
func (s *Server) verifyKey(c *call) error {
	used := *c.id.Key
	used.Groups = nil
	if c.method != pb.WorkService_ProduceJobs_FullMethodName {
		used.Topics = nil
	}
	if group := c.group.Load(); group != nil {
		used.Groups = []string{*group}
	}
	return s.cfg.Keys.Verify(used)
}

// endsWithCredentials reports whether a stream ends when its caller's key or token does. Joining and leaving replace the
// keys of the node, and must not be interrupted by that.
func (c *call) endsWithCredentials() bool {
	canEnd := c.id.Key != nil || c.id.Account != nil
	return canEnd && c.method != pb.ClusterService_JoinCluster_FullMethodName && c.method != pb.ClusterService_LeaveCluster_FullMethodName
}

// runWhileCallerIsValid runs a stream, and cancels it when the caller's credentials end.
func (s *Server) runWhileCallerIsValid(ctx context.Context, c *call, run func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	revoked := make(chan error, 1)
	go func() {
		defer close(revoked)
		var err error
		if cadence.Await(ctx, keyCheckInterval, func() bool { err = s.verifyCaller(c); return err != nil }) {
			revoked <- err
			cancel()
			c.slot.release() // run stays blocked in a send for as long as its caller does not read
		}
	}()
	defer cancel() // for a panic
	err := run(ctx)
	cancel()
	if cause := <-revoked; cause != nil {
		return cause
	}
	return err
}

// Console is the web console of this node.
type Console interface {
	// CreateLink returns a link that logs one browser in as id, and its expiry. A dry run returns only the error.
	CreateLink(id Identity, dryRun bool) (url string, expires time.Time, err error)
}

type consoleService struct {
	pb.UnsafeConsoleServiceServer // a new method must not compile until written
	s                             *Server
}

func (c consoleService) CreateConsoleLink(ctx context.Context, req *pb.CreateConsoleLinkRequest) (*pb.CreateConsoleLinkResponse, error) {
	id, err := c.s.identity(ctx)
	if err != nil {
		return nil, err
	}
	if id.isNode() { // the login would get that node's role, and outlive the caller's key
		return nil, invalidArgument("node", "a link for "+c.s.cfg.Name+" needs a direct connection to that node; "+
			"the console of any node shows the whole cluster")
	}
	url, expires, err := c.s.cfg.Console.CreateLink(Identity{Name: id.Name, Role: id.Role, Key: id.Key, Account: id.Account}, req.GetDryRun())
	if err != nil {
		return nil, err
	}
	return &pb.CreateConsoleLinkResponse{Url: url, ExpiresAt: timestamp(expires), Effect: newEffect(req, counts{"links_added": 1})}, nil
}
