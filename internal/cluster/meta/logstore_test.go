package meta

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// fullDisk is the disk of the operating system, without free space while full is set.
type fullDisk struct {
	Disk
	full *atomic.Bool
}

// FS implements Disk.
func (d fullDisk) FS() vfs.FS {
	return faultfs.Wrap(d.Disk.FS(), func(op errorfs.Op) error {
		if d.full.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			return fmt.Errorf("%s: %w", op.Path, syscall.ENOSPC)
		}
		return nil
	})
}

// TestFullDisk: a lone node survives a disk that is full for a while. It commits again without a
// restart, and has all changes that it had answered.
func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		n := newNetwork(t).node(1).start(func(c *Config) { c.Disk, c.NetsplitGrace = fullDisk{SystemDisk(), &full}, time.Second })
		register := func(i int) error {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			_, err := n.store.Register(ctx, durable(fmt.Sprint("c", i)), Options{WithoutQuorum: i%2 == 0})
			return err
		}
		var answered []int
		for i := range 60 {
			full.Store(i%20 > 10)
			if i%20 == 0 {
				time.Sleep(3 * time.Second) // the log tries again every 2 s
			}
			switch err := register(i); {
			case err == nil:
				answered = append(answered, i)
			case i%20 <= 10:
				t.Errorf("registration %d with room on the disk: %v", i, err)
			}
		}
		full.Store(false)
		time.Sleep(3 * time.Second)
		if err := register(60); err != nil {
			t.Error("after the last time: ", err)
		}
		n.crash()
		n.start()
		poll.Until(t, "the node leads again", func() bool { return n.store.Status().Quorum && !n.store.Status().Provisional })
		for _, i := range answered {
			if _, ok := n.store.Session(sid(fmt.Sprint("c", i))); !ok {
				t.Errorf("registration %d was answered and is lost", i)
			}
		}
		select {
		case err := <-n.fatal:
			t.Error("the node had to stop: ", err)
		default:
		}
	})
}

// TestLeaderWithFullDisk: the other members replace a leader whose disk is full within two seconds,
// and it follows them once there is space. Time passes only while all goroutines wait, so a busy
// machine has no influence.
func TestLeaderWithFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full := map[string]*atomic.Bool{}
		nodes := cluster(t, 3, func(c *Config) {
			if full[c.Name] == nil {
				full[c.Name] = &atomic.Bool{}
			}
			c.Disk = fullDisk{SystemDisk(), full[c.Name]}
		})
		old := leaderOf(t, nodes)
		rest := except(nodes, old)
		began := time.Now()
		full[old.store.cfg.Name].Store(true)
		first := mustRegister(t, rest[0], durable("c"), Options{}).Index
		if err := rest[0].store.WaitVisible(t.Context(), first); err != nil {
			t.Fatal(err)
		}
		took := time.Since(began)
		t.Logf("a client of another node waited for %v", took)
		if took > 2*time.Second {
			t.Errorf("nothing was written and visible for %v", took)
		}
		index := mustRegister(t, rest[1], durable("d"), Options{}).Index
		full[old.store.cfg.Name].Store(false)
		if err := old.store.WaitApplied(t.Context(), index); err != nil {
			t.Error(err)
		}
		mustRegister(t, old, durable("e"), Options{})
	})
}

// TestUnfinishedSnapshotsAreRemoved: incomplete snapshots of ended processes would fill the disk.
func TestUnfinishedSnapshotsAreRemoved(t *testing.T) {
	n := newNetwork(t).node(1).start()
	part := filepath.Join(n.dir, raftDir, "snapshots", "2-1-1.tmp")
	n.crash()
	if err := errors.Join(os.MkdirAll(part, 0o700), os.WriteFile(filepath.Join(part, "state.bin"), make([]byte, 1000), 0o600)); err != nil {
		t.Fatal(err)
	}
	n.start()
	if _, err := os.Stat(part); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the unfinished snapshot is still there: %v", err)
	}
}

// refusing is a snapshot store without free space.
type refusing struct{ raft.SnapshotStore }

func (refusing) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	return nil, syscall.ENOSPC
}

type refusingDisk struct {
	Disk
	full *atomic.Bool
}

func (d refusingDisk) OpenSnapshots(dir string, keep int, log hclog.Logger) (raft.SnapshotStore, error) {
	s, err := d.Disk.OpenSnapshots(dir, keep, log)
	if d.full.Load() {
		return refusing{s}, err
	}
	return s, err
}

// TestFailedSnapshotDoesNotCount: after a failed snapshot the next one is due at once, and the one
// at the stop is still written.
func TestFailedSnapshotDoesNotCount(t *testing.T) {
	var full atomic.Bool
	full.Store(true)
	n := newNetwork(t).node(1).start(func(c *Config) { c.Disk = refusingDisk{SystemDisk(), &full} })
	m := &message.Message{Topic: "t", Payload: make([]byte, 1<<20), Retain: true}
	if _, err := n.store.SetRetained(t.Context(), m, Options{}); err != nil {
		t.Fatal(err)
	}
	logged := n.store.raftNode.loggedBytes.Load()
	if err := n.store.raftNode.raft.Snapshot().Error(); !errors.Is(err, syscall.ENOSPC) && err == nil {
		t.Fatal("a snapshot was written without room")
	}
	f := n.store.raftNode
	if got := f.loggedBytes.Load(); got != logged || logged < 1<<20 {
		t.Errorf("%d bytes count as logged after a failed snapshot, %d before", got, logged)
	}
	if due, _ := f.isSnapshotDue(1 << 10); !due {
		t.Error("no snapshot is due after one that has failed")
	}
}

// TestLogBehindSnapshot: a process that ends after it has received a snapshot, and before it has
// cleared its log, still gets the entries behind the snapshot.
func TestLogBehindSnapshot(t *testing.T) {
	fs := vfs.NewMem()
	l, err := openLog("raft", raftlog.Config{FS: fs, Logger: newStore(Config{}).log})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	snaps := raft.NewInmemSnapshotStore()
	for i := range uint64(5) {
		if err := l.StoreLog(&raft.Log{Index: i + 1}); err != nil {
			t.Fatal(err)
		}
	}
	for _, index := range []uint64{5, 9} {
		sink, err := snaps.Create(raft.SnapshotVersionMax, index, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(sink.Close(), dropOutdatedLog(l, snaps), l.StoreLog(&raft.Log{Index: index + 1})); err != nil {
			t.Errorf("snapshot at %d: %v", index, err)
		}
	}
}
