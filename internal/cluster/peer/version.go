package peer

// A rolling upgrade is supported from the previous release only. The handshake refuses older nodes.

const (
	// PreviousRelease is the oldest release that can run in one cluster with this one.
	PreviousRelease = "e86dd4ae"
	// previousProtocol is the highest protocol version of PreviousRelease. All earlier releases have version 1.
	previousProtocol = 2
	// UpgradeAdvice is the remedy for a node that is older than PreviousRelease.
	UpgradeAdvice = "upgrade the nodes one at a time to release " + PreviousRelease + " first, or stop all nodes and upgrade them together"
)

func supportedVersions() versionRange { return versionRange{previousProtocol, referenceProtocol} }

func (h hello) isTooOld() bool { return h.versions.Max < previousProtocol }

func newTooOldError(h hello) error {
	return newRefusal(ErrVersion, "node %s runs version %s, which is too old to work with this node: %s", h.id.Name, h.id.Version, UpgradeAdvice)
}

// addUpgradeAdvice changes the refusal for a node that is too old. The version is the only text of it that this node logs.
func (h *hello) addUpgradeAdvice() { h.id.Version += "; " + UpgradeAdvice }
