package cli

import (
	"path/filepath"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// TestWorkerScripts has a new node with an admin listener, and one whose upgrade is not finalized.
func TestWorkerScripts(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	ca := certtest.NewCA()
	certFile, keyFile := ca.Issue("broker").Files(t)
	address, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	nodes := []*realNode{newRealNode(t, 1, "admin.listener = "+address, "admin.certfile = "+certFile, "admin.keyfile = "+keyFile), newRealNode(t, 2)}
	for _, n := range nodes {
		n.start(t)
	}
	scripts(t, nodes, map[string]string{"ADMIN": address, "CA": ca.File(t)}, []string{filepath.Join("testdata", "worker_key.txtar")})
}
