package journal

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
)

var seeds = flag.Uint64("seeds", 100, "crashes to try")

func testOptions(t testing.TB, fs vfs.FS) Options {
	must(t, atomicfile.MkdirAll(fs, "dir", 0o700))
	return Options{FS: fs, Dir: "dir", SegmentBytes: func() int64 { return 16 << 10 }}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// dataOf has one of few sizes, so that a record often begins where one of an earlier use did.
func dataOf(key uint64, version byte) []byte {
	return bytes.Repeat([]byte{byte(key) | 1, version}, []int{1, 500, 3000}[key%3])
}

func appendKeys(j *Journal, from, below uint64, version byte) {
	for key := from; key < below; key++ {
		data := dataOf(key, version)
		j.Append(key, data[:1], data[1:])
	}
}

// collect returns the function for Read or Salvage. It adds the version of each record to a map.
func collect(t testing.TB, versions map[uint64]byte) func(Record) error {
	return func(r Record) error {
		if _, isRepeated := versions[r.Key]; isRepeated || !bytes.Equal(r.Data, dataOf(r.Key, r.Data[1])) {
			t.Errorf("record %d is repeated or wrong", r.Key)
		}
		versions[r.Key] = r.Data[1]
		return nil
	}
}

func openAndRead(t testing.TB, o Options, from uint64) (*Journal, map[uint64]byte, error) {
	j, err := Open(o, from)
	if err != nil {
		return nil, nil, err
	}
	found := map[uint64]byte{}
	return j, found, j.Read(collect(t, found))
}

// life is a journal through several power failures. Each process writes its number as the version of its records.
type life struct {
	rng *rand.Rand
	// versions has the records from from on that may exist. Those below synced have to.
	versions     map[uint64]byte
	from, synced uint64
}

// runProcess writes, releases and truncates, and returns the disk as a power failure at some write has left it.
func (l *life) runProcess(t *testing.T, mem *vfs.MemFS, version byte) (image *vfs.MemFS) {
	left := l.rng.IntN(150)
	o := testOptions(t, mem)
	o.FS = faultfs.Wrap(mem, func(op errorfs.Op) error {
		if left--; left < 0 && image == nil && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			image = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: l.rng.IntN(101), RNG: l.rng})
		}
		if image != nil {
			return syscall.EIO
		}
		return nil
	})
	j, found, err := openAndRead(t, o, l.from)
	if j != nil {
		defer j.Close()
	}
	if image != nil {
		return image
	}
	must(t, err)
	next := l.from + uint64(len(found))
	for key := l.from; key < max(next, l.synced); key++ {
		if got, ok := found[key]; !ok || got != l.versions[key] {
			t.Fatalf("record %d has version %d (found: %v), want %d", key, got, ok, l.versions[key])
		}
	}
	for l.synced = next; image == nil; {
		next = l.step(j, next, version)
	}
	return image
}

func (l *life) step(j *Journal, next uint64, version byte) uint64 {
	switch p := l.rng.IntN(20); {
	case p == 0 && l.synced > l.from+1:
		l.from += l.rng.Uint64N(l.synced - l.from)
		j.Release(l.from)
	case p == 1 && l.synced == next && next > l.from:
		kept := l.from + l.rng.Uint64N(next-l.from)
		l.synced = kept + 1
		var after Record
		if j.Read(func(r Record) error {
			if r.Key == kept {
				after = r
			}
			return nil
		}) == nil && j.Truncate(after) == nil {
			for key := kept + 1; key < next; key++ {
				delete(l.versions, key)
			}
			return kept + 1
		}
	case p < 10:
		if j.Sync() == nil {
			l.synced = next
		}
	case p < 12:
		j.Write()
	default:
		appendKeys(j, next, next+1, version)
		l.versions[next] = version
		return next + 1
	}
	return next
}

func TestCrash(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			mem := vfs.NewCrashableMem()
			j, err := Create(testOptions(t, mem))
			must(t, err)
			j.Close()
			l := life{rng: rand.New(rand.NewPCG(seed, 0)), versions: map[uint64]byte{}}
			for version := range byte(6) {
				mem = l.runProcess(t, mem, version+1)
			}
		})
	}
}

// fillJournal writes records 0 to 99, and releases the first half.
func fillJournal(t *testing.T, o Options) *Journal {
	j, err := Create(o)
	must(t, err)
	for key := uint64(0); key < 100; key += 5 {
		appendKeys(j, key, key+5, 1)
		must(t, errors.Join(j.Sync(), j.Release(key/2)))
	}
	must(t, j.Release(50))
	return j
}

// The journal is not closed, so the synced place is as a crash of the process leaves it.
func TestDamageIsNeverTakenForTheEnd(t *testing.T) {
	intact := vfs.NewCrashableMem()
	defer fillJournal(t, testOptions(t, intact)).Close()
	paths := faultfs.ListFiles(intact, "dir")
	for seed := range int(*seeds) * 2 {
		path, damage := paths[seed/faultfs.Damages%len(paths)], faultfs.Damage(seed%faultfs.Damages)
		rng := rand.New(rand.NewPCG(uint64(seed), 0))
		fs := intact.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rng})
		must(t, damage.Apply(fs, path, rng))

		saved := map[uint64]byte{}
		loss, err := Salvage(fs, "dir", 50, collect(t, saved))
		must(t, err)
		if len(saved) < 50 && !loss.HasGap || saved[99] == 0 && !loss.HasLostEnd {
			t.Errorf("%s %s: the salvage has %d of 50 records, and reports %+v", path, damage, len(saved), loss)
		}
		if damage == faultfs.FlipBit && len(saved) < 49 {
			t.Errorf("%s: one bit has cost %d records", path, 50-len(saved))
		}
		j, found, err := openAndRead(t, testOptions(t, fs), 50)
		if len(found) < 50 && !errors.Is(err, ErrDamaged) {
			t.Errorf("%s %s: the journal has %d of 50 records, and the error %v", path, damage, len(found), err)
		}
		if j != nil {
			j.Close()
		}
	}
}

