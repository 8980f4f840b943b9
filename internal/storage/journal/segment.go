package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// segment is one file of a journal. It consists of frames, and may have zeros or the frames of an earlier use after them. A frame is:
//
//	size of the data (4 bytes) | key (8) | CRC of the data (4) | CRC of these 16 bytes (4) | data
//
// The seed of the second CRC is the offset of the frame plus the salt, a random number in the name of the file. A frame is thus valid
// only at its own place in its own file. A reused file gets a new salt when it is renamed, which invalidates all its old frames at once.
// For the same reason, a payload that looks like a frame is not taken for one.
//
// The first frame is the link. Its data is the place where the previous segment ends, and its key is the last key up to there. A segment
// is synced before its successor is created, so everything up to that place must be readable.
//
// A process never appends to a segment of an earlier process. A power failure can leave a torn record with intact ones after it, and
// these would come back if the torn one were overwritten.
type segment struct {
	number uint64
	salt   uint32
	// size is the end of the last frame. In the newest segment of a survey, more frames may follow.
	size int64
	// previousKey is the highest key in all earlier segments.
	previousKey uint64
	// isReusable says that the file may be overwritten after its release. That is not so if a checkpoint may share it through a hard link,
	// which can be ruled out only for a file that this process has created.
	isReusable bool
	// fileBytes is the size of a file that this process has finished.
	fileBytes int64
}

// place is a position in a journal, and is always the end of a frame. Segments are numbered from 1, so the zero value means none.
type place struct{ Segment, Offset uint64 }

const placeBytes = 16

func (p place) appendBinary(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, p.Segment), p.Offset)
}

func decodePlace(b []byte) place {
	return place{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
}

func (s *segment) end() place { return place{s.number, uint64(s.size)} }

// FilePrefix begins the name of each file of a journal.
const FilePrefix = "journal-"

const segmentName = FilePrefix + "%06d-%08x.log"

func (s *segment) name() string { return fmt.Sprintf(segmentName, s.number, s.salt) }

func parseSegmentName(name string) (s segment, ok bool) {
	_, err := fmt.Sscanf(name, FilePrefix+"%d-%x.log", &s.number, &s.salt)
	return s, err == nil && s.name() == name
}

func (j *Journal) pathOf(s *segment) string { return j.o.FS.PathJoin(j.o.Dir, s.name()) }

const (
	frameHeaderBytes = 20
	linkBytes        = frameHeaderBytes + placeBytes
)

func checksum(seed uint32, b []byte) uint32 {
	return crc32.Update(seed, crc32.MakeTable(crc32.Castagnoli), b)
}

// makeFrameHeader returns the header of the next frame.
func (s *segment) makeFrameHeader(key uint64, head, rest []byte) (h [frameHeaderBytes]byte) {
	binary.BigEndian.PutUint32(h[0:], uint32(len(head)+len(rest)))
	binary.BigEndian.PutUint64(h[4:], key)
	binary.BigEndian.PutUint32(h[12:], checksum(checksum(0, head), rest))
	binary.BigEndian.PutUint32(h[16:], checksum(s.salt+uint32(s.size), h[:16]))
	return h
}

// parseFrame returns the record at an offset of the content, if an intact one begins there.
func (s *segment) parseFrame(content []byte, offset int64) (Record, bool) {
	if offset+frameHeaderBytes > int64(len(content)) {
		return Record{}, false
	}
	h := content[offset:]
	size := int64(binary.BigEndian.Uint32(h))
	end := offset + frameHeaderBytes + size
	if size == 0 || end > int64(len(content)) || binary.BigEndian.Uint32(h[16:]) != checksum(s.salt+uint32(offset), h[:16]) {
		return Record{}, false
	}
	r := Record{Key: binary.BigEndian.Uint64(h[4:]), Data: content[end-size : end : end], end: place{s.number, uint64(end)}}
	return r, binary.BigEndian.Uint32(h[12:]) == checksum(0, r.Data)
}

// beginSegment finishes the newest segment, and begins the next.
func (j *Journal) beginSegment() error {
	if err := j.finishSegment(); err != nil {
		return err
	}
	return j.addSegment()
}

func (j *Journal) finishSegment() error {
	if err := j.syncSegment(); err != nil {
		return err
	}
	j.newest().fileBytes = j.writer.fileBytes
	return j.writer.close()
}

// continueInNewSegment begins a segment, and waits until its link is on the disk. All earlier segments must be on the disk already.
func (j *Journal) continueInNewSegment() error {
	if err := j.addSegment(); err != nil {
		return err
	}
	return j.syncSegment()
}

// addSegment opens the file of a new segment, and adds its link. It prefers a spare file, because a sync is faster if the file does
// not grow.
func (j *Journal) addSegment() error {
	var previous place
	if len(j.segments) > 0 {
		previous = j.newest().end()
	}
	j.lastNumber++
	s := segment{number: j.lastNumber, salt: rand.Uint32(), previousKey: j.lastKey, isReusable: true}
	if n := len(j.spares); n > 0 {
		spare := j.spares[n-1]
		j.spares, s.fileBytes = j.spares[:n-1], spare.fileBytes
		if err := j.o.FS.Rename(j.pathOf(&spare), j.pathOf(&s)); err != nil {
			return err
		}
	}
	if err := j.writer.open(j.o, j.pathOf(&s), s.fileBytes); err != nil {
		return err
	}
	if err := j.synced.open(j.o); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(j.o.FS, j.o.Dir); err != nil {
		return err
	}
	j.segments = append(j.segments, s)
	return j.writeFrame(s.previousKey, previous.appendBinary(nil), nil)
}

// removeSegments ignores errors, because a file that stays only takes space. The next Open deletes it.
func (j *Journal) removeSegments(list []segment) {
	for i := range list {
		_ = j.o.FS.Remove(j.pathOf(&list[i]))
	}
}

// Exists reports whether a directory has a segment.
func Exists(fs vfs.FS, dir string) bool {
	list, _ := listSegments(fs, dir)
	return len(list) > 0
}

// Remove deletes the journal in a directory, which must not be open.
func Remove(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	for _, name := range names {
		if err == nil && strings.HasPrefix(name, FilePrefix) {
			err = fs.Remove(fs.PathJoin(dir, name))
		}
	}
	return err
}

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
