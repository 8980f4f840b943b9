package main

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/api/client"
	"github.com/mqadmin/mqadmin/api/producer"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// measureKeys is measureProducer for jobs that each have a new key.
func (c *Cluster) measureKeys(ctx context.Context) error {
	if c.Sizes.Keys == 0 {
		return nil
	}
	nodes, stop, err := c.start(ctx, 2)
	if err != nil {
		return err
	}
	defer stop()
	if err := awaitCopies(ctx, nodes, clustertest.CopyCurrent); err != nil {
		return err
	}
	withKeys := func(q jobQueue, err error) (jobQueue, error) {
		q.hasKeys = true
		return q, err
	}
	kinds := []func(name string) (jobQueue, error){
		func(name string) (jobQueue, error) { return withKeys(openGoQueue(ctx, nodes, name)) },
		func(name string) (jobQueue, error) { return openGoQueue(ctx, nodes, name) },
	}
	if c.NATS != "" {
		kinds = append(kinds, func(string) (jobQueue, error) { return withKeys(c.openJetStream(ctx, "always")) },
			func(string) (jobQueue, error) { return withKeys(c.openJetStream(ctx, "2m")) })
	}
	middle, err := c.compareQueues(ctx, kinds)
	if err != nil {
		return err
	}
	c.note("jobs of 1 KB with keys, per second", fmt.Sprintf("%.0f", middle[0]))
	c.atLeast("jobs with keys, of jobs without", middle[0]/middle[1], 0.7, "%.2f ×")
	if c.NATS != "" {
		c.atLeast("jobs with keys, of JetStream with 3 synced replicas", middle[0]/middle[2], 1, "%.2f ×")
		c.atLeast("jobs with keys, of JetStream with 3 unsynced replicas", middle[0]/middle[3], 1, "%.2f ×")
	}
	return nil
}

// measureManyKeys fills the window of a pair that has little memory, in ten parts.
func (c *Cluster) measureManyKeys(ctx context.Context) error {
	const group, parts, budgetMB = "keyed", 10, 256
	if c.Sizes.Keys == 0 {
		return nil
	}
	c.settings = []string{fmt.Sprintf("memory_budget = %dMB", budgetMB)}
	nodes, stop, err := c.start(ctx, 2)
	if c.settings = nil; err != nil {
		return err
	}
	defer stop()
	if err := runCommand(ctx, nodes[0], "group", "add", "name="+group, "topic="+group, "max-messages=10000"); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var working errgroup.Group
	working.Go(func() error { return workInGo(ctx, nodes[1], group, func() {}) })
	defer working.Wait() //nolint:errcheck // without a worker, the producer fails
	defer cancel()

	pids, size := []int{nodes[0].PID(), nodes[1].PID()}, c.Sizes.Keys/parts
	var micros []float64
	for part := range parts {
		before, _ := sumCPUSeconds(pids) // the second call fails too
		if err := publishKeys(ctx, nodes[0], group, part*size, size); err != nil {
			return err
		}
		after, err := sumCPUSeconds(pids)
		if err != nil {
			return err
		}
		micros = append(micros, (after-before)*1e6/float64(size))
	}
	var peak int64
	for _, pid := range pids {
		bytes, err := highWaterBytes(pid)
		if err != nil {
			return err
		}
		peak = max(peak, bytes)
	}
	c.note(fmt.Sprintf("%d keys: CPU time of a job in each tenth, in µs", c.Sizes.Keys), fmt.Sprintf("%.0f", micros))
	c.atMost("CPU time of the last keys, of that of the first", micros[parts-1]/micros[0], 1.15, "%.2f ×")
	c.atMost("peak memory of a node with all keys", float64(peak)/(1<<20), budgetMB, "%.0f MiB")
	return nil
}

// publishKeys publishes empty jobs whose keys are consecutive numbers.
func publishKeys(ctx context.Context, n *clustertest.Node, topic string, from, count int) error {
	const calls, batch = 4, 250
	p, err := producer.New(producer.Config{Broker: client.Config{Socket: n.Socket()}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	defer p.Close(ctx) //nolint:errcheck // all jobs have their results
	var taken atomic.Int64
	var publishing errgroup.Group
	for range calls {
		publishing.Go(func() (err error) {
			jobs := make([]producer.Job, batch)
			for end := int(taken.Add(batch)); end <= count && err == nil; end = int(taken.Add(batch)) {
				for i := range jobs {
					jobs[i] = producer.Job{Topic: topic, Key: strconv.Itoa(from + end - batch + i)}
				}
				ctx, cancel := context.WithTimeout(ctx, time.Minute)
				_, err = p.PublishBatch(ctx, jobs)
				cancel()
			}
			return err
		})
	}
	return publishing.Wait()
}
