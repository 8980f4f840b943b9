// Package nodetest starts members of a cluster for tests. They have real metadata, queues and cluster ports on loopback, but
// no MQTT connections and no routing. Package simulation tests whole brokers.
package nodetest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// Cookie is the cookie of the nodes that StartTwo and StartThree start.
const Cookie = "a cookie that is long enough"

// Node is a running member. It is stopped when its test ends.
type Node struct {
	*cluster.Cluster

	ID            message.NodeID
	Name, Address string
	Meta          *meta.Store
	Port          *peer.Port
	Sessions      *Sessions
	Queues        *Queues
	// EnqueueTimeout is remote_enqueue_timeout, as a time.Duration.
	EnqueueTimeout atomic.Int64
	// Left is closed when the node has left its cluster, and IsStopped is set when it has asked its process to stop.
	Left      chan struct{}
	IsStopped atomic.Bool
	// Stop stops the node. It may be called several times.
	Stop func()
}

// Unreachable is an address that refuses the connections of all nodes, without any use of the network.
const Unreachable = "127.0.0.1:1"

// Start runs a node with a name and a cookie on a free loopback port.
func Start(t *testing.T, name, cookie string) *Node {
	t.Helper()
	return StartAt(t, name, cookie, func(listens string) string { return listens })
}

// StartTwo starts a cluster of the nodes a and b.
func StartTwo(t *testing.T) (a, b *Node) {
	t.Helper()
	a, b = Start(t, "a@127.0.0.1", Cookie), Start(t, "b@127.0.0.1", Cookie)
	if err := b.JoinTo(t, a); err != nil {
		t.Fatal(err)
	}
	return a, b
}

// StartThree starts a cluster of the nodes a, b and c.
func StartThree(t *testing.T) (a, b, c *Node) {
	t.Helper()
	a, b = StartTwo(t)
	c = Start(t, "c@127.0.0.1", Cookie)
	if err := c.JoinTo(t, a); err != nil {
		t.Fatal(err)
	}
	return a, b, c
}

