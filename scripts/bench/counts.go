package main

import (
	"context"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// count is a kind of work that the brokers count in their metrics. Unlike times, counts hardly depend on the machine.
type count struct {
	title, metric string
	factor        float64
}

// diskCount is the one count that the kernel keeps. It includes both copies, and their tables.
const diskCount = "Disk bytes"

var jobCounts = []count{
	{"Transactions", "queue_transactions", 1},
	{"Batches", "message_store_batches", 1},
	{"Journal bytes", "message_store_written_bytes", 1}, // of one copy
	{diskCount, "", 0},
	{"Allocations", "go_gc_heap_allocs_objects", 1},
	{"Syncs", "message_store_groups", 2}, // the store and its copy each sync a commit once
}

// readCounts returns the sums over Spec.Counted, by the title of the count. It leaves out counts that the build lacks.
func (s Spec) readCounts(ctx context.Context) (map[string]float64, error) {
	sums := map[string]float64{}
	for _, cfg := range s.Counted {
		counters, err := (&clustertest.Node{Config: cfg}).Counters(ctx)
		if err != nil {
			return nil, err
		}
		for _, c := range jobCounts {
			if n, ok := counters[c.metric]; ok {
				sums[c.title] += c.factor * float64(n)
			}
		}
	}
	if len(s.Counted) == 0 {
		return sums, nil
	}
	written, err := s.sumOverProcesses(writtenBytes)
	sums[diskCount] = float64(written)
	return sums, err
}

// countPerDelivery returns the work since an earlier reading, divided by the deliveries.
func (s Spec) countPerDelivery(ctx context.Context, before map[string]float64, deliveries int64) (map[string]float64, error) {
	counts, err := s.readCounts(ctx)
	for title, n := range counts {
		counts[title] = (n - before[title]) / float64(deliveries)
	}
	return counts, err
}

// checkCounts fails if a metric was renamed or removed.
func checkCounts(r Result) error {
	for _, c := range jobCounts {
		if _, ok := r.Counts[c.title]; !ok {
			return fmt.Errorf("the broker has no metric %s; update jobCounts", c.metric)
		}
	}
	return nil
}
