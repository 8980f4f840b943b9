package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// TestFinalize runs a script with the standalone node n1, which has the formats of the previous release, and three new nodes.
func TestFinalize(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	nodes := []*realNode{newRealNode(t, 1), newRealNode(t, 2), newRealNode(t, 3), newRealNode(t, 4)}
	nodes[0].firstLevel = state.LevelOfPreviousRelease
	for _, n := range nodes {
		n.start(t)
	}
	findAddress := func(n *realNode) string {
		return strings.TrimSpace(run(t, n, "listener", "show", "--jq", `.listeners[] | select(.type == "vmq") | "\(.address):\(.port)"`))
	}
	vars := map[string]string{"UPGRADED": "n1@" + findAddress(nodes[0]), "NEW": "n2@" + findAddress(nodes[1])}
	scripts(t, nodes, vars, []string{filepath.Join("testdata", "finalize.txtar")})
}
