package simulation

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
)

// Disk is a disk in memory that can lose power and become full. It is the meta.Disk of one process.
// The next process gets the remaining content.
type Disk struct {
	mem     *vfs.MemFS
	fs      vfs.FS // view of mem for the process
	defects *defects
	// cut is called, once, in the middle of the next write to be synced.
	cut atomic.Pointer[func()]
}

// defects are the faults of a disk. They outlast a crash of its host.
type defects struct {
	// schedule decides which operations are slow or fail. name identifies the disk there.
	schedule *schedule
	name     string
	syncTime time.Duration // see Options.SyncTime
	isSteady bool          // see Options.HasSteadySyncs

	// metadataDelay is added to each synced write of the Raft log.
	metadataDelay atomic.Int64

	full atomic.Bool
	// badReads and badWrites are the percentages of the message store's reads and writes that fail. The
	// metadata is spared: Raft panics if it cannot read its log, which would end the whole test.
	badReads, badWrites atomic.Int32
	// suspended spares the message store while a broker opens it.
	suspended atomic.Bool
	// hasFailed is set by each error, and cleared when the error is recorded as evidence.
	hasFailed atomic.Bool
	hang      atomic.Pointer[hang]
}

func newDisk(mem *vfs.MemFS, defects *defects) *Disk {
	d := &Disk{mem: mem, defects: defects}
	d.fs = slowSyncs{faultfs.Wrap(shortPadding{mem}, d.inject), defects}
	return d
}

// slowSyncs is a pebbledb.SlowFS.
type slowSyncs struct {
	vfs.FS
	defects *defects
}

var _ pebbledb.SlowFS = slowSyncs{}

// Delay takes up to half of the sync time. One delay in a hundred is ten times as long, so that a disk is overtaken by several
// exchanges over the network.
func (fs slowSyncs) Delay(dir string) {
	d := fs.defects
	if strings.HasPrefix(dir, dataDir+"/meta") {
		time.Sleep(time.Duration(d.metadataDelay.Load()) / 2)
	}
	if d.syncTime == 0 || d.isSteady {
		time.Sleep(d.syncTime / 2)
		return
	}
	g := d.schedule.find(d.name + dir)
	delay := g.duration(d.syncTime / 2)
	if g.number(100) == 0 {
		delay *= 10
	}
	time.Sleep(delay)
}

// shortPadding shortens the zeros with which pebbledb extends a log in advance. Each sync in memory copies the whole
// file, so they took a tenth of the time of a simulation.
type shortPadding struct{ vfs.FS }

func (fs shortPadding) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, c)
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return paddedLog{f}, nil
}

type paddedLog struct{ vfs.File }

// WriteAt is only called for the padding.
func (f paddedLog) WriteAt(zeros []byte, offset int64) (int, error) {
	_, err := f.File.WriteAt(zeros[:min(len(zeros), 16<<10)], offset)
	return len(zeros), err
}

// inject is called before each operation of the process.
func (d *Disk) inject(op errorfs.Op) error {
	switch op.Kind {
	case errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpFileSyncTo:
		d.defects.hang.Load().await(op.Path)
		if cut := d.cut.Swap(nil); cut != nil {
			(*cut)()
		}
	case errorfs.OpCreate, errorfs.OpMkdirAll, errorfs.OpFileWrite, errorfs.OpFileWriteAt, errorfs.OpFilePreallocate:
		if d.defects.full.Load() {
			d.defects.hasFailed.Store(true)
			return fmt.Errorf("%s: %w", op.Path, syscall.ENOSPC)
		}
		return d.failSometimes(op.Path, d.defects.badWrites.Load())
	case errorfs.OpFileRead, errorfs.OpFileReadAt:
		return d.failSometimes(op.Path, d.defects.badReads.Load())
	default:
	}
	return nil
}

// failSometimes returns an I/O error for a percentage of the operations on the message store.
func (d *Disk) failSometimes(path string, percent int32) error {
	if percent == 0 || d.defects.suspended.Load() || !strings.HasPrefix(path, dataDir+"/messages") {
		return nil
	}
	if d.defects.schedule.find(d.defects.name).number(100) >= int(percent) {
		return nil
	}
	d.defects.hasFailed.Store(true)
	return fmt.Errorf("%s: %w", path, syscall.EIO)
}

// FS implements meta.Disk.
func (d *Disk) FS() vfs.FS { return d.fs }

// AfterKill returns the disk for the process after a killed one. It has all written data.
func (d *Disk) AfterKill(rng *rand.Rand) *Disk {
	syncNames(d.mem, "/")
	return newDisk(d.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rng}), d.defects)
}

