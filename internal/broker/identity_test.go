package broker

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A node without its Raft state has lost its votes, so it must not return with its former id.
func TestNodeWithoutRaftStateIsAnother(t *testing.T) {
	dir := t.TempDir()
	start := func() *identity {
		id, err := openIdentity(vfs.Default, dir, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	first := start()
	raft := filepath.Join(dir, metaDir, "raft")
	if err := os.Mkdir(raft, 0o700); err != nil {
		t.Fatal(err)
	}
	if again := start(); again.node != first.node || again.incarnation != first.incarnation+1 {
		t.Errorf("after a restart %v, incarnation %d; before %v, %d", again.node, again.incarnation, first.node, first.incarnation)
	}
	if err := os.Rename(raft, raft+".former"); err != nil { // in the middle of a join
		t.Fatal(err)
	}
	if again := start(); again.node != first.node {
		t.Error("a crash in the middle of a join made it another node")
	}
	if err := os.Remove(raft + ".former"); err != nil {
		t.Fatal(err)
	}
	if again := start(); again.node == first.node {
		t.Error("the same id with an empty log")
	}
}
