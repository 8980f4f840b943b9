package peer

import (
	"context"
	"log/slog"

	grpcpeer "google.golang.org/grpc/peer"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Kind is the purpose of a connection between two nodes. Each kind has connections of its own, so
// that a long snapshot never delays a message.
type Kind byte

// The kinds of connection. Numbers are on the wire.
const (
	// KindRaft carries the Raft log, heartbeats and snapshots.
	KindRaft Kind = 1
	// KindGRPC carries calls: forwarded metadata commands, admin calls to other nodes, hand-over
	// of queues, and discovery before a join.
	KindGRPC Kind = 2
	// KindLink carries messages, in the frames of wire.go.
	KindLink Kind = 3
	// KindReplica carries the log of a message store, from its node to the holder of its replica.
	KindReplica Kind = 4
	// KindWatch carries nothing. Its end shows that the process of the acceptor has ended; see watch.go.
	KindWatch Kind = 5
)

// Identity is the description of a node that every handshake sends and proves.
type Identity struct {
	Node message.NodeID
	// Name is the configured node name, name@host.
	Name       string
	Cluster    message.ClusterID
	Generation message.Generation
	// Incarnation counts the starts of the node. It must grow with each start, because the
	// sequences of frames begin with it.
	Incarnation uint32
	// Version is the version of the program, for the text of a refusal. `cluster show` prints the one in the
	// metadata.
	Version string
	// Address is the advertised host:port of the cluster port.
	Address string
}

// LogValue logs the name and the id of the node.
func (i Identity) LogValue() slog.Value {
	return slog.GroupValue(slog.String("name", i.Name), slog.String("id", i.Node.String()))
}

// Member is one node of the cluster, as recorded in the metadata.
type Member struct {
	ID      message.NodeID
	Name    string
	Address string
}

// AuthType names the handshake. With it an Identity is the credentials.AuthInfo of gRPC calls.
func (Identity) AuthType() string { return "mqadmin-peer" }

// CallerFrom returns the caller of the gRPC call that ctx belongs to; false for calls that did not
// come through a Port.
func CallerFrom(ctx context.Context) (Identity, bool) {
	p, ok := grpcpeer.FromContext(ctx)
	if !ok {
		return Identity{}, false
	}
	id, ok := p.AuthInfo.(Identity)
	return id, ok
}
