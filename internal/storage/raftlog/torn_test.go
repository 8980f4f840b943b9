package raftlog_test

import (
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

var tornEvery = flag.Int("torn-every", 16, "pages of 4 KiB between two places where a write is torn")

// image is the content of each file of a directory.
type image map[string][]byte

func readImage(t *testing.T, fs vfs.FS, dir string) image {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	im := image{}
	for _, n := range names {
		if im[n], err = atomicfile.Read(fs, fs.PathJoin(dir, n)); err != nil {
			t.Fatal(err)
		}
	}
	return im
}

func (im image) write(t *testing.T, dir string) vfs.FS {
	t.Helper()
	fs := vfs.NewMem()
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for n, b := range im {
		f, err := fs.Create(fs.PathJoin(dir, n), vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.Copy(f, strings.NewReader(string(b))); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return fs
}

// A crash tears the write that is under way at any 4 KiB of the last megabyte: every
// entry that was stored before it is there, and the log goes on.
func TestTornWrite(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	const megabyte, page = 1 << 20, 4 << 10
	fs := vfs.NewMem()
	l, err := raftlog.Open(raftlog.Config{FS: fs, Dir: "log", MemTableBytes: 3 * megabyte})
	if err != nil {
		t.Fatal(err)
	}
	var name string
	var sizes []int // of the write-ahead log, after each entry
	var former []byte
	const syncedFile = "marker.synced.000001.sizes"
	synced := [][]byte{nil} // its content, by the number of entries
	size := func() int {
		names, err := fs.List("log")
		if err != nil {
			t.Fatal(err)
		}
		logs := slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, ".log") })
		last := slices.Max(logs)
		if last != name { // what a file that is used again holds behind its end
			if b, err := atomicfile.Read(fs, fs.PathJoin("log", name)); name != "" && err == nil {
				former = b
			}
			name = last
		}
		info, err := fs.Stat(fs.PathJoin("log", last))
		if err != nil {
			t.Fatal(err)
		}
		return int(info.Size())
	}
	for i := uint64(1); i < 4000; i++ {
		n := []int{20, 700, 9000, 70000}[i%4]
		if err := l.StoreLog(&raft.Log{Index: i, Term: i, Data: make([]byte, n)}); err != nil {
			t.Fatal(err)
		}
		b, _ := atomicfile.Read(fs, "log/"+syncedFile)
		synced = append(synced, b)
		if sizes = append(sizes, size()); len(former) > 0 && sizes[i-1] > megabyte+megabyte/2 {
			break
		}
	}
	whole := readImage(t, fs, "log")
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	last := sizes[len(sizes)-1]
	if len(former) == 0 || last <= megabyte {
		t.Fatalf("the last file has %d bytes, the one before %d", last, len(former))
	}
	for cut := (last - megabyte) / page * page; cut < last; cut += *tornEvery * page {
		stored := len(sizes)
		for stored > 0 && sizes[stored-1] > cut {
			stored--
		}
		for what, rest := range map[string][]byte{"nothing": nil, "zeros": make([]byte, last-cut), "former content": former[min(cut, len(former)):]} {
			im := image{}
			maps.Copy(im, whole)
			im[syncedFile] = synced[stored]
			im[name] = append(slices.Clone(whole[name][:cut]), rest...)
			if err := checkTorn(im.write(t, "log"), uint64(stored)); err != nil {
				t.Fatalf("cut at %d of %d, %s behind: %v", cut, last, what, err)
			}
		}
	}
}

func checkTorn(fs vfs.FS, stored uint64) error {
	l, err := raftlog.Open(raftlog.Config{FS: fs, Dir: "log"})
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }()
	last, err := l.LastIndex()
	if err != nil || last < stored {
		return fmt.Errorf("%d entries of %d: %w", last, stored, err)
	}
	for i := uint64(1); i <= last; i++ {
		var e raft.Log
		if err := l.GetLog(i, &e); err != nil || e.Term != i {
			return fmt.Errorf("entry %d has term %d: %w", i, e.Term, err)
		}
	}
	return l.StoreLog(&raft.Log{Index: last + 1})
}
