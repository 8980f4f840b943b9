package journal

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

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
