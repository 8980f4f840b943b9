package broker

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
)

func systemDisk() meta.Disk { return windowsDisk{meta.SystemDisk()} }

type windowsDisk struct{ meta.Disk }

// FS implements meta.Disk.
func (d windowsDisk) FS() vfs.FS { return windowsFS{d.Disk.FS()} }

// windowsFS lets the tables of a store be deleted while they are open. A checkpoint shares them with its store as hard links, and
// Windows would refuse to delete either name while the other one is open.
type windowsFS struct{ vfs.FS }

// Open implements vfs.FS.
func (fs windowsFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	if extension := filepath.Ext(name); extension != ".sst" && extension != ".blob" {
		return fs.FS.Open(name, options...)
	}
	dir := filepath.Dir(name)
	opened, err := os.OpenInRoot(dir, filepath.Base(name)) // unlike os.Open, it sets FILE_SHARE_DELETE
	if err != nil {
		return nil, fmt.Errorf("in %s: %w", dir, err)
	}
	file := tableFile{opened}
	for _, o := range options {
		o.Apply(file)
	}
	return file, nil
}

// tableFile is a vfs.File that is open for reading.
type tableFile struct{ *os.File }

func (tableFile) Preallocate(int64, int64) error { return nil }
func (tableFile) Prefetch(int64, int64) error    { return nil }
func (f tableFile) SyncData() error              { return f.Sync() }
func (f tableFile) SyncTo(int64) (bool, error)   { return true, f.Sync() }

func (f tableFile) Stat() (vfs.FileInfo, error) {
	info, err := f.File.Stat()
	if err != nil {
		return nil, err
	}
	return tableInfo{info}, nil
}

type tableInfo struct{ os.FileInfo }

// DeviceID implements vfs.FileInfo. Pebble has no device numbers on Windows.
func (tableInfo) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }
