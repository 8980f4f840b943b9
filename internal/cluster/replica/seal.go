package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file ends a log at a planned stop, and continues it after the restart.

// ErrNoCopy means that there is no replica that could be sealed.
var ErrNoCopy = errors.New("the message store has no second copy")

// AwaitCurrent waits until the replica is current. It fails if the holder does not follow the log.
func (o *Primary) AwaitCurrent(ctx context.Context) error {
	for {
		record, ok := o.cfg.Metadata.Replica(o.cfg.Self)
		s := o.gate.state().stream
		switch {
		case !ok || o.cfg.Metadata.HasLegacyLevel():
			return ErrNoCopy
		case !o.cfg.Port.IsUp(record.Holder):
			return fmt.Errorf("node %s: %w", o.cfg.nameOf(record.Holder), errHolderDown)
		case s != nil && s.isWorking() && o.IsCurrent():
			return nil
		case !cadence.Pause(ctx, commitPoll):
			return fmt.Errorf("the copy on node %s is not current: %w", o.cfg.nameOf(record.Holder), ctx.Err())
		}
	}
}

// Seal ends all writes to the store, and returns when the holder knows that its replica is final.
func (o *Primary) Seal(ctx context.Context) error {
	if err := o.cfg.Store.Seal(ctx); err != nil {
		return err
	}
	// The gate may have opened for a slow holder.
	for err := o.AwaitCurrent(ctx); ; err = o.AwaitCurrent(ctx) {
		if g := o.gate.state(); err != nil || g.accepted >= g.appended {
			o.isSealed.Store(err == nil)
			return err
		}
		if !cadence.Pause(ctx, commitPoll) {
			return ctx.Err()
		}
	}
}

// continueLog begins a log that follows the last group of the previous process. It collects all changes until beginLog has
// recorded it, so a holder that has the same group needs no snapshot. A store that is neither sealed nor in step may have been
// repaired, or written by an older version.
func (o *Primary) continueLog(holder message.NodeID) {
	if at := o.cfg.Store.OpenedAt(); at != 0 && (o.inStepLog != 0 || o.cfg.Store.SealedAt() != 0) {
		o.startStream(holder, newLogID(), at)
	}
}
