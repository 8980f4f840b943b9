package peer

import (
	"context"
	"errors"
	"fmt"
)

// A rolling upgrade is supported from the previous release only. The handshake refuses older nodes.

const (
	// PreviousRelease is the oldest release that can run in one cluster with this one.
	PreviousRelease = "0.9.0"
	// previousProtocol is the highest protocol version of PreviousRelease. All earlier releases have lower ones.
	previousProtocol = 7
	// currentProtocol is the highest protocol version of this release. Each release has its own, even if no frame has
	// changed, so that the next one can tell it from PreviousRelease.
	currentProtocol = 8
	// upgradeAdvice is the remedy for a node that is older than PreviousRelease.
	upgradeAdvice = "upgrade the older nodes to release " + PreviousRelease + " one at a time, or stop them all and upgrade them together"
)

// errTooOld is the ErrVersion for a node that is older than PreviousRelease.
var errTooOld = fmt.Errorf("node is too old: %w", ErrVersion)

func supportedVersions() versionRange { return versionRange{previousProtocol, currentProtocol} }

// limitTo removes the versions above highest, unless that is 0.
func (v versionRange) limitTo(highest uint16) versionRange {
	if highest == 0 {
		return v
	}
	return versionRange{min(v.Min, highest), min(v.Max, highest)}
}

func (h hello) isTooOld() bool { return h.versions.Max < previousProtocol }

func newTooOldError(h hello) error {
	text := fmt.Sprintf("node %s runs version %s, which is too old to work with this node: %s", h.id.Name, h.id.Version, upgradeAdvice)
	return &refusedError{reason: errTooOld, text: text, other: h.id}
}

// FindOldNode returns the other node if err is the refusal of a node that is older than PreviousRelease.
func FindOldNode(err error) (Identity, bool) {
	if e, ok := errors.AsType[*refusedError](err); ok && errors.Is(e, errTooOld) {
		return e.other, true
	}
	return Identity{}, false
}

// addUpgradeAdvice changes the refusal for a node that is too old. That node logs no other text of the answer than the version.
func (h *hello) addUpgradeAdvice() { h.id.Version += "; " + upgradeAdvice }

// AskRelease is Greet, and also reports whether the node runs PreviousRelease.
func (p *Port) AskRelease(ctx context.Context, address string) (id Identity, isPrevious bool, err error) {
	c, err := p.dialNode(ctx, KindGRPC, address, 0, true)
	if err != nil {
		return Identity{}, false, err
	}
	c.abort()
	return c.peer, c.isPreviousRelease, nil
}
