package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// openClusterPort binds the cluster port and makes the peer side of it. Off
// loopback it takes a cookie or certificates.
func (b *Broker) openClusterPort() error {
	var certs *peer.TLS
	if err := checkClusterPorts(b.cfg); err != nil {
		return err
	}
	for _, l := range b.cfg.Listeners() {
		if !l.Cluster() {
			continue
		}
		if l.TLS != nil {
			var err error
			if certs, err = b.secrets.peerTLS(l); err != nil {
				return err
			}
		}
		ln, err := b.sys.Listen("tcp", l.Address)
		if err != nil {
			return bindError("listener."+l.Type+"."+l.Name, l.Address, err)
		}
		b.onClose(func() { ln.Close() })
		b.clusterPorts = append(b.clusterPorts, &sizedListener{ln, l.BufferSizes})
		if b.address == "" {
			if b.address, err = announcedAddress(ln.Addr().String(), b.cfg, b.name, b.sys.Addresses); err != nil {
				return err
			}
		}
	}

	port, err := peer.New(peer.Config{
		Identity: peer.Identity{Node: b.id.node, Name: b.name, Incarnation: b.id.incarnation, Version: version.String(), Address: b.address},
		Secret:   b.sys.Secret(b.cfg.String(config.CookieKey)), TLS: certs, Offset: b.sys.Offset,
		Sources: sourceFile{cfg: b.cfg, log: b.log, sys: b.sys},
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return b.sys.Dial(ctx, "tcp", address)
		},
		OnLink: func(node message.NodeID, up bool) {
			if b.cluster.OnLink(node, up); b.sys.OnLink != nil {
				b.sys.OnLink(node, up)
			}
		},
		IsDeclaredDown: func(node message.NodeID) bool { return b.meta.IsDeclaredDown(node) },
		OnEnded:        func(node message.NodeID) { b.meta.OnMemberEnded(node) },
		OnUnheard:      func(node message.NodeID) { b.cluster.OnUnheard(node) },
		ReadMessage: func(id message.ID) *message.Message {
			m, _ := b.store.ReadMessage(id) // after an error, the other node sends the payload again
			return m
		},
		Bodies: &b.bodies,
		MayLackMembers: func() bool {
			return !b.meta.Status().IsConfirmed()
		},
		OnMistaken:       func(dialer peer.Identity) { b.members.NewDisk.OnMistaken(dialer) },
		OnDuplicate:      b.runState.fail,
		MaxProtocol:      b.sys.MaxProtocol,
		HandshakeTimeout: b.cfg.Duration("outgoing_cluster_handshake_ack_timeout"),
		AckTimeout:       b.cfg.Duration("link_ack_timeout"),
		MaxFrame:         int(b.cfg.Bytes("incoming_clustering_buffer_size")), BufferSize: b.memory.sizeLinkBuffer(),
		Clock: b.clock, Logger: b.log.With("part", "peer"), Metrics: b.metrics,
	})
	if err != nil {
		return err
	}
	b.port = port
	b.bodies.SetLimit(b.memory.sizeBodyCache())
	b.onClose(func() { b.bodies.SetLimit(0) })
	b.onClose(func() { _ = port.Close() })
	return nil
}

// sizedListener sets the buffers of the sockets that it accepts (buffer_sizes).
type sizedListener struct {
	net.Listener
	sizes config.BufferSizes
}

// Accept returns the next connection. A system that refuses a size keeps its
// own: the connection works either way.
func (l *sizedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if tcp, ok := c.(*net.TCPConn); ok && l.sizes.Receive > 0 {
		_ = tcp.SetReadBuffer(l.sizes.Receive)
		_ = tcp.SetWriteBuffer(l.sizes.Send)
	}
	return c, err
}

// bindError names the address, the cause and the key to change.
func bindError(key, address string, err error) error {
	remedy := "stop the program that uses this address, or set " + key + " to another address"
	if errors.Is(err, platform.ErrAddressNotOnHost) {
		remedy = "this host does not have that address, so set " + key + " to one of its own"
	}
	return fmt.Errorf("%s cannot listen on %s: %w; %s", key, address, err, remedy)
}

// prefaceTimeout is how long a node that has proved itself may take to begin
// with HTTP/2.
const prefaceTimeout = 5 * time.Second

// serveInternal serves the calls of other nodes on the cluster port.
func (b *Broker) serveInternal(ctx context.Context, group *errgroup.Group) error {
	srv, err := admin.New(b.adminConfig(func(ctx context.Context) (admin.Identity, bool) {
		who, ok := peer.CallerFrom(ctx)
		if ok {
			_, ok = b.meta.Member(who.Node)
		}
		if !ok {
			return admin.Identity{}, false
		}
		return admin.Identity{Name: "node " + who.Name, Role: adminRole}, true
	}))
	if err != nil {
		return err
	}
	guard := panicGuard{b.log}
	g := grpc.NewServer(append(append(srv.ServerOptions(), peer.ServerOptions()...), grpc.MaxRecvMsgSize(64<<20),
		grpc.ConnectionTimeout(prefaceTimeout), // Stop waits for connections that have not begun
		grpc.ChainUnaryInterceptor(guard.recoverUnary), grpc.ChainStreamInterceptor(guard.recoverStream))...)
	b.meta.RegisterGRPC(g)
	b.cluster.RegisterGRPC(g)
	b.reach.RegisterGRPC(g)
	b.backups.RegisterGRPC(g)
	b.quotas.RegisterGRPC(g)
	b.newRotator().RegisterGRPC(g)
	b.holder.RegisterGRPC(g)
	b.console.registerGRPC(g)
	srv.Register(g)
	group.Go(func() error {
		err := g.Serve(b.port.GRPC())
		if err != nil && !errors.Is(err, grpc.ErrServerStopped) && !errors.Is(err, net.ErrClosed) && !errors.Is(err, peer.ErrClosed) {
			return fmt.Errorf("could not serve requests from other nodes: %w", err)
		}
		return nil
	})
	group.Go(func() error {
		<-ctx.Done()
		g.Stop()
		return nil
	})
	return nil
}

