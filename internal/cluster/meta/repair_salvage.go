package meta

import (
	"errors"
	"math/rand/v2"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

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
