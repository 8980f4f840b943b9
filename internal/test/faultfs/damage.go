package faultfs

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// Damage is something that a disk does to a file.
type Damage int

// The kinds of damage.
const (
	FlipBit Damage = iota
	ZeroBlock
	Truncate
	Delete
	// Damages is their number.
	Damages = iota
)

func (d Damage) String() string { return [...]string{"flipped", "zeroed", "truncated", "deleted"}[d] }

// Apply damages a file at a random place, but not in the zeros at its end. Processes that have it open see a flip and zeros.
func (d Damage) Apply(fs vfs.FS, path string, rng *rand.Rand) error {
	const block = 4096
	b, err := atomicfile.Read(fs, path)
	used := len(bytes.TrimRight(b, "\x00"))
	if err != nil || d == Delete || used == 0 {
		return errors.Join(err, fs.Remove(path))
	}
	at := rng.IntN(used)
	patch := []byte{b[at] ^ 1<<rng.IntN(8)}
	switch d {
	case Truncate:
		return atomicfile.Replace(fs, path, b[:at])
	case ZeroBlock:
		at -= at % block
		patch = make([]byte, min(block, len(b)-at))
	default:
	}
	f, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(patch, int64(at))
	return errors.Join(err, f.Sync(), f.Close())
}

// ListFiles returns the paths of all files below dir, in order.
func ListFiles(fs vfs.FS, dir string) (paths []string) {
	names, _ := fs.List(dir)
	slices.Sort(names)
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		if info, err := fs.Stat(path); err == nil && info.IsDir() {
			paths = append(paths, ListFiles(fs, path)...)
		} else if err == nil {
			paths = append(paths, path)
		}
	}
	return paths
}
