package machine

import (
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const diskBytes = 200 << 30

// FixDiskUsage lets the brokers in this process see the disk with the temporary files as half full. A file system that a test has
// mounted keeps its real figures.
func FixDiskUsage() { vfs.Default = halfFullDisk{vfs.Default} }

type halfFullDisk struct{ vfs.FS }

// GetDiskUsage recognizes the disk by its size.
func (d halfFullDisk) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	usage, err := d.FS.GetDiskUsage(path)
	if err != nil {
		return usage, err
	}
	if temporary, err := d.FS.GetDiskUsage(os.TempDir()); err == nil && temporary.TotalBytes == usage.TotalBytes {
		usage = vfs.DiskUsage{TotalBytes: diskBytes, AvailBytes: diskBytes / 2, UsedBytes: diskBytes / 2}
	}
	return usage, nil
}
