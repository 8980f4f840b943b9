package simulation

import (
	"math/rand/v2"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Backup is a copy of a disk.
type Backup struct{ mem *vfs.MemFS }

// Backup copies the disk of the node.
func (n *Node) Backup() Backup {
	n.c.History.Add(n.Name, "backup")
	return Backup{copyFiles(n.disk.mem)}
}

// Restore gives a node that is down the content of a backup, which may be that of another node.
func (n *Node) Restore(b Backup) {
	n.c.History.Add(n.Name, "restored from a backup")
	n.disk = newDisk(copyFiles(b.mem), n.defects)
}

// RestoreMessages is Restore for the message store alone.
func (n *Node) RestoreMessages(b Backup) error {
	const dir = dataDir + "/messages"
	if err := n.RemoveData("messages"); err != nil {
		return err
	}
	_, err := vfs.Clone(b.mem, n.disk.mem, dir, dir, vfs.CloneSync)
	return err
}

func copyFiles(mem *vfs.MemFS) *vfs.MemFS {
	syncNames(mem, "/")
	return mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(0, 0))})
}
