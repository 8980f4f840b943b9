package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// This file finds the segments and the end of a journal that is not open, and reads the records of any journal.

// surveyed describes the files of a journal.
type surveyed struct {
	// segments are those that may have needed records, oldest first. The size of the newest is its synced part.
	segments []segment
	// unused are the segments that were released, discarded or never completed.
	unused     []segment
	lastNumber uint64
	// damage is the first reason why needed segments or links are missing. The sizes of some segments are not known then, and are 0.
	damage error
	// hasLostEnd: the newest segment is missing.
	hasLostEnd bool
}

func (s *surveyed) addDamage(format string, args ...any) {
	s.damage = cmp.Or(s.damage, fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...)))
}

// survey finds the segments of a journal. It begins with the newest file, and follows the links backwards until it has the segment with
// the key from. A file that no link leads to is unused. Missing and damaged files are reported in the result, so survey fails only if the
// disk does.
func survey(fs vfs.FS, dir string, from uint64) (found surveyed, err error) {
	files, err := listSegments(fs, dir)
	if err != nil {
		return found, err
	}
	synced, err := readSynced(fs, dir)
	if err != nil {
		return found, err
	}
	found.lastNumber = synced.Segment
	// wanted is the end of the segment that has to come next. Until a link has named one, any later segment will do too.
	wanted, isLinked, isComplete := synced, false, false
	for _, s := range slices.Backward(files) {
		found.lastNumber = max(found.lastNumber, s.number)
		if isComplete || isLinked && s.number > wanted.Segment {
			found.unused = append(found.unused, s)
			continue
		}
		link, isIntact, err := s.readLink(fs, dir)
		if err != nil {
			return found, err
		}
		isNewest := len(found.segments) == 0
		switch {
		case s.number == wanted.Segment:
			s.size = int64(wanted.Offset)
		case s.number < wanted.Segment:
			found.addDamage("segment %d of the journal in %s is missing", wanted.Segment, dir)
			found.hasLostEnd = found.hasLostEnd || isNewest
		case !isIntact && isNewest: // a crash has interrupted its creation
			found.unused = append(found.unused, s)
			continue
		}
		if wanted, isLinked = (place{}), isIntact; isIntact {
			wanted, s.previousKey = decodePlace(link.Data), link.Key
			isComplete = wanted.Segment == 0 || link.Key < from
		} else {
			found.addDamage("the beginning of %s is not intact", fs.PathJoin(dir, s.name()))
		}
		found.segments = append(found.segments, s)
	}
	if !isComplete {
		found.addDamage("the beginning of the journal in %s is missing", dir)
		found.hasLostEnd = found.hasLostEnd || len(found.segments) == 0
	}
	slices.Reverse(found.segments)
	return found, nil
}

// listSegments returns the segments in a directory in the order of their numbers.
func listSegments(fs vfs.FS, dir string) (list []segment, err error) {
	names, err := fs.List(dir)
	for _, name := range names {
		if s, ok := parseSegmentName(name); ok {
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b segment) int { return cmp.Compare(a.number, b.number) })
	return list, err
}

func (s *segment) readLink(fs vfs.FS, dir string) (link Record, isIntact bool, err error) {
	content, err := s.read(fs, dir, linkBytes)
	link, isIntact = s.parseFrame(content, 0)
	return link, isIntact && len(link.Data) == placeBytes, err
}

// wholeFile is a limit for segment.read.
const wholeFile = math.MaxInt64

// read returns the content of the file up to a limit.
func (s *segment) read(fs vfs.FS, dir string, limit int64) ([]byte, error) {
	f, err := fs.Open(fs.PathJoin(dir, s.name()))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	content := make([]byte, min(info.Size(), limit))
	_, err = io.ReadFull(f, content)
	return content, err
}

// findEnd sets the size of the newest segment. It returns the bytes at the end that are not known to be synced.
func (j *Journal) findEnd() (unsynced []byte, err error) {
	s := j.newest()
	content, err := s.read(j.o.FS, j.o.Dir, wholeFile)
	if err != nil {
		return nil, err
	}
	synced := s.size
	for s.size = 0; ; {
		r, ok := s.parseFrame(content, s.size)
		if !ok {
			break
		}
		s.size, j.lastKey = int64(r.end.Offset), r.Key
	}
	if s.size < synced {
		return nil, j.newDamageError(s, s.size, synced)
	}
	return content[synced:s.size], nil
}

func (j *Journal) newDamageError(s *segment, intact, written int64) error {
	return fmt.Errorf("%w: only the first %d of the %d bytes written to %s are intact", ErrDamaged, intact, written, j.pathOf(s))
}

