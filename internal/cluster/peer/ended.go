package peer

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/neterr"
)

// A host refuses connections if no process listens, but so does a firewall that rejects packets. The difference is in the
// connections that were open: the end of a process closes them, whereas behind a firewall they fall silent.

// recordEnd follows each attempt to connect.
func (l *link) recordEnd(hasEnded bool) {
	hadEnded, wasEverUp := l.hasEnded.Swap(hasEnded), l.wasEverUp.Load()
	l.p.changes.Wake()
	if isNews := hasEnded && !hadEnded; isNews && wasEverUp && l.p.cfg.OnEnded != nil {
		l.p.callbacks.Add(func() { l.p.cfg.OnEnded(l.node) })
	}
}

// isRefused reports whether the host, or a firewall, has answered that no process listens at the address.
func isRefused(err error) bool { return errors.Is(err, neterr.Refused) }

// isSilence reports whether a connection, or an attempt that was not refused, has failed without an answer from the other host.
func isSilence(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return !errors.Is(err, neterr.Reset)
	}
	return slices.ContainsFunc(
		[]error{os.ErrDeadlineExceeded, context.DeadlineExceeded, errNoAck, errIsolated, errWithdrawn},
		func(cause error) bool { return errors.Is(err, cause) },
	)
}
