package broker

import (
	"cmp"
	"errors"
	"net"
	"net/netip"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/web"
	"github.com/mqadmin/mqadmin/internal/config"
)

// adminServers serves the admin API to operators.
type adminServers struct {
	cfg     *config.Config
	sys     *System
	secrets *secretSet

	// Both servers are nil until serve.
	direct *admin.Server // for the admin socket and admin.listener
	http   *admin.Server // for callers of HTTP listeners and within the process, with its own limit on calls
}

// serve serves mqadmin on the admin socket and, where configured, on TCP
// with TLS.
func (s *adminServers) serve(group *errgroup.Group, newConfig func() admin.Config) error {
	srv, err := admin.New(newConfig())
	if err != nil {
		return err
	}
	s.direct = srv
	if s.http, err = admin.New(newConfig()); err != nil {
		return err
	}
	socket := s.cfg.String("admin.socket")
	ln, err := s.sys.ListenAdmin(socket, s.cfg.String("admin.socket.group"))
	if err != nil {
		return err
	}
	creds, err := admin.SocketTransport(s.cfg.String("admin.socket.group"))
	if err != nil {
		return err
	}
	serveOn := func(ln net.Listener, creds credentials.TransportCredentials) {
		group.Go(func() error {
			if err := srv.Serve(ln, creds); !errors.Is(err, admin.ErrClosed) { // a broker that is stopped at once
				return err
			}
			return nil
		})
	}
	serveOn(ln, creds)
	address := s.cfg.Address("admin.listener")
	if address.Address == "" {
		return nil
	}
	tlsConfig, err := s.secrets.adminTLS()
	if err != nil {
		return err
	}
	tcp, err := s.sys.Listen(address.Network, address.Address)
	if err != nil {
		return bindError("admin.listener", address.Address, err)
	}
	serveOn(tcp, admin.TLSTransport(tlsConfig))
	return nil
}

// connectCaller returns the admin API for the sender of an HTTP request. Without api_keys the
// sender is an administrator.
func (s *adminServers) connectCaller(c web.Caller, remote string) grpc.ClientConnInterface {
	return s.connectIdentity(cmp.Or(identifyCaller(c), admin.Identity{Name: "HTTP without an API key", Role: adminRole}), remote)
}

// auditRefusedRequest implements web.Config.OnRefused.
func (s *adminServers) auditRefusedRequest(c web.Caller, remote, route string, reason error) {
	s.http.AuditRefusal(admin.Refusal{Caller: identifyCaller(c), Remote: remote, Route: route, Reason: reason})
}

// connectIdentity returns the admin API for an identified caller with the address remote,
// host:port.
func (s *adminServers) connectIdentity(id admin.Identity, remote string) grpc.ClientConnInterface {
	var from net.Addr = &net.UnixAddr{Net: "unix"}
	if address, err := netip.ParseAddrPort(remote); err == nil {
		from = net.TCPAddrFromAddrPort(address)
	}
	return s.http.Connect(id, from)
}
