// Package peer implements the cluster port: one TCP port for all traffic between nodes. Every connection
// begins with TLS 1.3 and a mutual proof of distributed_cookie that is bound to the TLS session,
// so that no data from an unauthenticated node is ever decoded. The port carries streams for Raft,
// gRPC calls, and message links, which transfer publishes in order, acknowledged, and without
// duplicates across reconnects.
//
// Each node has one Port (port.go), which learns the other members from SetMembers:
//
//	connections    handshake.go, dial.go, accept.go    Run accepts and authenticates them
//	addresses      route.go                            a member is found although its name is outdated
//	crashes        watch.go                            StateOf tells the end of a process from a cut
//	cookie         keyring.go                          AcceptSecret, UseSecret and RetireSecrets change it
//	messages       link.go, inbound.go                 Forward and TrySend on one node, Receiver on the other
//	calls          grpc.go                             Conn reaches a member, DialAddress any node with the cookie
//	Raft           stream.go                           StreamLayer
package peer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/bodycache"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// TLS holds the configured certificates (listener.vmqs.*). Both nodes must present a certificate
// of the CA, in addition to the proof of the cookie. Host names are not compared, because the
// handshake proves the node id.
type TLS struct {
	// Certificate is called at each handshake, so that files can be renewed.
	Certificate func() (*tls.Certificate, error)
	// CA is also called at each handshake.
	CA func() *x509.CertPool
	// Check may refuse chains that the CA has signed, such as those of revoked certificates; it
	// may be nil.
	Check func(chains [][]*x509.Certificate) error
}

// Config holds the settings and dependencies of a Port. A zero duration or size selects the
// default in parentheses.
type Config struct {
	Identity Identity
	Secret   Secret
	// TLS is nil when no certificates are configured; the port then makes a certificate at each
	// start.
	TLS *TLS
	// Dial opens a connection to host:port.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Sources may be nil.
	Sources Sources
	// OnLink is called when a link goes up or down, also because the member was removed, in order and
	// from one goroutine.
	OnLink func(node message.NodeID, up bool)
	// OnEnded is called from the same goroutine when the process of a member turns out to have ended. It may be nil.
	OnEnded func(node message.NodeID)
	// OnUnheard is called from the same goroutine when the link from a node to this one has ended. It may be nil.
	OnUnheard func(node message.NodeID)
	// IsDeclaredDown returns that field of liveness.Signs. Nil stands for false.
	IsDeclaredDown func(node message.NodeID) bool
	// ReadMessage returns a message that this node has stored, or nil. It may be nil.
	ReadMessage func(message.ID) *message.Message
	// Bodies has the messages that this node has recently exchanged, also for a replica. It may be nil.
	Bodies *bodycache.Cache
	// MayLackMembers reports whether nodes may have joined that this one does not know. Raft connections of such
	// nodes are accepted then, because one of them may be the leader. Nil stands for false.
	MayLackMembers func() bool
	// OnMistaken is called with a dialer that has proven the cookie, and expects another node at this address. It must not block,
	// and may be nil.
	OnMistaken func(dialer Identity)
	// OnDuplicate is called when a member refuses this node with ErrDuplicate. The process has to end. It may be nil.
	OnDuplicate func(error)
	Logger      *slog.Logger
	Metrics     *metrics.Registry
	// Offset shifts the periodic tasks.
	Offset cadence.Offset

	// HandshakeTimeout limits TLS and proof together (5 s).
	HandshakeTimeout time.Duration
	// AckTimeout (link_ack_timeout) is how long a link stays open without progress while frames
	// await an acknowledgement (2 s).
	AckTimeout time.Duration
	// MaxFrame (incoming_clustering_buffer_size) is the largest frame accepted,
	// in bytes (64 MiB).
	MaxFrame int
	// BufferSize (outgoing_clustering_buffer_size) limits the bytes of frames in memory for one
	// node, written or not (64 MiB).
	BufferSize int
	// Clock is compared with that of each member in the handshake. It may be nil.
	Clock *steady.Clock
	// MaxProtocol lets tests imitate the handshake of an older release. It is 0 otherwise.
	MaxProtocol uint16
}

