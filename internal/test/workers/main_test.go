package workers

import (
	"context"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

var runsAll = flag.Bool("all", false, "run every case instead of a sample")

// patience bounds every single wait. It only ends a test that hangs.
const patience = 2 * time.Minute * clustertest.Slowdown

func TestMain(m *testing.M) {
	if os.Getenv(envGoWorker) == "" {
		os.Exit(clustertest.Main(m))
	}
	err := runGoWorker(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

type subtest struct {
	name string
	run  func(*testing.T)
}

// runAtOnce runs more subtests at a time than -parallel would, because they mostly wait.
func runAtOnce(t *testing.T, tests []subtest) {
	const limit = 24
	slots := make(chan struct{}, limit)
	var running sync.WaitGroup
	for _, test := range tests {
		slots <- struct{}{}
		running.Go(func() {
			t.Run(test.name, test.run)
			<-slots
		})
	}
	running.Wait()
}

// await waits until check returns nil, and ends the test if that takes too long.
func await(t *testing.T, interval time.Duration, check func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must(t, poll.AwaitEvery(ctx, interval, check))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
