package journal

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// syncedName is the file that records how far the journal has been synced. It tells a torn write from damage. For example, let it name
// offset 9,000 of the newest segment. A bad frame at offset 9,500 was not known to be synced, so the journal simply ends there. A bad
// frame at offset 5,000 was acknowledged, so the journal is damaged.
//
// The file is written after each sync, but is itself synced only by Close, which saves a second sync for each commit. After a power
// failure it may therefore be outdated or invalid, but it never reports too much.
const syncedName = FilePrefix + "synced"

// syncedFile is the open file syncedName.
type syncedFile struct {
	file vfs.File // nil until open
	// last is the place up to which this process has synced the journal.
	last   place
	buffer []byte
}

func appendSynced(b []byte, p place) []byte {
	b = p.appendBinary(b)
	return binary.BigEndian.AppendUint32(b, checksum(0, b))
}

// readSynced returns the zero place if the file is missing or invalid.
func readSynced(fs vfs.FS, dir string) (place, error) {
	b, err := atomicfile.Read(fs, fs.PathJoin(dir, syncedName))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return place{}, err
	}
	if len(b) < placeBytes+crc32.Size || checksum(0, b[:placeBytes]) != binary.BigEndian.Uint32(b[placeBytes:]) {
		return place{}, nil
	}
	return decodePlace(b), nil
}

// open opens the file, unless it is open already.
func (f *syncedFile) open(o Options) (err error) {
	if f.file == nil {
		f.file, err = o.FS.OpenReadWrite(o.FS.PathJoin(o.Dir, syncedName), vfs.WriteCategoryUnspecified)
	}
	return err
}

func (f *syncedFile) record(p place) error {
	f.last, f.buffer = p, appendSynced(f.buffer[:0], p)
	_, err := f.file.WriteAt(f.buffer, 0)
	return err
}

func (f *syncedFile) sync() error { return f.file.SyncData() }

func (f *syncedFile) close() {
	if f.file != nil {
		_ = f.file.Close()
		f.file = nil
	}
}