const (
	// maxHandshakes limits the connections that have not yet proven the cookie; one remote host
	// may have half of them.
	maxHandshakes = 64
	// keepAlive is the time without received data after which a link is closed.
	keepAlive = time.Second
	// minBackoff and maxBackoff bound the pause between attempts to connect a link.
	minBackoff, maxBackoff = 100 * time.Millisecond, 2 * time.Second
	// receiveWindow limits the bytes of received frames of one node that the Receiver has not
	// answered; above it the port pauses reading from that node.
	receiveWindow = 16 << 20
)

// Reasons for the refusal of a connection between two nodes. errors.Is finds them in the errors of
// Conn, DialAddress and Dial, whose text names the address and the remedy.
var (
	// ErrCookie: the nodes have different distributed_cookies. The dialer concludes this when the
	// acceptor closes the connection after the proof, because an acceptor never answers an
	// unauthenticated node.
	ErrCookie = errors.New("distributed_cookie differs")
	// ErrCertificate: a certificate was not signed by the configured CA.
	ErrCertificate = errors.New("certificate refused")
	// ErrVersion: the nodes have no protocol version in common.
	ErrVersion = errors.New("no common protocol version")
	// ErrCluster: the other node belongs to another cluster.
	ErrCluster = errors.New("node of another cluster")
	// ErrGeneration: only one of the two nodes took part in a forced recovery.
	ErrGeneration = errors.New("cluster generation differs")
	// ErrNotMember: the dialer is not a member of the acceptor's cluster.
	ErrNotMember = errors.New("not a member of the cluster")
	// ErrWrongNode: the node at the address is not the expected one, for example because its data
	// directory was wiped.
	ErrWrongNode = errors.New("a different node answers at the address of the expected node")
	// ErrSelf: the address is that of this node.
	ErrSelf = errors.New("the address belongs to this node")
	// ErrDuplicate: another running process has the id of this node, because a data directory was copied.
	ErrDuplicate = errors.New("another running node has the same id as this node")
	// ErrWithdrawn: the other node accepts only calls; see Port.SetWithdrawn.
	ErrWithdrawn = errors.New("the node has closed its links")
	// ErrNotPeer: the service at the address is not a cluster port.
	ErrNotPeer = errors.New("not a cluster port")
	// ErrProtocol: the other node violated the protocol.
	ErrProtocol = errors.New("cluster protocol violated")
)

// Errors of a frame without an answer of the other node.
var (
	// ErrClosed: the port was closed, or the member removed, before an answer arrived.
	ErrClosed = errors.New("peer port is closed")
	// ErrUnknownNode: the node is not in the list given to SetMembers.
	ErrUnknownNode = errors.New("unknown cluster member")
	// ErrLinkDown: the link is down, and the frame must not wait. It was not sent.
	ErrLinkDown = errors.New("the connection to the node is down")
	// ErrUnknownOutcome: the link failed after the frame was written and before an answer arrived, so the other node may have it.
	ErrUnknownOutcome = errors.New("the connection failed before the node answered")
	// ErrBufferFull: outgoing_clustering_buffer_size is reached. A publish of QoS 0 is dropped and
	// counted; for other frames the publisher must wait.
	ErrBufferFull = errors.New("the send buffer for the node is full")
	// ErrTooLarge: the frame exceeds the size limit of a frame.
	ErrTooLarge = errors.New("the message is too large for the connection between the nodes")
)

// refusedError is the refusal of a connection. Its text is a sentence for operators, with the cause
// and the remedy.
type refusedError struct {
	reason error // one of the reasons above
	text   string
	// other is the other node. It is set for ErrWrongNode and errTooOld.
	other Identity
}

func newRefusal(reason error, format string, args ...any) error {
	return &refusedError{reason: reason, text: fmt.Sprintf(format, args...)}
}

// Error returns the sentence.
func (e *refusedError) Error() string { return e.text }

// Unwrap returns the reason.
func (e *refusedError) Unwrap() error { return e.reason }
