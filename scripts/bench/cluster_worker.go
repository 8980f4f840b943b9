package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/mqadmin/mqadmin/api/client"
	"github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// This file compares a worker of package api/worker with one of paho.golang at QoS 1. Both have the defaults of their library and a
// handler that does nothing. They run in this process, and take a backlog from the other node of a pair.

// workerTime bounds one run.
const workerTime = 10 * time.Minute

// workFunc calls onJob for each job of a group, one at a time, until ctx ends.
type workFunc func(ctx context.Context, n *clustertest.Node, group string, onJob func()) error

// workerResult describes the work on one backlog. The CPU time is that of both nodes and the worker.
type workerResult struct{ perSecond, microsPerJob float64 }

func (c *Cluster) measureWorker(ctx context.Context) error {
	nodes, stop, err := c.start(ctx, 2)
	if err != nil {
		return err
	}
	defer stop()
	if err := awaitCopies(ctx, nodes, clustertest.CopyCurrent); err != nil {
		return err
	}
	var rates, rateRatios, cpuRatios []float64
	kinds := [2]workFunc{workInGo, workWithMQTT}
	for round := range c.Sizes.Rounds {
		var got [2]workerResult
		for _, i := range []int{round % 2, 1 - round%2} { // neither always finds the compactions of the other
			if got[i], err = runWorker(ctx, nodes, fmt.Sprintf("round%d-%d", round, i), c.Sizes.Backlog/10, kinds[i]); err != nil {
				return err
			}
		}
		fmt.Fprintf(c.Log, "  api/worker: %.0f jobs/s, %.1f µs of CPU each; MQTT: %.0f jobs/s, %.1f µs\n",
			got[0].perSecond, got[0].microsPerJob, got[1].perSecond, got[1].microsPerJob)
		rates = append(rates, got[0].perSecond)
		rateRatios, cpuRatios = append(rateRatios, got[0].perSecond/got[1].perSecond), append(cpuRatios, got[0].microsPerJob/got[1].microsPerJob)
	}
	rate, _ := middleOf(rates)
	rateRatio, _ := middleOf(rateRatios)
	cpuRatio, _ := middleOf(cpuRatios)
	c.note("Go worker, jobs per second", fmt.Sprintf("%.0f", rate))
	c.atLeast("Go worker, jobs per second, of an MQTT worker's at QoS 1", rateRatio, 0.8, "%.2f ×")
	c.note("Go worker, CPU per job with both nodes, of an MQTT worker's", fmt.Sprintf("%.2f ×", cpuRatio))
	return nil
}

// runWorker measures the time from the start of a worker until its group has recorded the completion of a backlog.
func runWorker(ctx context.Context, nodes []*clustertest.Node, group string, jobs int, work workFunc) (r workerResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, workerTime)
	defer cancel()
	if err := fillWorkQueue(ctx, nodes[0], group, jobs); err != nil {
		return r, err
	}
	pids := []int{nodes[0].PID(), nodes[1].PID(), os.Getpid()}
	before, err := sumCPUSeconds(pids)
	if err != nil {
		return r, err
	}
	began, left := time.Now(), jobs
	handled, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- work(ctx, nodes[1], group, func() {
			if left--; left == 0 {
				close(handled)
			}
		})
	}()
	select {
	case err := <-ended:
		return r, fmt.Errorf("the worker has ended before its last job: %w", cmp.Or(err, ctx.Err()))
	case <-handled:
	}
	err = clustertest.Await(ctx, func() error {
		g, err := nodes[0].ReadGroup(ctx, group)
		if err == nil && g.GetCompleted() != uint64(jobs) {
			return fmt.Errorf("%d of %d jobs are completed", g.GetCompleted(), jobs)
		}
		return err
	})
	r.perSecond = float64(jobs) / time.Since(began).Seconds()
	after, cpuErr := sumCPUSeconds(pids)
	r.microsPerJob = (after - before) * 1e6 / float64(jobs)
	cancel()
	return r, errors.Join(err, cpuErr, <-ended)
}

func sumCPUSeconds(pids []int) (sum float64, err error) {
	for _, pid := range pids {
		seconds, err := cpuSeconds(pid)
		if err != nil {
			return 0, err
		}
		sum += seconds
	}
	return sum, nil
}

func fillWorkQueue(ctx context.Context, n *clustertest.Node, group string, jobs int) error {
	if err := runCommand(ctx, n, "group", "add", "name="+group, "topic="+group, fmt.Sprint("max-messages=", jobs+1)); err != nil {
		return err
	}
	conn, err := dial(ctx, login{Address: n.MQTT, Version: packet.V311, ID: "producer"})
	if err != nil {
		return err
	}
	defer conn.Abort()
	return conn.publishMany(jobs, false, func(int) string { return group })
}

func workInGo(ctx context.Context, n *clustertest.Node, group string, onJob func()) error {
	cfg := worker.Config{Broker: client.Config{Socket: n.Socket()}, Group: group, Logger: slog.New(slog.DiscardHandler)}
	return worker.Run(ctx, cfg, func(context.Context, *worker.Job) error {
		onJob()
		return nil
	})
}

func workWithMQTT(ctx context.Context, n *clustertest.Node, group string, onJob func()) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.MQTT)
	if err != nil {
		return err
	}
	defer conn.Close()
	c := paho.NewClient(paho.ClientConfig{
		Conn: packets.NewThreadSafeConn(conn), PacketTimeout: workerTime,
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(paho.PublishReceived) (bool, error) {
			onJob()
			return true, nil
		}},
	})
	if _, err := c.Connect(ctx, &paho.Connect{ClientID: group, CleanStart: true}); err != nil {
		return err
	}
	if _, err := c.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: "$share/" + group + "/" + group, QoS: 1}}}); err != nil {
		return err
	}
	select {
	case <-c.Done():
		return errors.New("the MQTT worker has lost its connection")
	case <-ctx.Done():
		return c.Disconnect(&paho.Disconnect{})
	}
}
