package replica

import (
	"errors"
	"io"
	"log/slog"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// errUnused is the error of methods that Raft requires, and never calls on this side of a log.
var errUnused = errors.New("not used by the log of a replica")

// noStateMachine is a raft.FSM without state.
type noStateMachine struct{}

func (noStateMachine) Apply(*raft.Log) any                 { return nil }
func (noStateMachine) Snapshot() (raft.FSMSnapshot, error) { return nil, errUnused }
func (noStateMachine) Restore(io.ReadCloser) error         { return nil }

// describeSnapshot returns the description of a store that has the entries up to index.
func describeSnapshot(index uint64, size int64) *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: "store", Index: index, Term: term, Configuration: servers, ConfigurationIndex: 1, Size: size,
	}
}

// newTransport returns Raft's own transport on the connections of a stream layer.
func newTransport(layer raft.StreamLayer, logger *slog.Logger) *raft.NetworkTransport {
	return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: layer, MaxPool: 1, MaxRPCsInFlight: 1, Timeout: requestTimeout, Logger: logging.DebugHCLog(logger),
	})
}