// announcedAddress returns the address under which other nodes dial a cluster port that listens on
// an address. A port on all addresses is announced with the host of nodename, which operators pass
// to `cluster join`, or else with an address of this machine, as a wildcard address would lead
// another machine to itself.
func announcedAddress(listens string, cfg *config.Config, nodeName string, addresses func() ([]net.Addr, error)) (string, error) {
	if set := cfg.String("cluster.announced_address"); set != "" {
		if err := checkAnnounced(set); err != nil {
			return "", err
		}
		return set, nil
	}
	host, port, err := net.SplitHostPort(listens)
	if err != nil || !isWildcard(host) {
		return listens, nil //nolint:nilerr // an address without a port is announced unchanged
	}
	_, named, _ := strings.Cut(nodeName, "@")
	named = strings.Trim(named, "[]")
	if named == "" || isWildcard(named) || isLoopback(named) {
		if own := ownAddress(addresses); own != "" {
			named = own
		}
	}
	if named == "" || isWildcard(named) {
		named = "127.0.0.1"
	}
	return net.JoinHostPort(named, port), nil
}

// checkAnnounced returns an error for a cluster.announced_address that cannot be dialled.
func checkAnnounced(set string) error {
	host, port, err := net.SplitHostPort(set)
	if n, e := strconv.ParseUint(port, 10, 16); err != nil || e != nil || n == 0 || host == "" || isWildcard(host) {
		return fmt.Errorf("cluster.announced_address = %s: expected the host:port that other nodes connect to, such as 192.168.100.123:44053", set)
	}
	return nil
}

func isWildcard(host string) bool {
	ip := net.ParseIP(host)
	return ip != nil && ip.IsUnspecified()
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// ownAddress returns the first address of this machine that other machines can dial, IPv4 before
// IPv6.
func ownAddress(addresses func() ([]net.Addr, error)) string {
	if addresses == nil {
		return ""
	}
	list, err := addresses()
	if err != nil {
		return ""
	}
	six := ""
	for _, a := range list {
		n, ok := a.(*net.IPNet)
		if !ok || !n.IP.IsGlobalUnicast() {
			continue
		}
		if n.IP.To4() != nil {
			return n.IP.String()
		}
		if six == "" {
			six = n.IP.String()
		}
	}
	return six
}

// sourceFile implements peer.Sources. Each line has the id of a member and an IP address. The file is only a hint, because a
// handshake confirms an address before it is used.
type sourceFile struct {
	cfg *config.Config
	log *logging.Logger
	sys *System
}

func (f sourceFile) path() string {
	return filepath.Join(f.cfg.String("data_dir"), metaDir, "member-addresses")
}

// Load returns the saved addresses. It skips invalid lines, and treats an unreadable file as empty.
func (f sourceFile) Load() map[message.NodeID]netip.Addr {
	text, _ := atomicfile.Read(f.sys.Disk.FS(), f.path())
	sources := map[message.NodeID]netip.Addr{}
	for line := range strings.Lines(string(text)) {
		node, address, _ := strings.Cut(strings.TrimSpace(line), " ")
		id, idErr := message.ParseNodeID(node)
		if source, err := netip.ParseAddr(address); err == nil && idErr == nil {
			sources[id] = source
		}
	}
	return sources
}

// Save logs an error.
func (f sourceFile) Save(sources map[message.NodeID]netip.Addr) {
	var text []byte
	for _, id := range slices.Sorted(maps.Keys(sources)) {
		text = fmt.Appendln(text, id, sources[id])
	}
	if err := atomicfile.Replace(f.sys.Disk.FS(), f.path(), text); err != nil {
		f.log.Warn("could not save the IP addresses of the other members; after a restart, this node depends on DNS to find them", "error", err)
	}
}

// panicGuard lets a panic in a call of another node end only that call, and writes it to the crash log. A peer's request must never
// end the process.
type panicGuard struct{ log *logging.Logger }

func (g panicGuard) recoverUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (resp any, err error) {
	defer g.recoverPanic(info.FullMethod, &err)
	return next(ctx, req)
}

func (g panicGuard) recoverStream(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) (err error) {
	defer g.recoverPanic(info.FullMethod, &err)
	return next(srv, s)
}

// recoverPanic must be deferred. It turns a panic into an error.
func (g panicGuard) recoverPanic(method string, err *error) {
	if v := recover(); v != nil {
		g.log.Crash("call "+method, v, debug.Stack())
		*err = status.Error(codes.Internal, "internal error; see the crash log of the node that handled the request")
	}
}