// rewriteEnd brings the last bytes of the newest segment to the disk. A sync alone is not enough: after a failed one, the system can
// return bytes from its cache that it will never write.
func (j *Journal) rewriteEnd(unsynced []byte) error {
	if len(unsynced) == 0 {
		return nil
	}
	s := j.newest()
	f, err := j.o.FS.OpenReadWrite(j.pathOf(s), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(unsynced, s.size-int64(len(unsynced))); err == nil {
		err = f.SyncData()
	}
	return errors.Join(err, f.Close())
}

// Pin keeps all records from being released until unpin is called.
func (j *Journal) Pin() (unpin func()) {
	defer j.lock()()
	j.pins++
	return func() {
		defer j.lock()()
		j.pins--
	}
}

// listWritten writes the queued records, and returns the segments and the first key that has not been released. The caller has
// pinned the journal. With isShared, the files of the finished segments are never written again.
func (j *Journal) listWritten(isShared bool) (list []segment, from uint64, err error) {
	err = j.change(func() error {
		if err := j.writeQueued(); err != nil {
			return err
		}
		for i := 0; isShared && i < len(j.segments)-1; i++ {
			j.segments[i].isReusable = false
		}
		list, from = slices.Clone(j.segments), j.from
		return nil
	})
	return list, from, err
}

// Read calls fn with the records that have not been released, oldest first, until fn fails. It reads them from the files, and returns
// ErrDamaged if one is not intact. The journal may be written meanwhile.
func (j *Journal) Read(fn func(Record) error) error {
	defer j.Pin()()
	list, from, err := j.listWritten(false)
	for i := 0; i < len(list) && err == nil; i++ {
		_, err = j.readSegment(&list[i], from, fn)
	}
	return err
}

// Verify is Read for a caller that needs only the error.
func (j *Journal) Verify() error { return j.Read(ignoreRecord) }

func ignoreRecord(Record) error { return nil }

func (j *Journal) readSegment(s *segment, from uint64, fn func(Record) error) (content []byte, err error) {
	content, err = s.read(j.o.FS, j.o.Dir, s.size)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s is missing", ErrDamaged, j.pathOf(s))
	}
	for offset := int64(0); offset < s.size && err == nil; {
		r, ok := s.parseFrame(content, offset)
		if !ok {
			return nil, j.newDamageError(s, offset, s.size)
		}
		if offset > 0 && r.Key >= from {
			err = fn(r)
		}
		offset = int64(r.end.Offset)
	}
	return content, err
}

// CopyTo verifies the records that have not been released, and writes them to a directory on the same file system as a journal of
// its own. The finished segments become hard links where that is possible. A failure does not affect this journal.
func (j *Journal) CopyTo(dir string) error {
	defer j.Pin()()
	fs := j.o.FS
	list, from, err := j.listWritten(true)
	if err != nil {
		return err
	}
	for i := range list {
		s := &list[i]
		content, err := j.readSegment(s, from, ignoreRecord)
		if err != nil {
			return err
		}
		path := fs.PathJoin(dir, s.name())
		if isGrowing := i == len(list)-1; isGrowing || fs.Link(j.pathOf(s), path) != nil {
			if err := atomicfile.Replace(fs, path, content); err != nil {
				return err
			}
		}
	}
	return atomicfile.Replace(fs, fs.PathJoin(dir, syncedName), appendSynced(nil, list[len(list)-1].end()))
}

// Loss says what Salvage could not read.
type Loss struct {
	// HasGap: records may be missing.
	HasGap bool
	// HasLostEnd: they may include the last one.
	HasLostEnd bool
}

// Salvage calls fn with the intact records of a journal that may be damaged, from the key from on, and changes nothing. It fails only
// if the disk or fn does.
func Salvage(fs vfs.FS, dir string, from uint64, fn func(Record) error) (loss Loss, err error) {
	found, err := survey(fs, dir, from)
	loss.HasGap = found.damage != nil
	for i := 0; i < len(found.segments) && err == nil; i++ {
		s, isNewest := &found.segments[i], i == len(found.segments)-1
		if i > 0 && s.number != found.segments[i-1].number+1 && found.damage != nil {
			loss.HasLostEnd = true
		}
		var content []byte
		if content, err = s.read(fs, dir, wholeFile); err == nil {
			err = s.salvage(content, isNewest, &loss, func(r Record) error {
				if r.Key < from {
					return nil
				}
				return fn(r)
			})
		}
	}
	loss.HasLostEnd = loss.HasLostEnd || found.hasLostEnd
	return loss, err
}

// salvage searches byte by byte for the frame after a bad one. If the size of the segment is only a lower bound, it continues beyond
// that while the frames are intact.
func (s *segment) salvage(content []byte, isNewest bool, loss *Loss, fn func(Record) error) error {
	mayBeLonger := isNewest || s.size == 0
	for offset := int64(0); offset < s.size || mayBeLonger; {
		r, ok := s.parseFrame(content, offset)
		switch {
		case !ok && offset >= s.size:
			return nil
		case !ok:
			loss.HasGap, loss.HasLostEnd = true, true
			if offset++; offset > int64(len(content)) {
				return nil
			}
			continue
		case offset > 0:
			loss.HasLostEnd = false
			if err := fn(r); err != nil {
				return err
			}
		}
		offset = int64(r.end.Offset)
	}
	return nil
}
