// Package payloadfile keeps large retained payloads in a file instead of in memory. The operating system's page cache
// serves those that are read often.
//
// The file is only an extension of memory. It is never synced, and each process starts with an empty one, because the
// metadata's snapshot and log have the durable copy. The space of a payload is reused once the garbage collector finds
// the payload unreachable, so old views of the metadata can still read it.
package payloadfile

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"runtime"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

var (
	errDamaged = errors.New("wrong checksum")
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// File implements message.PayloadStore. It is safe for concurrent use.
type File struct {
	fs    vfs.FS
	path  string
	log   *slog.Logger
	space space

	mu        sync.RWMutex // guards the fields below; locked for reading during a read
	file      vfs.File     // nil before the first Put and after Close
	isClosed  bool
	isFailing bool
}

// New returns a File that replaces the file at path when it gets its first payload.
func New(fsys vfs.FS, path string, log *slog.Logger) *File {
	return &File{fs: fsys, path: path, log: log}
}

// Put implements message.PayloadStore.
func (f *File) Put(payload []byte) (message.StoredPayload, bool) {
	p := &stored{file: f, at: f.space.allocate(int64(len(payload))), checksum: crc32.Checksum(payload, castagnoli)}
	if !f.write(payload, p.at.offset) {
		f.space.release(p.at)
		return nil, false
	}
	runtime.AddCleanup(p, f.space.release, p.at)
	return p, true
}

// write reports whether it has succeeded, and logs the first of consecutive failures.
func (f *File) write(payload []byte, offset int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isClosed {
		return false
	}
	err := f.create()
	if err == nil {
		_, err = f.file.WriteAt(payload, offset)
	}
	if err != nil && !f.isFailing {
		f.log.Warn("could not move a large retained message to disk; it stays in memory", "file", f.path, "error", err)
	}
	f.isFailing = err != nil
	return err == nil
}

// create creates the file unless it is open. The caller has locked f.mu.
func (f *File) create() error {
	if f.file != nil {
		return nil
	}
	file, err := f.fs.Create(f.path, vfs.WriteCategoryUnspecified)
	if err == nil {
		f.file = file
	}
	return err
}

// Close deletes the file, also one that a crashed process has left. Reads fail afterwards.
func (f *File) Close() (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file != nil {
		err = f.file.Close()
	}
	f.file, f.isClosed = nil, true
	if removal := f.fs.Remove(f.path); !errors.Is(removal, fs.ErrNotExist) {
		err = errors.Join(err, removal)
	}
	return err
}

// stored implements message.StoredPayload.
type stored struct {
	file     *File
	at       extent
	checksum uint32
}

// Read implements message.StoredPayload. It verifies the payload, because the next snapshot is written from it.
func (p *stored) Read() ([]byte, error) {
	f, payload := p.file, make([]byte, p.at.size)
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.isClosed {
		return nil, fs.ErrClosed
	}
	_, err := f.file.ReadAt(payload, p.at.offset)
	if err == nil && crc32.Checksum(payload, castagnoli) != p.checksum {
		err = errDamaged
	}
	runtime.KeepAlive(p) // its space must not be reused during the read
	if err != nil {
		return nil, fmt.Errorf("%s: %w; check the disk, and restart the node to rebuild the file", f.path, err)
	}
	return payload, nil
}

// extent is a range of bytes in the file.
type extent struct{ offset, size int64 }

func (e extent) end() int64 { return e.offset + e.size }

// space decides where payloads are written. The zero value is an empty file.
type space struct {
	mu  sync.Mutex
	end int64 // of the last extent in use
	// gaps are the free extents before end, in order. No two of them touch.
	gaps []extent
}

// allocate takes the first gap that is large enough, which keeps the end of the file free.
func (s *space) allocate(size int64) extent {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.gaps, func(gap extent) bool { return gap.size >= size })
	if i < 0 {
		s.end += size
		return extent{s.end - size, size}
	}
	gap := s.gaps[i]
	if s.gaps[i] = (extent{gap.offset + size, gap.size - size}); gap.size == size {
		s.gaps = slices.Delete(s.gaps, i, i+1)
	}
	return extent{gap.offset, size}
}

// release frees a result of allocate.
func (s *space) release(e extent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	from, _ := slices.BinarySearchFunc(s.gaps, e, func(a, b extent) int { return cmp.Compare(a.offset, b.offset) })
	to := from
	if to < len(s.gaps) && s.gaps[to].offset == e.end() {
		e.size += s.gaps[to].size
		to++
	}
	if from > 0 && s.gaps[from-1].end() == e.offset {
		from--
		e = extent{s.gaps[from].offset, s.gaps[from].size + e.size}
	}
	if e.end() == s.end {
		s.end, s.gaps = e.offset, s.gaps[:from]
		return
	}
	s.gaps = slices.Replace(s.gaps, from, to, e)
}
