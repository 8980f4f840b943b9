package peer

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// ProtocolOf returns the version of the cluster protocol on the last connection of the link to a member, or 0 before the first.
func (p *Port) ProtocolOf(node message.NodeID) uint16 {
	if l := p.link(node); l != nil {
		return uint16(l.protocol.Load())
	}
	return 0
}

// upgradeAdvice is the remedy for a node for which isTooOld is true.
const upgradeAdvice = "upgrade all nodes to release 6d3c8042 first, or stop all nodes and upgrade them together"

// isTooOld recognizes the releases before 6d3c8042. They report the same protocol version, but no process.
func (h hello) isTooOld() bool { return h.process == 0 }

func newTooOldError(h hello) error {
	return newRefusal(ErrVersion, "node %s runs version %s, which is too old to work with this node: %s", h.id.Name, h.id.Version, upgradeAdvice)
}

// addUpgradeAdvice changes the refusal for a node that is too old. That node logs the version and the protocol range in it.
func (h *hello) addUpgradeAdvice() {
	h.versions.Min = h.versions.Max
	h.id.Version += "; " + upgradeAdvice
}
