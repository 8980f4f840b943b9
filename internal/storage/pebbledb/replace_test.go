package pebbledb_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// The power fails at each step in turn. Both databases have a file with the name 000002.log.
func TestReplaceSurvivesPowerFailure(t *testing.T) {
	const dir, from = "/store", "/store/replicas/fetched"
	for step, isDone := 0, false; !isDone; step++ {
		mem := vfs.NewCrashableMem()
		writeFiles(t, mem, dir, "old", "000002.log", "000004.sst", "MANIFEST-000001", "notes.log")
		writeFiles(t, mem, from, "new", "000002.log", "000007.sst", "marker.manifest.000001.MANIFEST-000003")
		left := step
		isDone = pebbledb.Replace(errorfs.Wrap(mem, errorfs.InjectorFunc(func(errorfs.Op) error {
			if left--; left < 0 {
				return errorfs.ErrInjected
			}
			return nil
		})), dir, from) == nil
		mem = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(1, uint64(step)))})
		if err := pebbledb.Replace(mem, dir, from); err != nil {
			t.Fatalf("step %d: %v", step, err)
		}
		names, _ := mem.List(dir)
		slices.Sort(names)
		if want := []string{"000002.log", "000007.sst", "marker.manifest.000001.MANIFEST-000003", "notes.log", "replicas"}; !slices.Equal(names, want) {
			t.Fatalf("step %d: the directory has %v, want %v", step, names, want)
		}
		if text, _ := atomicfile.Read(mem, dir+"/000002.log"); string(text) != "new" {
			t.Fatalf("step %d: the log is %q", step, text)
		}
	}
}

func writeFiles(t *testing.T, fs vfs.FS, dir, text string, names ...string) {
	t.Helper()
	if err := atomicfile.MkdirAll(fs, dir, 0o750); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if err := atomicfile.Replace(fs, fs.PathJoin(dir, name), []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
}
