package meta

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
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

// salvaged is the result of the newest readable snapshot and the readable entries after it.
type salvaged struct {
	state *state.State
	last  Position
	// hasGap: entries before last are missing. mayLackEnd: later ones may be.
	hasGap, mayLackEnd bool
}

func (r *Repair) salvageState(dir string, inv inventory) (*salvaged, error) {
	s := &salvaged{state: state.New(nil)}
	snaps, err := r.Disk.OpenSnapshots(dir, snapshotKeep, logging.HCLog(r.Logger))
	if err != nil {
		return nil, err
	}
	if err := s.loadSnapshot(snaps); err != nil {
		return nil, err
	}
	entries, isComplete, err := raftlog.Salvage(r.Disk.FS(), filepath.Join(dir, logDir))
	for _, e := range entries {
		if err == nil && e.Index > s.last.Index {
			err = s.applyEntry(e, r.Self)
		}
	}
	hadLaterSnapshot := inv.Snapshot != nil && inv.Snapshot.Index > s.last.Index
	s.mayLackEnd = !isComplete || s.state.ClusterID() == 0 || hadLaterSnapshot
	return s, err
}

// loadSnapshot reads the newest snapshot whose content is intact.
func (s *salvaged) loadSnapshot(snaps raft.SnapshotStore) error {
	list, err := snaps.List()
	for _, m := range list {
		if err := verifySnapshot(snaps, m, inventory{}); err != nil {
			if err = classifySnapshotError(err); !errors.Is(err, pebbledb.ErrDamaged) {
				return err
			}
			continue
		}
		_, content, err := snaps.Open(m.ID)
		if err != nil {
			return err
		}
		s.last = Position{m.Term, m.Index}
		s.state, err = readSnapshot(content, nil, nil)
		return errors.Join(err, content.Close())
	}
	return err
}

func (s *salvaged) applyEntry(e *raft.Log, self state.Member) error {
	s.hasGap = s.hasGap || e.Index != s.last.Index+1
	s.last = Position{e.Term, e.Index}
	if e.Type != raft.LogCommand {
		return nil
	}
	commands, err := state.DecodeEntry(e.Data)
	for _, c := range commands {
		if s.hasGap {
			s.state.BridgeGap(c, self)
		}
		if _, err := s.state.Apply(e.Index, c); err != nil {
			return err
		}
	}
	s.state.TakeEvents()
	return err
}

// listOthers returns the addresses of the other members.
func (s *salvaged) listOthers(self message.NodeID) (addresses []string) {
	for _, m := range s.state.Members() {
		if m.ID != self {
			addresses = append(addresses, m.Address)
		}
	}
	return addresses
}

// writeSalvaged writes the state as the snapshot of a cluster of one.
func (r *Repair) writeSalvaged(s *salvaged, d *newDirectory) error {
	if s.hasGap || s.mayLackEnd {
		r.Logger.Error("the metadata was repaired without a second copy; changes to retained messages, users, ACL rules, bans, API keys " +
			"and settings may be lost, so check them or restore a backup")
		if err := r.OnLoss(); err != nil {
			return err
		}
		s.state.RenewCluster(message.ClusterID(rand.Uint64()|1), r.Self)
	} else {
		r.Logger.Warn("the metadata was repaired, and nothing was lost")
	}
	at := Position{s.last.Term + 1, s.last.Index + 1}
	one := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(r.Self.ID.String()), Address: raft.ServerAddress(r.Self.Address)}}}
	sink, err := d.createSnapshot(at, one, at.Index)
	if err != nil {
		return err
	}
	if err := s.state.WriteSnapshot(sink, func(int) error { return nil }); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return errors.Join(sink.Close(), d.writeTerm(at.Term))
}
