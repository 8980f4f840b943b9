package meta

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// memoryDisk has its files in memory, except for the snapshots.
type memoryDisk struct {
	Disk
	mem *vfs.MemFS
}

// FS implements Disk.
func (d memoryDisk) FS() vfs.FS { return d.mem }

// TestWhatACrashMayTakeAlong reads the disk of a lone node in the state in which a crash would
// leave it.
func TestWhatACrashMayTakeAlong(t *testing.T) {
	ctx := t.Context()
	disk := memoryDisk{SystemDisk(), vfs.NewCrashableMem()}
	n := newNetwork(t).node(1).start(func(c *Config) { c.Disk = disk })
	register := func(r RegisterRequest) message.Epoch {
		t.Helper()
		reg, err := n.store.Register(ctx, r, Options{})
		if err != nil {
			t.Fatal(err)
		}
		return reg.Epoch
	}
	waits := func() bool { // a power failure would take an entry
		t.Helper()
		left, err := openLog(filepath.Join(n.dir, raftDir), raftlog.Config{FS: disk.mem.CrashClone(vfs.CrashCloneCfg{}), Logger: n.store.log})
		if err != nil {
			t.Fatal(err)
		}
		had, err := left.LastIndex()
		last, err2 := n.store.raftNode.log.LastIndex()
		if err := errors.Join(err, err2, left.Close()); err != nil {
			t.Fatal(err)
		}
		return had < last
	}
	for _, id := range []string{"kept", "wiped", "ended"} {
		register(durable(id))
	}
	ended := register(RegisterRequest{ID: sid("ended"), Durable: true, Expiry: 3600})
	for range 10 {
		e := register(RegisterRequest{ID: sid("passing"), CleanStart: true})
		if _, err := n.store.EndRegistration(ctx, EndRegistrationRequest{ID: sid("passing"), Epoch: e}); err != nil {
			t.Fatal(err)
		}
		if !waits() {
			t.Error("a clean session was written to the disk")
		}
	}
	register(RegisterRequest{ID: sid("wiped"), CleanStart: true})
	if waits() {
		t.Error("a clean start that ended a durable session is not on disk")
	}
	if _, err := n.store.EndRegistration(ctx, EndRegistrationRequest{ID: sid("ended"), Epoch: ended}); err != nil {
		t.Fatal(err)
	}
	if waits() {
		t.Error("the end of a durable session is not on disk")
	}
	register(RegisterRequest{ID: sid("with a will"), CleanStart: true, EpochOnDisk: true})
	if waits() {
		t.Error("an epoch that is recorded elsewhere is not on disk")
	}
	register(RegisterRequest{ID: sid("announced"), CleanStart: true, IsAnnounced: true})
	if waits() {
		t.Error("a connection that subscribers know of is not on disk")
	}
	register(RegisterRequest{ID: sid("passing"), CleanStart: true})

	left := newNetwork(t).node(1)
	left.incarnation, left.dir = n.incarnation, n.dir
	left.start(func(c *Config) { c.Disk = memoryDisk{SystemDisk(), disk.mem.CrashClone(vfs.CrashCloneCfg{})} })
	poll.Until(t, "the node reads its log", func() bool { return left.store.Status().Quorum })
	for id, want := range map[string]bool{"kept": true, "wiped": false, "ended": false, "passing": false} {
		if s, ok := left.store.Session(sid(id)); ok && s.Durable != want || !ok && want {
			t.Errorf("session %q after the crash: there %v, want a durable one %v", id, ok, want)
		}
	}
}
