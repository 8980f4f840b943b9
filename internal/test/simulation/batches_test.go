package simulation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func TestQoS2WorkerWithBatchesKeepsUpIfTheLimitIsRaised(t *testing.T) {
	t.Parallel()
	const flush, batches, batchSize = 2 * time.Second, 10, 20
	for limit, want := range map[string]int{"20": batches + 1, "1000": batches * batchSize} {
		t.Run(limit, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				w := q.Client("collector", 4, true)
				w.Flush = flush
				q.join(w, b)
				publishers := []*simulation.Client{connect(q.Cluster, "pa", 5, false, a), connect(q.Cluster, "pb", 5, false, b)}
				for i := range batches * batchSize {
					q.send(publishers[i%2], 2, fmt.Sprint("j", i))
					time.Sleep(flush / batchSize)
				}
				if got := len(w.Got()); got < want-1 || got > want {
					q.T.Errorf("the worker has got %d jobs, want %d", got, want)
				}
			}, "max_inflight_messages", limit)
		})
	}
}

func TestRaisedLimitGivesASlowPahoWorkerNoSecondJob(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		w := q.Client("w", 4, true)
		w.Work, w.DeliversAtRelease = 2*time.Second, true
		q.join(w, b)
		q.produce(a, 2, numbered("j", 20)...)
		for range 20 {
			time.Sleep(time.Second)
			if inFlight := len(w.Got()) + len(w.Unreleased()) - len(w.Done()); inFlight > 1 {
				q.T.Fatalf("the worker holds %d jobs", inFlight)
			}
		}
	}, "max_inflight_messages", "1000")
}
