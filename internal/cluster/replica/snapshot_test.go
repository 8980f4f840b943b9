package replica

import (
	"archive/tar"
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

func writeFile(t *testing.T, fs vfs.FS, dir, name string, content []byte) {
	t.Helper()
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := atomicfile.Replace(fs, fs.PathJoin(dir, name), bytes.Clone(content)); err != nil {
		t.Fatal(err)
	}
}

func acceptAll() error { return nil }

func TestArchiveHasTheAnnouncedSize(t *testing.T) {
	fs := vfs.NewMem()
	sizes := map[string]int{"empty": 0, "block": tarBlock, "odd": tarBlock + 1, "sync": syncBytes, "large": 2*syncBytes + 7}
	for name, size := range sizes {
		writeFile(t, fs, "from", name, bytes.Repeat([]byte{name[0]}, size))
	}
	headers, size, err := listFiles(fs, "from")
	var b bytes.Buffer
	if err != nil || writeArchive(&b, fs, "from", headers) != nil || int64(b.Len()) != size {
		t.Fatalf("announced %d bytes and wrote %d: %v", size, b.Len(), err)
	}
	if extractArchive(bytes.NewReader(b.Bytes()[:size/2]), fs, "cut", acceptAll) == nil {
		t.Error("half an archive was accepted")
	}
	if err := extractArchive(&b, fs, "to", acceptAll); err != nil {
		t.Fatal(err)
	}
	for name, size := range sizes {
		if got, err := atomicfile.Read(fs, "to/"+name); err != nil || !bytes.Equal(got, bytes.Repeat([]byte{name[0]}, size)) {
			t.Errorf("%s has %d bytes: %v", name, len(got), err)
		}
	}
}

func TestNewRateAppliesToARunningCopy(t *testing.T) {
	for perSecond, want := range map[int64]time.Duration{0: time.Minute, copyBlock: time.Minute + 9*time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			w := limitRate(t.Context(), io.Discard, func() Settings {
				if time.Since(began) < time.Minute {
					return Settings{Rate: 1}
				}
				return Settings{Rate: perSecond}
			})
			for range 10 { // the first block does not wait
				if _, err := w.Write(make([]byte, copyBlock)); err != nil {
					t.Fatal(err)
				}
			}
			if took := time.Since(began); (took - want).Abs() > time.Second {
				t.Errorf("with a new rate of %d the copy took %v, want %v", perSecond, took, want)
			}
		})
	}
}

func TestArchiveCannotLeaveItsDirectory(t *testing.T) {
	for _, name := range []string{"../x", "/x", ".."} {
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		if w.WriteHeader(&tar.Header{Name: name}) != nil || w.Close() != nil {
			t.Fatal("could not write the archive")
		}
		if extractArchive(&b, vfs.NewMem(), "a/b", acceptAll) == nil {
			t.Errorf("%q was accepted", name)
		}
	}
}

func TestInterruptedReplacementKeepsTheFormerReplica(t *testing.T) {
	cfg := &Config{FS: vfs.NewMem(), Dir: "replicas"}
	path := replicaPath(cfg, 7)
	writeFile(t, cfg.FS, path+formerSuffix, "data", []byte("former"))
	writeFile(t, cfg.FS, temporaryPath(cfg, "incoming"), "data", []byte("incomplete"))
	nodes, err := cleanDirectory(cfg)
	if err != nil || len(nodes) != 1 || nodes[0] != 7 || restoreFormer(cfg, path) != nil {
		t.Fatalf("found %v: %v", nodes, err)
	}
	got, _ := atomicfile.Read(cfg.FS, path+"/data")
	if names, _ := cfg.FS.List(cfg.Dir); string(got) != "former" || len(names) != 1 {
		t.Errorf("the replica has %q, and the directory %v", got, names)
	}
}
