package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// This file finds the segments of a journal that is not open, and its end.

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
