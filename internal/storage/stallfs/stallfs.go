// Package stallfs notices operations on a file system that do not return. Unlike Pebble's disk health checks, it also covers
// reads, reports the end of a stall, and needs no goroutine for each file.
package stallfs

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS counts the running operations of a file system. Deletions are left out, because their duration depends on the size.
type FS struct {
	vfs.FS
	// New operations are counted in running[period%2]. The other counter has those that began before the period.
	period  atomic.Uint32
	running [2]atomic.Int32
	polls   int // since the period began
}

// Wrap returns fs with counting.
func Wrap(fs vfs.FS) *FS { return &FS{FS: fs} }

// Poll returns a number of consecutive intervals between its calls that one running operation has spanned. Counting
// calls instead of measuring time excludes the pauses of the whole process. Only one goroutine may call it.
func (fs *FS) Poll() int {
	if fs.polls++; fs.running[(fs.period.Load()+1)%2].Load() == 0 {
		fs.period.Add(1)
		fs.polls = 0
	}
	return fs.polls
}

// begin counts an operation. The caller subtracts 1 from the result when it has ended.
func (fs *FS) begin() *atomic.Int32 {
	counter := &fs.running[fs.period.Load()%2]
	counter.Add(1)
	return counter
}

func (fs *FS) wrapFile(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &file{f, fs}, nil
}

// Unwrap implements vfs.FS.
func (fs *FS) Unwrap() vfs.FS { return fs.FS }

// Create implements vfs.FS.
func (fs *FS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	defer fs.begin().Add(-1)
	return fs.wrapFile(fs.FS.Create(name, c))
}

// Open implements vfs.FS.
func (fs *FS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	defer fs.begin().Add(-1)
	return fs.wrapFile(fs.FS.Open(name, opts...))
}

// OpenReadWrite implements vfs.FS.
func (fs *FS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	defer fs.begin().Add(-1)
	return fs.wrapFile(fs.FS.OpenReadWrite(name, c, opts...))
}

// OpenDir implements vfs.FS.
func (fs *FS) OpenDir(name string) (vfs.File, error) {
	defer fs.begin().Add(-1)
	return fs.wrapFile(fs.FS.OpenDir(name))
}

// ReuseForWrite implements vfs.FS.
func (fs *FS) ReuseForWrite(oldname, newname string, c vfs.DiskWriteCategory) (vfs.File, error) {
	defer fs.begin().Add(-1)
	return fs.wrapFile(fs.FS.ReuseForWrite(oldname, newname, c))
}

// Rename implements vfs.FS.
func (fs *FS) Rename(oldname, newname string) error {
	defer fs.begin().Add(-1)
	return fs.FS.Rename(oldname, newname)
}

type file struct {
	vfs.File
	fs *FS
}

func (f *file) Read(p []byte) (int, error) {
	defer f.fs.begin().Add(-1)
	return f.File.Read(p)
}

func (f *file) ReadAt(p []byte, offset int64) (int, error) {
	defer f.fs.begin().Add(-1)
	return f.File.ReadAt(p, offset)
}

func (f *file) Write(p []byte) (int, error) {
	defer f.fs.begin().Add(-1)
	return f.File.Write(p)
}

func (f *file) WriteAt(p []byte, offset int64) (int, error) {
	defer f.fs.begin().Add(-1)
	return f.File.WriteAt(p, offset)
}

func (f *file) Preallocate(offset, length int64) error {
	defer f.fs.begin().Add(-1)
	return f.File.Preallocate(offset, length)
}

func (f *file) Sync() error {
	defer f.fs.begin().Add(-1)
	return f.File.Sync()
}

func (f *file) SyncData() error {
	defer f.fs.begin().Add(-1)
	return f.File.SyncData()
}

func (f *file) SyncTo(length int64) (bool, error) {
	defer f.fs.begin().Add(-1)
	return f.File.SyncTo(length)
}