// StartAt runs a node whose announced address differs from its listener's.
func StartAt(t *testing.T, name, cookie string, announced func(listens string) string) *Node {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := announced(ln.Addr().String())
	id := message.NodeID(uint64(ln.Addr().(*net.TCPAddr).Port)<<20 | 1)
	n := &Node{
		ID: id, Name: name, Address: address, Left: make(chan struct{}), Queues: newStoredQueues(t),
		Sessions: &Sessions{closed: map[message.SessionID]packet.Reason{}},
	}
	n.Sessions.queues = n.Queues
	n.EnqueueTimeout.Store(int64(5 * time.Second))
	log, reg := slog.New(slog.DiscardHandler), metrics.New()
	var obs late
	var d net.Dialer
	n.Port, err = peer.New(peer.Config{
		Identity:       peer.Identity{Node: id, Name: name, Incarnation: 1, Version: "test", Address: address},
		Secret:         peer.NewSecret(cookie),
		IsDeclaredDown: func(node message.NodeID) bool { return n.Meta.IsDeclaredDown(node) },
		Dial: func(ctx context.Context, a string) (net.Conn, error) {
			if a == Unreachable {
				return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
			}
			return d.DialContext(ctx, "tcp", a)
		},
		OnLink: func(node message.NodeID, up bool) {
			if c := obs.get(); c != nil {
				c.OnLink(node, up)
			}
		},
		Logger: log, Metrics: reg,
	})
	if err != nil {
		t.Fatal(err)
	}
	n.Port.SetReceiver(fakeRouter{})
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: n.Port.StreamLayer(), MaxPool: 2, Timeout: 5 * time.Second, Logger: hclog.NewNullLogger(),
	})
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = n.Port.Run(ctx, ln) })
	n.Meta, err = meta.Open(meta.Config{
		Dir: filepath.Join(t.TempDir(), "meta"), NodeID: id, Name: name, Address: address, Version: "test", Incarnation: 1,
		Transport: transport, Observer: &obs, Logger: log, Metrics: reg, NetsplitGrace: time.Second,
		OnIncarnation: func(uint32) {}, OnRemoved: func() {}, OnFatal: func(err error) { panic(err) },
		Caller: func(ctx context.Context) (message.NodeID, bool) {
			who, ok := peer.CallerFrom(ctx)
			return who.Node, ok
		},
		Dial: func(ctx context.Context, node message.NodeID) (grpc.ClientConnInterface, error) {
			return n.Port.Conn(ctx, node)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	outboxes, err := outbox.New(outbox.Config{Txns: n.Queues.txns, Store: n.Queues.store, Metrics: reg})
	if err != nil {
		t.Fatal(err)
	}
	groups, err := group.New(group.Config{Self: id, Txns: n.Queues.txns, Store: n.Queues.store, Queues: n.Queues.Manager, Outboxes: outboxes, Metrics: reg})
	if err != nil {
		t.Fatal(err)
	}
	n.Cluster = cluster.New(cluster.Config{
		Self: id, Name: name, Address: address, Version: "test", Meta: n.Meta, Port: n.Port, Sessions: n.Sessions,
		Queues: n.Queues.Manager, Txns: n.Queues.txns, Outboxes: outboxes, Groups: groups, StandIns: NoStandIns{},
		Records: n.Queues, Router: fakeRouter{}, Listeners: fakeListeners{}, JoinTimeout: 20 * time.Second,
		Settings: settings{n}, Process: process{n}, Bans: &cluster.Bans{Meta: n.Meta}, DownAfter: time.Second,
		Metrics: reg, Logger: log,
		Replicas: noReplica{},
		Stalls:   new(monotonic.StallDetector),
	})
	obs.mu.Lock()
	obs.c = n.Cluster
	obs.mu.Unlock()
	srv := grpc.NewServer(peer.ServerOptions()...)
	n.Meta.RegisterGRPC(srv)
	n.RegisterGRPC(srv)
	pb.RegisterSessionServiceServer(srv, sessionCalls{c: n.Cluster})
	wg.Go(func() { _ = srv.Serve(n.Port.GRPC()) })
	wg.Go(func() { _ = n.Run(ctx) })
	n.Stop = sync.OnceFunc(func() {
		cancel()
		srv.Stop()
		_ = n.Meta.Close()
		_ = transport.Close()
		_ = n.Port.Close()
		wg.Wait()
	})
	t.Cleanup(n.Stop)
	poll.UntilNil(t, "the node is settled", func() error {
		select {
		case <-n.Reconciled():
			return nil
		default:
			return errors.New("not settled")
		}
	})
	return n
}

// sessionCalls is the part of the admin API that nodes call.
type sessionCalls struct {
	pb.UnimplementedSessionServiceServer
	c *cluster.Cluster
}

func (s sessionCalls) DisconnectSession(ctx context.Context, r *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
	return s.c.Disconnect(ctx, r)
}

// Discovery returns the argument with which another node joins this one.
func (n *Node) Discovery() string { return n.Name + ":" + strconv.Itoa(int(n.ID>>20)) }

// JoinTo joins the cluster of another node.
func (n *Node) JoinTo(t *testing.T, to *Node) error {
	t.Helper()
	_, err := n.Membership.Joiner.Join(context.Background(), to.Discovery(), func(pb.JoinPhase, string) {})
	return err
}

// Durable returns the registration of a session that never expires.
func Durable(id string) session.RegisterRequest {
	return session.RegisterRequest{ID: message.SessionID{ClientID: id}, Durable: true, Expiry: message.NeverExpires, Options: unlimited()}
}

// Connect registers a session on the node.
func (n *Node) Connect(t *testing.T, r session.RegisterRequest) session.Registration {
	t.Helper()
	reg, err := n.Register(context.Background(), r)
	if err != nil {
		t.Fatal(err)
	}
	return reg
}

// End ends a connection, and waits until the metadata has recorded that.
func (n *Node) End(reg session.Registration, r session.RegisterRequest) {
	n.OnConnectionEnded(context.Background(), session.ConnectionEnd{ID: r.ID, Epoch: reg.Epoch, Durable: r.Durable, Expiry: r.Expiry, At: time.Now()})
	n.AwaitRecordedEnds(context.Background())
}

// LeaveRequest returns the request for the leave of a node.
func LeaveRequest(n *Node, kill bool, timeout time.Duration) *pb.LeaveClusterRequest {
	return &pb.LeaveClusterRequest{Node: n.Name, KillSessions: kill, SummaryInterval: durationpb.New(time.Second), Timeout: durationpb.New(timeout)}
}

// HasSize returns a condition for poll.UntilNil: the node has a quorum and want members, which all run.
func HasSize(n *Node, want int) func() error {
	return func() error {
		v := n.Membership.Directory.Show()
		running := 0
		for _, m := range v.GetMembers() {
			if m.GetRunning() {
				running++
			}
		}
		if len(v.Members) != want || running != want || !v.GetHasQuorum() {
			return fmt.Errorf("%s sees %d members, %d running, quorum %v", n.Name, len(v.Members), running, v.GetHasQuorum())
		}
		return nil
	}
}
