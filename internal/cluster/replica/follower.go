package replica

import (
	"errors"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// follower writes one log to the replica on its holder.
type follower struct {
	held      *held
	id        uint64 // of the log
	transport *transport
	stopped   latch.Latch
	// last is the index of the last entry in the replica, or 0 if the replica is of another log.
	last atomic.Uint64
	// copied is the Lineage.Copied that the primary has reported when the log began.
	copied msgstore.Position
}

func startFollower(h *held, id, last uint64, copied msgstore.Position) *follower {
	f := &follower{held: h, id: id, transport: newTransport(nil, h.cfg.Logger), copied: copied}
	f.last.Store(last)
	go f.run()
	return f
}

// stop returns when the follower no longer changes the replica.
func (f *follower) stop() {
	f.transport.stop()
	<-f.stopped.Done()
}

func (f *follower) run() {
	defer f.stopped.Close()
	for {
		select {
		case <-f.transport.ctx.Done():
			return
		case rpc := <-f.transport.raft.Consumer():
			switch req := rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				ok := f.applyEntries(req)
				rpc.Respond(&raft.AppendEntriesResponse{Term: term, LastLog: f.last.Load(), Success: ok, NoRetryBackoff: true}, nil)
			case *raft.InstallSnapshotRequest:
				err := f.installSnapshot(req.LastLogIndex, &io.LimitedReader{R: rpc.Reader, N: req.Size})
				rpc.Respond(&raft.InstallSnapshotResponse{Term: term, Success: err == nil}, err)
			default:
				rpc.Respond(nil, errors.ErrUnsupported)
			}
		}
	}
}

// applyEntries reports whether the replica has the entries of a request, and all before them.
func (f *follower) applyEntries(req *raft.AppendEntriesRequest) bool {
	last, end := f.last.Load(), req.PrevLogEntry+uint64(len(req.Entries))
	if req.PrevLogEntry > last || end <= last {
		return end <= last
	}
	var list []msgstore.Changes
	for _, e := range req.Entries {
		if e.Type == raft.LogCommand {
			list = append(list, e.Data)
		}
	}
	err := f.held.apply(list, f.id, end)
	if err == nil {
		f.last.Store(end)
	}
	return err == nil
}

// installSnapshot replaces the replica. The former one stays in place until the new one is complete.
func (f *follower) installSnapshot(index uint64, archive *io.LimitedReader) error {
	defer io.Copy(io.Discard, archive) //nolint:errcheck // the primary reads the answer only when it has sent everything
	if index < f.last.Load() {
		return errors.New("the snapshot is older than the replica")
	}
	cfg := f.held.cfg
	dir := temporaryPath(cfg, "incoming")
	err := extractArchive(archive, cfg.FS, dir, cfg.Store.Err) // a replica must not take the last space from this node's own store
	if err == nil && archive.N > 0 {
		err = io.ErrUnexpectedEOF
	}
	if err == nil {
		err = f.held.install(dir, msgstore.Progress{Log: f.id, Index: index, Copied: f.copied})
	}
	if err != nil {
		f.held.reportFailure(err)
		return errors.Join(err, cfg.FS.RemoveAll(dir))
	}
	f.last.Store(index)
	return nil
}
