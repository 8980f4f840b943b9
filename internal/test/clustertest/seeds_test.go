package clustertest_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// TestSeeds: three processes that start at the same moment are one cluster without a join, and one
// that comes back without its disk is a member again.
func TestSeeds(t *testing.T) {
	t.Parallel()
	var addresses []string
	for range 3 {
		a, err := machine.FreeAddress()
		if err != nil {
			t.Fatal(err)
		}
		addresses = append(addresses, a)
	}
	var nodes []*clustertest.Node
	for i, address := range addresses {
		name := []string{"n1", "n2", "n3"}[i]
		n, err := clustertest.New(clustertest.Config{
			Bin: bin(), Dir: filepath.Join(t.TempDir(), name), Name: name + "@127.0.0.1", Cluster: address,
			Settings: []string{"cluster.seeds = " + strings.Join(addresses, ", ")},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
		nodes = append(nodes, n)
	}
	started := make(chan error, len(nodes))
	for _, n := range nodes {
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), patience)
			defer cancel()
			started <- n.Start(ctx)
		}()
	}
	for range nodes {
		if err := <-started; err != nil {
			t.Fatal(err)
		}
	}
	awaitMembers(t, nodes...)

	lost := nodes[0]
	lost.Kill()
	if err := os.RemoveAll(lost.DataDir()); err != nil {
		t.Fatal(err)
	}
	start(t, lost)
	awaitMembers(t, nodes...)
}