// tearWithin is how long the power waits for a write that it can tear.
const tearWithin = 20 * time.Millisecond

// AfterPowerLoss returns the disk after a power failure: synced data, and some of the rest, in
// pieces of 4 KiB. The power fails in the middle of a write if there is one soon.
func (d *Disk) AfterPowerLoss(rng *rand.Rand) *Disk {
	left := make(chan *vfs.MemFS, 1)
	cut := func() {
		left <- d.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: []int{0, 0, 50}[rng.IntN(3)], RNG: rng})
	}
	d.cut.Store(&cut)
	late := time.NewTimer(tearWithin)
	defer late.Stop()
	select {
	case mem := <-left:
		return newDisk(mem, d.defects)
	case <-late.C:
	}
	if d.cut.Swap(nil) != nil {
		cut()
	}
	return newDisk(<-left, d.defects)
}

// syncNames makes the names of all files, and that some are gone, last.
func syncNames(mem *vfs.MemFS, dir string) {
	names, err := mem.List(dir)
	if err != nil {
		return // not a directory, or gone
	}
	_ = atomicfile.SyncDir(mem, dir)
	for _, n := range names {
		path := mem.PathJoin(dir, n)
		if info, err := mem.Stat(path); err == nil && info.IsDir() {
			syncNames(mem, path)
		}
	}
}

// OpenSnapshots implements meta.Disk.
func (d *Disk) OpenSnapshots(dir string, keep int, _ hclog.Logger) (raft.SnapshotStore, error) {
	dir = d.fs.PathJoin(dir, "snapshots")
	return &snapshots{fs: d.fs, dir: dir, keep: keep}, atomicfile.MkdirAll(d.fs, dir, 0o700)
}

// snapshots keeps each snapshot in one file: a line that describes it, and the
// content.
type snapshots struct {
	fs   vfs.FS
	dir  string
	keep int
}

// Create implements raft.SnapshotStore.
func (s *snapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, ci uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &sink{store: s, meta: raft.SnapshotMeta{
		Version: v, ID: fmt.Sprintf("%08d-%08d", term, index), Index: index, Term: term, Configuration: c, ConfigurationIndex: ci,
	}}, nil
}

// List implements raft.SnapshotStore, newest first.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	names, err := s.fs.List(s.dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	slices.Reverse(names)
	var out []*raft.SnapshotMeta
	for _, n := range names {
		if id, ok := strings.CutSuffix(n, ".snap"); ok && len(out) < s.keep {
			m, _, err := s.read(id)
			if err == nil { // like Raft's own store
				out = append(out, &m.SnapshotMeta)
			}
		}
	}
	return out, nil
}

// snapshotHead is the first line of a file.
type snapshotHead struct {
	raft.SnapshotMeta
	CRC uint32
}

func (s *snapshots) read(id string) (*snapshotHead, []byte, error) {
	b, err := atomicfile.Read(s.fs, s.fs.PathJoin(s.dir, id+".snap"))
	if err != nil {
		return nil, nil, err
	}
	head, body, _ := bytes.Cut(b, []byte("\n"))
	m := new(snapshotHead)
	return m, body, json.Unmarshal(head, m)
}

// Open implements raft.SnapshotStore.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	m, b, err := s.read(id)
	if err != nil {
		return nil, nil, err
	}
	if m.CRC != crc32.ChecksumIEEE(b) {
		return nil, nil, errors.New("CRC mismatch")
	}
	return &m.SnapshotMeta, io.NopCloser(bytes.NewReader(b)), nil
}

type sink struct {
	store *snapshots
	meta  raft.SnapshotMeta
	buf   bytes.Buffer
	done  bool
}

// ID implements raft.SnapshotSink.
func (s *sink) ID() string { return s.meta.ID }

// Write implements io.Writer.
func (s *sink) Write(b []byte) (int, error) { return s.buf.Write(b) }

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error { s.done = true; return nil }

// Close implements io.Closer: the snapshot is there from now on.
func (s *sink) Close() error {
	if s.done {
		return nil
	}
	s.done, s.meta.Size = true, int64(s.buf.Len())
	head, err := json.Marshal(snapshotHead{s.meta, crc32.ChecksumIEEE(s.buf.Bytes())})
	if err != nil {
		return err
	}
	head = append(head, '\n')
	return atomicfile.Replace(s.store.fs, s.store.fs.PathJoin(s.store.dir, s.meta.ID+".snap"), append(head, s.buf.Bytes()...))
}
