package peer

import (
	"cmp"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// status is the answer of the acceptor to a dialer that has proven the cookie.
type status byte

// The statuses. Numbers are on the wire.
const (
	statusOK         status = 0
	statusVersion    status = 1
	statusCluster    status = 2
	statusGeneration status = 3
	statusMember     status = 4
	statusNode       status = 5
	statusSelf       status = 6
	statusKind       status = 7
	statusDuplicate  status = 8
	statusWithdrawn  status = 9
)

// refusalLabels are the labels of the refusals in metrics.
var refusalLabels = map[status]string{
	statusVersion: "version", statusCluster: "cluster", statusGeneration: "generation", statusMember: "member",
	statusNode: "node", statusSelf: "self", statusKind: "kind", statusDuplicate: "duplicate", statusWithdrawn: "withdrawn",
}

// checkDialer decides on a dialer that has proven the cookie. Raft and links require membership,
// the same cluster and the same generation; calls are also open to a node in search of a cluster.
func checkDialer(own Identity, versions versionRange, h hello, member bool) status {
	kind := Kind(h.kind)
	switch {
	case kind < KindRaft || kind > KindWatch:
		return statusKind
	case h.id.Node == own.Node:
		return statusSelf
	case !h.versions.overlaps(versions):
		return statusVersion
	case h.target != 0 && h.target != own.Node:
		return statusNode
	case kind == KindGRPC && h.anyCluster:
		return statusOK
	case own.Cluster == 0 || h.id.Cluster != own.Cluster:
		return statusCluster
	case kind == KindGRPC:
		return statusOK
	case h.id.Generation != own.Generation:
		return statusGeneration
	case !member:
		return statusMember
	}
	return statusOK
}

// describeRefusal turns a status into an error for operators, which names the cause, the nodes and
// the remedy.
func describeRefusal(s status, own, peer hello) error {
	name := cmp.Or(peer.id.Name, peer.id.Node.String())
	switch s {
	case statusVersion:
		if peer.isTooOld() {
			return newTooOldError(peer)
		}
		return newRefusal(ErrVersion, "%s (%s) supports %s of the cluster protocol, but this node supports %s: upgrade the older node first",
			name, peer.id.Version, peer.versions, own.versions)
	case statusCluster:
		return newRefusal(ErrCluster, "%s belongs to %s, but this node belongs to %s: use `cluster join` to merge the two clusters",
			name, describeCluster(peer.id.Cluster), describeCluster(own.id.Cluster))
	case statusGeneration:
		return newRefusal(ErrGeneration, "a forced recovery separated node %s (cluster generation %d) from this node (cluster "+
			"generation %d): use `cluster join` to bring the two nodes into one cluster again",
			name, peer.id.Generation.Number, own.id.Generation.Number)
	case statusMember:
		return newRefusal(ErrNotMember, "node %s does not know this node as a member: this node was removed or has not joined yet; "+
			"run `cluster show` on the other node", name)
	case statusNode:
		text := fmt.Sprintf("%s (id %s) answers at this address, but id %s was expected: the node at this address has a "+
			"different data directory; see `cluster show`", name, peer.id.Node, own.target)
		return &refusedError{reason: ErrWrongNode, text: text, other: peer.id}
	case statusSelf:
		if isOtherProcess(own, peer) {
			return newRefusal(ErrDuplicate, "node %s at this address has the same id as this node (%s): %s", name, own.id.Node, duplicateAdvice)
		}
		return newRefusal(ErrSelf, "the address belongs to this node itself: specify another node")
	case statusDuplicate:
		return newRefusal(ErrDuplicate, "node %s is connected to another running node that has the same id as this node (%s): %s",
			name, own.id.Node, duplicateAdvice)
	case statusWithdrawn:
		return newRefusal(ErrWithdrawn, "node %s is running, but refuses this link until it can connect to all members: "+
			"check the network between all nodes, in both directions", name)
	case statusOK: // is no refusal
	case statusKind:
		return newRefusal(ErrProtocol, "node %s does not support connections of type %d: upgrade that node first", name, own.kind)
	}
	return newRefusal(ErrProtocol, "%s refused the connection with a status that this version does not know (%d): upgrade this node", name, s)
}

func describeCluster(c message.ClusterID) string {
	if c == 0 {
		return "no cluster yet"
	}
	return "cluster " + c.String()
}
