package simulation

import (
	"math/rand/v2"
	"strings"

	"github.com/mqadmin/mqadmin/internal/test/faultfs"
)

// ListFiles returns the paths of the node's files, relative to its data directory.
func (n *Node) ListFiles() []string {
	paths := faultfs.ListFiles(n.disk.mem, dataDir)
	for i, path := range paths {
		paths[i] = strings.TrimPrefix(path, dataDir+"/")
	}
	return paths
}

// DamageFile damages a file of ListFiles.
func (n *Node) DamageFile(path string, d faultfs.Damage, rng *rand.Rand) error {
	n.c.History.Add(n.Name, "%s is %s", path, d)
	return d.Apply(n.disk.mem, dataDir+"/"+path, rng)
}

// hang delays the syncs of the journals and logs below a directory.
type hang struct {
	dir   string
	ended chan struct{}
}

// await spares other files, which are synced under locks. Virtual time stands still while a goroutine waits for a lock.
func (h *hang) await(path string) {
	if h != nil && strings.HasPrefix(path, h.dir) && strings.HasSuffix(path, ".log") {
		<-h.ended
	}
}

// HangDisk makes the syncs in a subdirectory of the data directory wait until release is called.
func (n *Node) HangDisk(dir string) (release func()) {
	n.c.History.Add(n.Name, "the disk of %s hangs", dir)
	h := &hang{dataDir + "/" + dir, make(chan struct{})}
	n.defects.hang.Store(h)
	return func() {
		if n.defects.hang.CompareAndSwap(h, nil) {
			n.c.History.Add(n.Name, "the disk responds")
			close(h.ended)
		}
	}
}
