package chaos

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var (
	kills      = flag.Int("kills", 3, "how often the broker is killed")
	runs       = flag.Int("runs", 2, "how often each fault is injected into a cluster")
	subscribes = flag.Int("subscribes", 150, "SUBSCRIBEs of each kind that are followed by a PUBLISH on another node")
	cutTime    = flag.Duration("cut", 4*time.Second, "how long two nodes that both serve are cut apart")
	write      = flag.Bool("write", false, "write the tables of docs/internals/fault-tests.md")
	labRuns    = flag.Int("lab-runs", 0, "how often each network fault is injected in network namespaces, and the rolling upgrade is made")
	oldBin     = flag.String("old-bin", "", "directory with the programs of the former release; without it they are built from git")
	seed       = flag.Uint64("seed", 0, "of the random moments; 0 draws one")
)

// chooseSeed returns the flag -seed, or a random one.
func chooseSeed(t *testing.T) uint64 {
	s := cmp.Or(*seed, rand.Uint64())
	t.Logf("seed %d", s)
	return s
}

func TestMain(m *testing.M) { os.Exit(clustertest.Main(m)) }
