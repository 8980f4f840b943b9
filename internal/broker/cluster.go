package broker

import (
	"errors"
	"os"
	"path/filepath"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/provision"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// clusterProcess implements membership.Process.
type clusterProcess struct {
	log      *logging.Logger
	id       *identity
	runState *runState
}

func (p clusterProcess) OnLeft() { p.runState.markLeft() }
func (p clusterProcess) Stop()   { p.runState.requestStop() }

// replacedDir is the subdirectory of data_dir with the entries that joins have replaced. They include secrets.
const replacedDir = "replaced"

func (p clusterProcess) SaveReplaced(name string, objects *state.View) (string, error) {
	export, err := provision.ExportView(objects, &pb.ExportManifestRequest{IncludeSecrets: true})
	if err != nil {
		return "", err
	}
	disk, dir := p.id.fs, filepath.Join(filepath.Dir(p.id.dir), replacedDir)
	if err := atomicfile.MkdirAll(disk, dir, 0o700); err != nil {
		return "", err
	}
	path := filepath.Join(dir, name+".yaml")
	if err := atomicfile.Replace(disk, path, []byte(export.GetManifest())); err != nil {
		return "", err
	}
	// The directory protects the file. Its own mode is for copies, and a disk in memory has none.
	if err := os.Chmod(path, 0o600); err != nil && !errors.Is(err, os.ErrNotExist) {
		p.log.Warn("could not restrict the permissions of a file", "error", err)
	}
	return path, nil
}
