package chaos

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// watchYields returns a function that ends the watch, and reports whether a node has decided since then to deliver messages although older
// ones could still arrive. The counter begins at 0 in each start of a node, so it is read again and again.
func (r *ring) watchYields(ctx context.Context) (hasYielded func() bool) {
	const counter = "order_yielded"
	var hasRisen atomic.Bool
	var watching sync.WaitGroup
	polling, stop := context.WithCancel(ctx)
	for _, n := range r.nodes {
		last := r.sumCounter(ctx, counter, n)
		watching.Go(func() {
			for isRunning := true; isRunning; {
				isRunning = cadence.Pause(polling, 250*time.Millisecond)
				now, err := readCounter(ctx, counter, n)
				if err != nil {
					continue // the node is down or paused
				}
				if now > 0 && now != last {
					hasRisen.Store(true)
				}
				last = now
			}
		})
	}
	return func() bool {
		stop()
		watching.Wait()
		return hasRisen.Load()
	}
}

// readCounter returns the sum of a counter's values for all labels.
func readCounter(ctx context.Context, name string, n *clustertest.Node) (sum int, err error) {
	metrics, err := n.ReadMetrics(ctx, name)
	for _, m := range metrics {
		sum += int(m.GetValue())
	}
	return sum, err
}
