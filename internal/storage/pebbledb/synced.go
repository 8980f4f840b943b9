package pebbledb

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// syncedFile records how far the newest logs and manifests have been synced. Pebble takes the first bad record in these
// files for a write that a power failure has torn, and silently ignores the rest. That is correct only behind the synced part.
//
// The file is written after each fsync, and is itself synced only by Close. It may therefore be outdated or invalid after
// a power failure, but never reports too much. It is named like Pebble's markers so that older versions delete it together with
// the database.
const syncedFile = "marker.synced.000001.sizes"

// syncedSize is the synced part of the file with a number. Number 0 is an unused entry.
type syncedSize struct {
	Number uint64
	Size   int64
}

// syncedSizes is the content of syncedFile, where a CRC-32 follows it.
type syncedSizes struct {
	Manifests [2]syncedSize
	Logs      [8]syncedSize
}

// setSize changes the entry of a file, or replaces that of the oldest one.
func setSize(list []syncedSize, s syncedSize) {
	oldest := 0
	for i, e := range list {
		if e.Number == s.Number {
			list[i] = s
			return
		}
		if e.Number < list[oldest].Number {
			oldest = i
		}
	}
	list[oldest] = s
}

func findSize(list []syncedSize, number uint64) int64 {
	for _, e := range list {
		if e.Number == number {
			return e.Size
		}
	}
	return 0
}

func (s *syncedSizes) appendBinary(b []byte) []byte {
	for _, list := range [][]syncedSize{s.Manifests[:], s.Logs[:]} {
		for _, e := range list {
			b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, e.Number), uint64(e.Size))
		}
	}
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// readSynced returns no sizes if the file is missing or invalid.
func readSynced(fs vfs.FS, dir string) (s syncedSizes, err error) {
	b, err := atomicfile.Read(fs, fs.PathJoin(dir, syncedFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return s, err
	}
	if n := binary.Size(s); len(b) < n+crc32.Size || crc32.ChecksumIEEE(b[:n]) != binary.BigEndian.Uint32(b[n:]) {
		return s, nil
	}
	_, err = binary.Decode(b, binary.BigEndian, &s)
	return s, err
}

// syncRecorder maintains the syncedFile of one database.
type syncRecorder struct {
	fs  vfs.FS
	dir string

	mu     sync.Mutex // guards the fields below
	sizes  syncedSizes
	file   vfs.File // nil until the first record
	buffer []byte
}

// numberOf returns the number of a log or manifest of this database, and 0 for other files, such as those of a checkpoint.
func (r *syncRecorder) numberOf(path string) uint64 {
	name := r.fs.PathBase(path)
	if path != r.fs.PathJoin(r.dir, name) {
		return 0
	}
	return parseNumber(name)
}

// parseNumber returns the number in the name of a log or manifest, or 0.
func parseNumber(name string) uint64 {
	n, _ := strconv.ParseUint(strings.TrimSuffix(strings.TrimPrefix(name, "MANIFEST-"), ".log"), 10, 64)
	return n
}

func (r *syncRecorder) record(kind fileKind, s syncedSize) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if kind == kindLog {
		setSize(r.sizes.Logs[:], s)
	} else {
		setSize(r.sizes.Manifests[:], s)
	}
	if r.file == nil {
		file, err := r.fs.OpenReadWrite(r.fs.PathJoin(r.dir, syncedFile), vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		r.file = file
	}
	r.buffer = r.sizes.appendBinary(r.buffer[:0])
	_, err := r.file.WriteAt(r.buffer, 0)
	return err
}

func (r *syncRecorder) load() syncedSizes {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sizes
}

// close ignores errors, because an outdated file is valid.
func (r *syncRecorder) close(sync bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file == nil {
		return
	}
	if sync {
		_ = r.file.SyncData()
	}
	_ = r.file.Close()
	r.file = nil
}
