package msgstore

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
)

func randomMessage(seq uint64) *message.Message {
	m := msg(seq, 1000)
	rand.NewChaCha8([32]byte{byte(seq), byte(seq >> 8)}).Read(m.Payload)
	return m
}

// damagedQueue is the length of the queue of fillForDamage. The first ten messages are consumed.
const damagedQueue = 300

// fillForDamage leaves two thirds of a queue in tables, and the rest in the journal.
func fillForDamage(t *testing.T) *vfs.MemFS {
	fs := vfs.NewCrashableMem()
	atomicfile.MkdirAll(fs, "store", 0o700)
	for part := range uint64(3) {
		s := open(t, testConfig(fs))
		for seq := part * 100; seq < part*100+100; seq++ {
			mustCommit(t, s, func(b *Batch) {
				if b.Enqueue(sid("a"), seq, randomMessage(seq), Entry{QoS: 2}); seq/10 == 10 {
					b.Dequeue(sid("a"), seq-100)
				}
			})
		}
		if part == 2 { // an orderly end would empty the journal
			fs = fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
		}
		closeStore(t, s)
	}
	return fs
}

// flipPayload flips a bit of a message in all files with a suffix.
func flipPayload(t *testing.T, fs vfs.FS, suffix string, seq uint64) {
	found := false
	for _, path := range faultfs.ListFiles(fs, "store") {
		b, _ := atomicfile.Read(fs, path)
		if at := bytes.LastIndex(b, randomMessage(seq).Payload[:16]); at >= 0 && strings.HasSuffix(path, suffix) {
			f, _ := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
			f.WriteAt([]byte{b[at] ^ 1}, int64(at))
			found = errors.Join(f.Sync(), f.Close()) == nil
		}
	}
	if !found {
		t.Fatalf("message %d is in no %s file", seq, suffix)
	}
}

// openRepaired opens a store as often as a broker without a second copy would.
func openRepaired(fs vfs.FS, isReported *bool) (*Store, error) {
	c := testConfig(fs)
	c.Repairs = &Repairs{OnDamage: func(error) {}, OnLoss: func() error { *isReported = true; return nil }, KeepBytes: 1 << 30}
	for range 3 {
		s, err := Open(c)
		if err != nil {
			return nil, err
		}
		damage := s.Verify(pebbledb.Unpaced)
		if damage == nil {
			return s, nil
		}
		if s.ReportFailure(damage); s.NeedsRepair() {
			err = s.AllowRepair(false)
		}
		if err = errors.Join(err, s.Close()); err != nil {
			return nil, err
		}
	}
	return nil, errors.New("the store is still damaged")
}

// countLost repairs the store of fillForDamage and checks its content.
func countLost(t *testing.T, fs vfs.FS, isReported bool) int {
	t.Helper()
	s, err := openRepaired(fs, &isReported)
	if err != nil {
		t.Fatal(err)
	}
	defer closeStore(t, s)
	page, err := s.ReadQueue(sid("a"), 0, damagedQueue)
	if err = errors.Join(err, audit(s)); err != nil {
		t.Fatal(err)
	}
	lost := damagedQueue - 10
	for _, st := range page {
		if !bytes.Equal(st.Message.Payload, randomMessage(st.Seq).Payload) {
			t.Fatalf("message %d has a wrong payload", st.Seq)
		} else if st.Seq >= 10 {
			lost--
		}
	}
	if !isReported && (lost > 0 || len(page) != damagedQueue-10) {
		t.Fatalf("the queue has %d messages and has lost %d, without a report", len(page), lost)
	}
	return lost
}

func TestOnlyUnreadableMessagesAreLost(t *testing.T) {
	fs := fillForDamage(t)
	flipPayload(t, fs, ".sst", 30)
	flipPayload(t, fs, ".sst", 70)
	flipPayload(t, fs, ".log", 250)
	if lost := countLost(t, fs, false); lost < 3 || lost > 2*blockBytes/1000+1 {
		t.Errorf("two blocks and one batch are damaged, and %d messages are lost", lost)
	}
}

func TestEveryLossIsReported(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	intact := fillForDamage(t)
	paths := slices.DeleteFunc(faultfs.ListFiles(intact, "store"), func(path string) bool { return strings.HasSuffix(path, "LOCK") })
	for seed := range int(*seeds) / 3 {
		path, d := paths[seed/faultfs.Damages%len(paths)], faultfs.Damage(seed%faultfs.Damages)
		t.Run(fmt.Sprint(seed, " ", path, " ", d), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(uint64(seed), 0))
			fs := intact.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rng})
			if err := d.Apply(fs, path, rng); err != nil {
				t.Fatal(err)
			}
			if lost := countLost(t, fs, false); lost > 0 && !strings.HasSuffix(path, ".sst") && !strings.HasSuffix(path, ".log") {
				t.Errorf("%d messages are lost, although the file has none", lost)
			}
		})
	}
}

func TestRepairSurvivesPowerFailure(t *testing.T) {
	mem := fillForDamage(t)
	flipPayload(t, mem, ".log", 250)
	var syncs atomic.Int32
	crashes := make(chan *vfs.MemFS, 1000)
	fs := faultfs.Wrap(mem, func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync && syncs.Add(1)%5 == 0 {
			crashes <- mem.CrashClone(vfs.CrashCloneCfg{})
		}
		return nil
	})
	countLost(t, fs, false)
	close(crashes)
	for crashed := range crashes {
		if lost := countLost(t, crashed, true); lost != 1 {
			t.Errorf("%d messages are lost, want 1", lost)
		}
	}
}

func TestDamagedLogIsRepairedFromMemory(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, testConfig(fs))
	mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("a"), 1, randomMessage(1), Entry{QoS: 2}) })
	flipPayload(t, fs, ".log", 1)
	damage := s.Verify(pebbledb.Unpaced)
	if !IsDamaged(damage) || !errors.Is(damage, ErrRepaired) {
		t.Errorf("the damage is reported as %v", damage)
	}
	s.ReportFailure(damage)
	if err := s.Verify(pebbledb.Unpaced); err != nil {
		t.Error(err)
	}
	closeStore(t, s)
	s = open(t, testConfig(fs))
	defer closeStore(t, s)
	if got := seqs(t, s, sid("a")); len(got) != 1 {
		t.Errorf("the queue has %v", got)
	}
}
