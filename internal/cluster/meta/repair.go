package meta

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/quarantine"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

// repairedDir is written while raftDir still exists, so it is complete if that is missing.
const repairedDir = "raft.repaired"

// ErrNoSource means that the members which could replace damaged metadata do not answer at the moment.
var ErrNoSource = errors.New("too few of the other members answer")

// Repair replaces the damaged metadata of a Store that is not open.
type Repair struct {
	// Dir and Disk are as in Config.
	Dir  string
	Disk Disk
	Self state.Member
	// Dial connects to the cluster port at an address, and returns the node that answers there.
	Dial func(ctx context.Context, address string) (*grpc.ClientConn, message.NodeID, error)
	// Seeds are addresses at which members may be found whose address has changed.
	Seeds []string
	// OnLoss is called before a repair is completed that may have lost changes.
	OnLoss func() error
	// KeepBytes limits the damaged files that are kept.
	KeepBytes int64
	Logger    *slog.Logger
}

// Run copies the log of another member. A node without other members keeps the readable part of its own log instead.
func (r *Repair) Run(ctx context.Context) error {
	damaged := filepath.Join(r.Dir, raftDir)
	inv := readInventory(r.Disk.FS(), damaged)
	var others []string
	for _, sv := range inv.Servers {
		if string(sv.ID) != r.Self.ID.String() {
			others = append(others, string(sv.Address))
		}
	}
	fill := func(d *newDirectory) error { return r.fetchLog(ctx, slices.Concat(others, r.Seeds), d) }
	if len(others) == 0 {
		s, err := r.salvageState(damaged, inv)
		if err != nil {
			return err
		}
		others = s.listOthers(r.Self.ID)
		if len(others) == 0 {
			fill = func(d *newDirectory) error { return r.writeSalvaged(s, d) }
		}
	}
	if err := r.writeDirectory(fill); err != nil {
		return err
	}
	if err := quarantine.Keep(r.Disk.FS(), r.Dir, damaged, raftDir, r.KeepBytes); err != nil {
		return err
	}
	return finishRepair(r.Disk, r.Dir)
}

// finishRepair gives a complete repairedDir its final name.
func finishRepair(disk Disk, dir string) error {
	fs, from, to := disk.FS(), filepath.Join(dir, repairedDir), filepath.Join(dir, raftDir)
	switch {
	case !atomicfile.Exists(fs, from):
		return nil
	case atomicfile.Exists(fs, to):
		return fs.RemoveAll(from)
	}
	return errors.Join(fs.Rename(from, to), atomicfile.SyncDir(fs, dir))
}

// newDirectory is the directory of a Raft instance while a repair fills it.
type newDirectory struct {
	log   *raftlog.Log
	snaps raft.SnapshotStore
}

func (r *Repair) writeDirectory(fill func(*newDirectory) error) (err error) {
	dir, d := filepath.Join(r.Dir, repairedDir), &newDirectory{}
	if err := r.Disk.FS().RemoveAll(dir); err != nil {
		return err
	}
	d.log, err = openLog(dir, raftlog.Config{FS: r.Disk.FS(), Logger: r.Logger})
	if err != nil {
		return err
	}
	d.log.Stop() // a write to a full disk fails instead of waiting
	d.snaps, err = r.Disk.OpenSnapshots(dir, snapshotKeep, logging.HCLog(r.Logger))
	if err == nil {
		err = fill(d)
	}
	return errors.Join(err, d.log.Close(), atomicfile.SyncDir(r.Disk.FS(), dir))
}

func (d *newDirectory) createSnapshot(at Position, c raft.Configuration, configurationIndex uint64) (raft.SnapshotSink, error) {
	_, addresses := raft.NewInmemTransport("") // only encodes addresses
	return d.snaps.Create(raft.SnapshotVersionMax, at.Index, at.Term, c, configurationIndex, addresses)
}

// writeTerm also records a vote for nobody, because the node may have voted in this term.
func (d *newDirectory) writeTerm(term uint64) error {
	err := errors.Join(d.log.SetUint64([]byte(raftlog.CurrentTerm), term), d.log.SetUint64([]byte("LastVoteTerm"), term),
		d.log.Set([]byte("LastVoteCand"), []byte("unknown")))
	if err != nil {
		return fmt.Errorf("writing the term: %w", errors.Join(err, d.log.Err()))
	}
	return nil
}
