package meta

import (
	"errors"
	"fmt"
	"io"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// readSnapshot reads a snapshot into a new state. One goroutine decodes the records a few batches
// ahead of the other, because a restarting node serves no client in that time.
func readSnapshot(r io.Reader, payloads message.PayloadStore, sibling *state.View) (*state.State, error) {
	in, err := state.OpenSnapshot(r, payloads)
	if err != nil {
		return nil, fmt.Errorf("reading snapshot: %w", err)
	}
	in.ShareWith(sibling)
	batches, decoded := make(chan []*metapb.SnapshotRecord, 2), make(chan error, 1)
	go func() {
		defer close(batches)
		decoded <- in.Decode(func(b []*metapb.SnapshotRecord) { batches <- b })
	}()
	for b := range batches {
		if err == nil {
			err = in.Load(b)
		}
	}
	if err := errors.Join(err, <-decoded); err != nil {
		return nil, fmt.Errorf("reading snapshot: %w", err)
	}
	return in.Finish(), nil
}
