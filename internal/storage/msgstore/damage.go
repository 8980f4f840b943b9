package msgstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/quarantine"
)

// A repair takes two openings. The first moves the damaged database to repairDir, and opens an empty one with which the node can
// fetch its replica. The second, after AllowRepair, builds a new database from both. Each step can be repeated after a crash.
const (
	// repairDir has the damaged database until the new one is complete.
	repairDir = "repair"
	// rebuiltDir has the new database. It is complete once repairDir is gone.
	rebuiltDir = "rebuilt"
	// allowedFile in repairDir is written by AllowRepair. It is empty unless the replica is exact.
	allowedFile = "allowed"
)

// Repairs are the settings of a store that repairs itself.
type Repairs struct {
	// OnDamage is called when the open store turns out to be damaged. It has to be opened again then. It must not block.
	OnDamage func(error)
	// OnLoss is called by Open before it completes a repair that may have lost records.
	OnLoss func() error
	// KeepBytes limits the damaged files that are kept.
	KeepBytes int64
}

// IsDamaged reports whether an error is caused by the content of a store or replica, so that it will occur again.
func IsDamaged(err error) bool { return errors.Is(err, ErrCorrupt) || IsFileDamaged(err) }

// IsFileDamaged reports whether an error is caused by a damaged file, which the next Open repairs.
func IsFileDamaged(err error) bool {
	return errors.Is(err, pebbledb.ErrDamaged) || pebble.IsCorruptionError(err)
}

// NeedsRepair reports whether this is an empty store in place of a damaged one. Nothing that is written to it is kept.
func (s *Store) NeedsRepair() bool { return s.needsRepair }

// AllowRepair lets the next Open repair the store, with the replica in Config.Replacement if that exists. isExact says that this
// replica has everything that the store has acknowledged.
func (s *Store) AllowRepair(isExact bool) error {
	var content []byte
	if isExact {
		content = []byte("exact\n")
	}
	return atomicfile.Replace(s.c.FS, s.path(repairDir, allowedFile), content)
}

// Damage returns the damage that waits for its repair, or nil.
func (s *Store) Damage() error {
	if err := s.damage.Load(); err != nil {
		return *err
	}
	return nil
}

// Database returns the latest opening of the database, for its verification. It may be closed at any time.
func (s *Store) Database() *pebbledb.DB { return s.latest.Load() }

// ErrRepaired is added to damage that Verify has repaired already.
var ErrRepaired = errors.New("it was repaired from memory")

// Verify reads all files of the store. It repairs only the journal; see ReportFailure for other damage.
func (s *Store) Verify(pace pebbledb.Pace) error {
	if err := s.Damage(); err != nil {
		return err
	}
	db := s.Database()
	var damage error
	err := s.repairJournal(db, func() error {
		err := db.Verify(pace)
		damage = cmp.Or(damage, err)
		return err
	})
	if err == nil && damage != nil {
		return fmt.Errorf("%w; %w", damage, ErrRepaired)
	}
	return err
}

// journalRepairTime limits the wait for the commit of repairJournal. The commit may be waiting for the very checkpoint that has failed.
const journalRepairTime = 30 * time.Second

// repairJournal runs a step that reads the journal. If that is damaged, it writes the content from memory to the tables, and
// repeats the step without the damaged files.
func (s *Store) repairJournal(db *pebbledb.DB, step func() error) error {
	damage := step()
	if !errors.Is(damage, pebbledb.ErrJournalDamaged) {
		return damage
	}
	ctx, cancel := context.WithTimeout(context.Background(), journalRepairTime)
	defer cancel()
	var in *instance
	_ = s.read("", func(pebbledb.Reader) error {
		if s.in.db == db {
			in = s.in
			in.wg.Add(1) // keeps the database open
		}
		return nil
	})
	if in == nil {
		return damage
	}
	defer in.wg.Done()
	err := in.reclaimer().flushDeletions(ctx)
	if d := in.journaled.Load(); err == nil && d != nil {
		d.releaseFlushed()
		if err = step(); err == nil {
			s.log.Error("a damaged journal was repaired from memory; check the disk", "error", damage)
			return nil
		}
	}
	s.ReportFailure(damage)
	return damage
}

