package broker

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// releaseFiles implements failover.Releases. Each member has a file of its own with the released incarnation, so that forgetting one
// needs no free space. A file that cannot be read releases nothing.
type releaseFiles struct {
	fs  vfs.FS
	dir string
}

func (f releaseFiles) path(node message.NodeID) string {
	return filepath.Join(f.dir, "released-"+node.String())
}

func (f releaseFiles) Record(node message.NodeID, incarnation uint32) error {
	return atomicfile.Replace(f.fs, f.path(node), fmt.Appendln(nil, incarnation))
}

func (f releaseFiles) Has(node message.NodeID, incarnation uint32) bool {
	text, err := atomicfile.Read(f.fs, f.path(node))
	return err == nil && string(text) == fmt.Sprintln(incarnation)
}

func (f releaseFiles) Forget(node message.NodeID) error {
	if err := f.fs.Remove(f.path(node)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDir(f.fs, f.dir)
}
