package peer

import (
	"errors"
	"fmt"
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