// ReportFailure begins a repair if err says that the store, or a checkpoint of it, is damaged.
func (s *Store) ReportFailure(err error) {
	if IsFileDamaged(err) && !errors.Is(err, ErrRepaired) && s.Damage() == nil {
		s.Database().ReportDamage(err)
	}
}

func (s *Store) path(names ...string) string {
	return s.c.FS.PathJoin(append([]string{s.c.Dir}, names...)...)
}

func (s *Store) onDamage(err error) {
	if s.c.Repairs != nil && s.damage.CompareAndSwap(nil, &err) && s.isOpen.Load() {
		s.c.Repairs.OnDamage(err)
	}
}

// openFirstInstance completes what former processes have begun, and opens the database or an empty one in its place.
func (s *Store) openFirstInstance() (*instance, error) {
	if err := s.prepareDirectory(); err != nil {
		return nil, err
	}
	in, err := s.openInstance()
	if s.c.Repairs != nil && !s.needsRepair && IsFileDamaged(err) {
		s.log.Error("the message store is damaged and will be repaired; check the disk", "dir", s.c.Dir, "error", err)
		if err := pebbledb.MoveOut(s.c.FS, s.c.Dir, s.path(repairDir)); err != nil {
			return nil, err
		}
		return s.openFirstInstance()
	}
	s.isOpen.Store(true)
	if damage := s.Damage(); err == nil && damage != nil && !s.needsRepair { // found in the background meanwhile
		s.c.Repairs.OnDamage(damage)
	}
	return in, err
}

func (s *Store) prepareDirectory() error {
	fs := s.c.FS
	if err := pebbledb.FinishMoveOut(fs, s.c.Dir, s.path(repairDir)); err != nil {
		return err
	}
	if _, err := fs.Stat(s.path(repairDir)); s.c.Repairs != nil && !errors.Is(err, os.ErrNotExist) {
		allowed, readErr := atomicfile.Read(fs, s.path(repairDir, allowedFile))
		if err == nil && errors.Is(readErr, os.ErrNotExist) {
			s.needsRepair = true
			s.damage.Store(new(fmt.Errorf("%w: the database in %s waits for its second copy", pebbledb.ErrDamaged, s.path(repairDir))))
			return pebbledb.Remove(fs, s.c.Dir)
		}
		if err = cmp.Or(err, readErr); err == nil {
			err = s.repair(len(allowed) > 0)
		}
		if err != nil {
			return fmt.Errorf("could not repair the damaged files, which needs as much free space as they take: %w", err)
		}
	}
	for _, from := range []string{s.c.Replacement, s.path(rebuiltDir)} { // a rebuilt database includes the replica
		if from == "" {
			continue
		}
		if err := pebbledb.Replace(fs, s.c.Dir, from); err != nil {
			return fmt.Errorf("could not replace it with %s: %w", from, err)
		}
	}
	return nil
}

// repair leaves the new database in Config.Replacement or rebuiltDir.
func (s *Store) repair(isExact bool) error {
	r := rebuild{fs: s.c.FS, log: s.log}
	defer r.close()
	if err := r.openReplica(s.c.Replacement); IsDamaged(err) { // it has to be fetched again
		return errors.Join(err, s.c.FS.Remove(s.path(repairDir, allowedFile)), s.c.FS.RemoveAll(s.c.Replacement))
	} else if err != nil {
		return err
	}
	isComplete := isExact && r.isReplicaIntact
	if !isComplete {
		var err error
		if isComplete, err = r.run(s.path(repairDir), s.path(rebuiltDir)); err != nil {
			return err
		}
	}
	if isComplete {
		s.log.Warn("the message store was repaired, and no message was lost", "from_second_copy", r.replica != nil)
	} else {
		s.log.Error("the message store was repaired, but messages may be lost or be delivered again",
			"from_second_copy", r.replica != nil, "known_lost", r.lost, "damaged_files", s.path(quarantine.Name))
		if err := s.c.Repairs.OnLoss(); err != nil {
			return err
		}
	}
	return quarantine.Keep(s.c.FS, s.c.Dir, s.path(repairDir), "store", s.c.Repairs.KeepBytes)
}
