package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// Config.Dir has a directory for each replica, which is named after the id of its node. The names of all other entries have a suffix.
const (
	// formerSuffix is for a replica while a new one takes its place.
	formerSuffix = ".former"
	// temporarySuffix marks directories that only the running process needs.
	temporarySuffix = ".tmp"
)

func replicaPath(cfg *Config, node message.NodeID) string {
	return cfg.FS.PathJoin(cfg.Dir, node.String())
}

// temporaryPath returns a new name in Config.Dir.
func temporaryPath(cfg *Config, purpose string) string {
	return cfg.FS.PathJoin(cfg.Dir, fmt.Sprintf("%s-%x%s", purpose, rand.Uint64(), temporarySuffix))
}

// cleanDirectory deletes the temporary files of former processes, and returns the nodes
// that have a replica here, or its last writes.
func cleanDirectory(cfg *Config) (nodes []message.NodeID, err error) {
	names, err := cfg.FS.List(cfg.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, name := range names {
		if strings.HasSuffix(name, temporarySuffix) {
			_ = cfg.FS.RemoveAll(cfg.FS.PathJoin(cfg.Dir, name)) // it only takes space, so it must not prevent a start
		} else if node, err := message.ParseNodeID(strings.TrimSuffix(strings.TrimSuffix(name, formerSuffix), lastSuffix)); err == nil {
			nodes = append(nodes, node)
		}
	}
	return nodes, err
}

// restoreFormer undoes a replacement that was interrupted before the new replica had its name.
func restoreFormer(cfg *Config, path string) error {
	_, err := cfg.FS.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return cfg.FS.Rename(path+formerSuffix, path)
}

// replaceDirectory gives the directory next the name path. A crash leaves either the former or the new content.
func replaceDirectory(cfg *Config, path, next string) error {
	former := path + formerSuffix
	if err := restoreFormer(cfg, path); err == nil {
		if err := errors.Join(cfg.FS.RemoveAll(former), cfg.FS.Rename(path, former)); err != nil {
			return err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := cfg.FS.Rename(next, path); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(cfg.FS, cfg.Dir); err != nil {
		return err
	}
	return cfg.FS.RemoveAll(former)
}

// removeDirectory deletes a replica. It renames it first, because a crash must not leave a part of it under its name.
func removeDirectory(cfg *Config, path string) error {
	deleted := temporaryPath(cfg, "deleted")
	if err := cfg.FS.RemoveAll(path + formerSuffix); err != nil {
		return err
	}
	if err := cfg.FS.Rename(path, deleted); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := atomicfile.SyncDir(cfg.FS, cfg.Dir); err != nil {
		return err
	}
	return cfg.FS.RemoveAll(deleted)
}

// writeLogID replaces a file with one that names a log.
func writeLogID(disk vfs.FS, path string, log uint64) error {
	return atomicfile.Replace(disk, path, binary.BigEndian.AppendUint64(nil, log))
}

// readLogID returns 0 if the file is missing or cannot be read.
func readLogID(disk vfs.FS, path string) uint64 {
	b, err := atomicfile.Read(disk, path)
	if err != nil || len(b) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}
