package broker

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// metaDir is the subdirectory with the node id and the Raft state, so that they can only be deleted
// together.
const metaDir = "meta"

// identity identifies this process in the cluster.
type identity struct {
	fs          vfs.FS
	dir         string
	node        message.NodeID
	incarnation uint32
	seeking     bool // this node has seeds and has not found its cluster yet
}

// seekingFile lies in the metadata directory from a node's first start until it has a cluster.
const seekingFile = "seeking"

// unusedFile is in the metadata directory while a node without seeds is stopped, if it was alone and had stored nothing. The
// package starts such a node when it is installed. With seeds, it then searches for its cluster like a new node.
const unusedFile = "unused"

// openIdentity reads the node id of a data directory, or draws one for a new directory, and counts
// this start. An id without Raft state is not used again, because the node has lost its votes. A
// new node with seeds has no cluster yet.
func openIdentity(disk vfs.FS, data string, seeds bool, drawID func() uint64) (*identity, error) {
	seeds = seeds && !wasRemoved(disk, data) // otherwise the restart by a container runtime would undo the removal
	id := &identity{fs: disk, dir: filepath.Join(data, metaDir)}
	if err := atomicfile.MkdirAll(disk, id.dir, 0o750); err != nil {
		return nil, fmt.Errorf("creating the metadata directory: %w", err)
	}
	text, err := atomicfile.Read(disk, filepath.Join(id.dir, "node.id"))
	if err == nil && !meta.HasState(disk, id.dir) {
		err = fs.ErrNotExist
	}
	switch {
	case err == nil:
		if id.node, err = message.ParseNodeID(strings.TrimSpace(string(text))); err != nil {
			return nil, fmt.Errorf("%s is damaged: %w; write the id of this node into it (%s)", filepath.Join(id.dir, "node.id"), err,
				cmp.Or(meta.RecordedID(disk, id.dir), "see mqadmin cluster show --format api on another node"))
		}
	case errors.Is(err, fs.ErrNotExist):
		if drawID == nil {
			drawID = drawSystemID
		}
		id.node = message.NodeID(drawID() | 1)
		if seeds {
			if err := id.write(seekingFile, "cluster.seeds"); err != nil {
				return nil, err
			}
		}
		if err := id.write("node.id", id.node.String()); err != nil {
			return nil, err
		}
	default:
		return nil, fmt.Errorf("reading the node id: %w", err)
	}
	if err := id.takeUnusedMark(seeds); err != nil {
		return nil, err
	}
	if _, err := disk.Stat(filepath.Join(id.dir, seekingFile)); err == nil {
		if id.seeking = seeds; !seeds {
			if err := id.markClusterFound(); err != nil {
				return nil, err
			}
		}
	}
	last := 0
	if text, err := atomicfile.Read(disk, filepath.Join(id.dir, "incarnation")); err == nil {
		if last, err = strconv.Atoi(strings.TrimSpace(string(text))); err != nil {
			return nil, fmt.Errorf("%s is damaged: expected a number: %w; write a number into it that is higher than the number of "+
				"times that this node has started", filepath.Join(id.dir, "incarnation"), err)
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("reading the incarnation: %w", err)
	}
	return id, id.setIncarnation(uint32(last) + 1)
}

func drawSystemID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}

// takeUnusedMark deletes unusedFile, because the node may now store something. With seeds, it turns the file into seekingFile.
func (id *identity) takeUnusedMark(seeds bool) (err error) {
	mark := filepath.Join(id.dir, unusedFile)
	switch {
	case !atomicfile.Exists(id.fs, mark):
		return nil
	case seeds:
		err = id.fs.Rename(mark, filepath.Join(id.dir, seekingFile))
	default:
		err = id.fs.Remove(mark)
	}
	if err == nil {
		err = atomicfile.SyncDir(id.fs, id.dir)
	}
	if err != nil {
		return fmt.Errorf("could not record that this node is in use: %w", err)
	}
	return nil
}

// markClusterFound records that this node has a cluster, so that it does not search for one at its next start.
func (id *identity) markClusterFound() error {
	err := id.fs.Remove(filepath.Join(id.dir, seekingFile))
	if err == nil {
		err = atomicfile.SyncDir(id.fs, id.dir)
	}
	if err != nil {
		return fmt.Errorf("could not record that this node has found its cluster: %w", err)
	}
	return nil
}

func (id *identity) setIncarnation(n uint32) error {
	id.incarnation = n
	return id.writeIncarnation(n)
}

// writeIncarnation makes the next start use an incarnation above n.
func (id *identity) writeIncarnation(n uint32) error {
	return id.write("incarnation", strconv.FormatUint(uint64(n), 10))
}

// write replaces a file of the metadata directory so that a crash leaves the
// old or the new content.
func (id *identity) write(name, text string) error {
	if err := atomicfile.Replace(id.fs, filepath.Join(id.dir, name), []byte(text+"\n")); err != nil {
		return fmt.Errorf("writing %s: %w", name, err)
	}
	return nil
}

// messageIDs hands out the ids of accepted messages.
type messageIDs struct {
	node        message.NodeID
	incarnation uint32
	sequence    atomic.Uint64
}

// next returns the first of n new ids with consecutive sequences.
func (m *messageIDs) next(n int) message.ID {
	return message.ID{Origin: m.node, Incarnation: m.incarnation, Sequence: m.sequence.Add(uint64(n)) - uint64(n) + 1}
}

// setAside makes the next start of a node that has left a fresh one.
func (id *identity) setAside() error {
	aside := id.dir + ".left-" + time.Now().UTC().Format("20060102T150405Z")
	if err := id.fs.Rename(id.dir, aside); err != nil {
		return fmt.Errorf("could not rename the metadata directory after leaving the cluster: %w", err)
	}
	return nil
}
