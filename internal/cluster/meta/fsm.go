package meta

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The methods below make a raftNode the state machine of its Raft instance, which calls Apply, Snapshot and
// Restore from one goroutine.

// Apply implements raft.FSM.
func (n *raftNode) Apply(l *raft.Log) any {
	if l.Type != raft.LogCommand || n.failure.Load() != nil {
		return nil
	}
	l, err := n.completeEntry(l)
	if err == nil {
		n.loggedBytes.Add(int64(len(l.Data)))
		err = n.store.applyEntry(n, l)
	}
	if err == nil {
		err = n.store.checkLevel(n.state)
	}
	if err != nil {
		n.failure.Store(new(err))
		n.store.fatal(err)
	}
	return nil
}

// isSnapshotDue reports whether the log is larger than threshold, and than half of the last snapshot. After a crash the whole log is
// applied again, which takes several times as long as reading a snapshot of the same size (BenchmarkRestore). isOverdue reports that
// the log has twice that size, so the snapshot does not wait for the turn of this member.
func (n *raftNode) isSnapshotDue(threshold int64) (isDue, isOverdue bool) {
	logged, enough := n.loggedBytes.Load(), max(threshold, n.snapshotBytes.Load()/2)
	if n.snapshotting.Load() {
		return false, false
	}
	return logged > enough, logged > 2*enough
}

// Snapshot implements raft.FSM. It shares the state instead of copying it.
func (n *raftNode) Snapshot() (raft.FSMSnapshot, error) {
	if n.failure.Load() != nil {
		return nil, errors.New("state machine has stopped")
	}
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	n.snapshotting.Store(true)
	return &snapshot{raftNode: n, state: n.state.Copy(), logged: n.loggedBytes.Load()}, nil
}

// Restore implements raft.FSM. It reads the snapshot into a new state and then replaces the old
// one.
func (n *raftNode) Restore(r io.ReadCloser) error {
	st, err := readSnapshot(r, n.store.payloads, n.store.View())
	if err = errors.Join(err, r.Close()); err == nil {
		err = n.store.checkLevel(st)
	}
	if err != nil {
		return fmt.Errorf("restoring: %w", err)
	}
	n.hasNewSnapshot.Store(true)
	n.store.onSnapshotRestored(n, st)
	return nil
}

// snapshot is an immutable state that is being written to disk.
type snapshot struct {
	raftNode *raftNode
	state    *state.State
	logged   int64 // size of the log that the snapshot replaces
}

// Persist implements raft.FSMSnapshot. It runs beside Apply, at a limited rate so as not to delay
// it.
func (p *snapshot) Persist(sink raft.SnapshotSink) error {
	var total, chunk int64
	err := p.state.WriteSnapshot(sink, func(size int) error {
		total, chunk = total+int64(size), chunk+int64(size)
		if chunk < snapshotRate/100 || p.raftNode.closing.Load() {
			return nil
		}
		pause := time.Duration(chunk * int64(time.Second) / snapshotRate)
		chunk = 0
		select {
		case <-time.After(pause):
		case <-p.raftNode.store.ctx.Done():
		}
		return nil
	})
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("writing snapshot: %w", err)
	}
	p.raftNode.hasNewSnapshot.Store(true)
	p.raftNode.snapshotBytes.Store(total)
	p.raftNode.loggedBytes.Add(-p.logged)
	return nil
}

// Release implements raft.FSMSnapshot. Raft calls it for a refused snapshot too.
func (p *snapshot) Release() {
	defer p.raftNode.snapshotting.Store(false)
	if err := p.raftNode.trimLog(); err != nil {
		p.raftNode.store.log.Warn("could not delete old entries of the metadata log", "error", err)
	}
}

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
