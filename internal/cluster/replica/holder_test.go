package replica

import (
	"errors"
	"log/slog"
	"net"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
)

// A node that stops must not report a replica as missing, because its callers would then give up the messages in it.
func TestClosedReplicaIsNotMissing(t *testing.T) {
	h, err := NewHolder(Config{Dir: "replicas", FS: vfs.NewMem(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	acceptAll := func(Contents) bool { return true }
	if err := h.Fence(2, acceptAll); !errors.Is(err, ErrNoReplica) {
		t.Errorf("before the stop: %v", err)
	}
	h.find(2).close()
	_, freezeErr := h.Freeze(2, acceptAll)
	_, salvageErr := h.Salvage(2)
	_, checkpointErr := h.Checkpoint(2, 1)
	_, holdErr := h.find(2).hold(&clusterpb.HoldRequest{Log: 1})
	for i, err := range []error{h.Fence(2, acceptAll), freezeErr, salvageErr, checkpointErr, holdErr} {
		if !errors.Is(err, net.ErrClosed) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}