func TestFilesAreReused(t *testing.T) {
	created := map[string]bool{}
	o := testOptions(t, vfs.NewMem())
	o.FS = faultfs.Wrap(o.FS, func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && strings.HasSuffix(op.Path, ".log") {
			created[op.Path] = true
		} else if op.Kind == errorfs.OpRename {
			delete(created, op.Path)
		}
		return nil
	})
	j, err := Create(o)
	must(t, err)
	defer j.Close()
	for key := range uint64(2000) {
		appendKeys(j, key, key+1, 1)
		must(t, errors.Join(j.Sync(), j.Release(key-min(key, 10))))
	}
	if len(created) > 5 || j.Bytes() > 200<<10 {
		t.Errorf("the journal has created %d files, and takes %d KiB", len(created), j.Bytes()>>10)
	}
}

// The copy shares files with the original, which must not write them again.
func TestCopyOutlivesTheReuseOfItsOriginal(t *testing.T) {
	o := testOptions(t, vfs.NewMem())
	j := fillJournal(t, o)
	defer j.Close()
	appendKeys(j, 100, 101, 1)
	must(t, errors.Join(o.FS.MkdirAll("copy", 0o700), j.CopyTo("copy")))
	for key := uint64(101); key < 300; key++ {
		appendKeys(j, key, key+1, 2)
		must(t, errors.Join(j.Sync(), j.Release(key)))
	}
	o.Dir = "copy"
	copied, found, err := openAndRead(t, o, 50)
	must(t, err)
	defer copied.Close()
	if len(found) != 51 {
		t.Errorf("the copy has %d records, want 51", len(found))
	}
}

func TestPinnedRecordsAreNotReleased(t *testing.T) {
	j := fillJournal(t, testOptions(t, vfs.NewMem()))
	defer j.Close()
	defer j.Pin()()
	found := map[uint64]byte{}
	if must(t, errors.Join(j.Release(90), j.Read(collect(t, found)))); len(found) != 50 {
		t.Errorf("the journal has %d records, want 50", len(found))
	}
}

func TestNothingIsWrittenAfterAFailure(t *testing.T) {
	var failure error
	o := testOptions(t, vfs.NewMem())
	o.FS = faultfs.Wrap(o.FS, func(errorfs.Op) error { return failure })
	j := fillJournal(t, o)
	defer j.Close()
	appendKeys(j, 100, 101, 1)
	for _, failure = range []error{syscall.EIO, nil} {
		if err := j.Sync(); !errors.Is(err, syscall.EIO) {
			t.Errorf("Sync returns %v while the disk returns %v", err, failure)
		}
	}
}

// A real file system refuses direct writes that are not aligned, and the journal would then fall back without a sign.
func TestDirectWrites(t *testing.T) {
	o := Options{FS: vfs.Default, Dir: t.TempDir(), SegmentBytes: func() int64 { return 1 << 20 }, IsDirect: true}
	j, err := Create(o)
	must(t, err)
	wasDirect := j.writer.isDirect
	large := bytes.Repeat([]byte("large"), bufferBytes/2)
	want := [][]byte{{1}, large, {2, 3}, large[:blockBytes], {4}}
	for key, data := range want {
		j.Append(uint64(key), data, nil)
		must(t, j.Sync())
	}
	if j.writer.isDirect != wasDirect {
		t.Log("this file system needs more than the usual alignment")
	}
	j.Close()
	j, err = Open(o, 0)
	must(t, err)
	defer j.Close()
	var got [][]byte
	must(t, j.Read(func(r Record) error { got = append(got, r.Data); return nil }))
	if !slices.EqualFunc(got, want, bytes.Equal) {
		t.Errorf("the journal has %d records, or a wrong one", len(got))
	}
}

// FuzzRead overwrites a part of one file. Whatever it writes, no record is invented, and none is lost without an error.
func FuzzRead(f *testing.F) {
	f.Add(uint8(0), uint16(0), []byte{0xff, 0xff, 0xff, 0xff})
	f.Add(uint8(1), uint16(linkBytes), make([]byte, 100))
	f.Add(uint8(200), uint16(3), []byte("text"))
	f.Fuzz(func(t *testing.T, file uint8, offset uint16, patch []byte) {
		o := testOptions(t, vfs.NewMem())
		fillJournal(t, o).Close()
		paths := faultfs.ListFiles(o.FS, o.Dir)
		damaged, err := o.FS.OpenReadWrite(paths[int(file)%len(paths)], vfs.WriteCategoryUnspecified)
		must(t, err)
		_, err = damaged.WriteAt(patch, int64(offset))
		must(t, errors.Join(err, damaged.Close()))
		saved := map[uint64]byte{}
		loss, err := Salvage(o.FS, o.Dir, 50, collect(t, saved))
		if must(t, err); len(saved) > 50 || len(saved) < 50 && !loss.HasGap {
			t.Errorf("the salvage has %d of 50 records, and reports %+v", len(saved), loss)
		}
		j, found, err := openAndRead(t, o, 50)
		if len(found) != 50 && !errors.Is(err, ErrDamaged) {
			t.Errorf("the journal has %d of 50 records, and the error %v", len(found), err)
		}
		if j != nil {
			j.Close()
		}
	})
}
