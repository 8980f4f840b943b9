package replica

import (
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
)

// A node that stops must not report a replica as missing, because its callers would then give up the messages in it.
func TestClosedReplicaIsNotMissing(t *testing.T) {
	h, err := NewHolder(Config{Dir: "replicas", FS: vfs.NewMem(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.Checkpoint(2, 1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("before the stop: %v", err)
	}
	h.find(2).close()
	_, takeoverErr := h.TakeOver(TakeoverRequest{Node: 2})
	_, freezeErr := h.Freeze(2, Takeover{Number: 1})
	_, checkpointErr := h.Checkpoint(2, 1)
	_, holdErr := h.find(2).handle(protocol.HoldRequested{Log: 1})
	for i, err := range []error{takeoverErr, freezeErr, checkpointErr, holdErr} {
		if !errors.Is(err, net.ErrClosed) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}
