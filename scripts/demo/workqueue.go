package main

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

const (
	jobsPerNode = 500
	workTime    = 20 * time.Millisecond
	lateWorkers = 7
	workTimeout = 3 * time.Minute
)

// workQueue is the second part of the demo.
type workQueue struct {
	*cluster
	clients []mqtt.Client

	mu       sync.Mutex
	finished map[string]int
}

// showWorkQueue builds up a backlog, and has it worked off while a node with a third of the jobs restarts.
func (c *cluster) showWorkQueue(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, workTimeout)
	defer cancel()
	q := &workQueue{cluster: c, finished: map[string]int{}}
	defer func() {
		for _, client := range q.clients {
			client.Disconnect(250)
		}
	}()
	for _, step := range []func(context.Context) error{q.buildBacklog, q.addWorkers, q.restartNode, q.countJobs} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func awaitToken(ctx context.Context, t mqtt.Token) error {
	select {
	case <-t.Done():
		return t.Error()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (q *workQueue) connectClient(ctx context.Context, n *clustertest.Node, id string) (mqtt.Client, error) {
	client := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://" + n.MQTT).SetClientID(id).SetAutoReconnect(false))
	q.clients = append(q.clients, client)
	return client, awaitToken(ctx, client.Connect())
}

func (q *workQueue) startWorker(ctx context.Context, number int) error {
	client, err := q.connectClient(ctx, q.nodes[number%2], fmt.Sprint("worker-", number))
	if err != nil {
		return err
	}
	return awaitToken(ctx, client.Subscribe("$share/billing/invoices", 2, func(_ mqtt.Client, job mqtt.Message) {
		time.Sleep(workTime)
		q.mu.Lock()
		defer q.mu.Unlock()
		q.finished[string(job.Payload())]++
	}))
}

func (q *workQueue) showGroup(ctx context.Context) error {
	return q.admin(ctx, q.nodes[0], "group", "show", "name=billing")
}

func (q *workQueue) buildBacklog(ctx context.Context) error {
	fmt.Fprint(q.out, "A shared group is also a work queue. One slow worker cannot keep up with three producers, so a backlog builds up.\n\n")
	if err := cmp.Or(q.admin(ctx, q.nodes[0], "group", "add", "name=billing", "topic=invoices"), q.startWorker(ctx, 1)); err != nil {
		return err
	}
	for i, n := range q.nodes {
		producer, err := q.connectClient(ctx, n, fmt.Sprint("producer-", i+1))
		var tokens []mqtt.Token
		for job := 0; job < jobsPerNode && err == nil; job++ {
			tokens = append(tokens, producer.Publish("invoices", 2, false, fmt.Sprint(i, "-", job)))
			time.Sleep(workTime / 10)
		}
		for _, t := range tokens {
			err = cmp.Or(err, awaitToken(ctx, t))
		}
		if err != nil {
			return err
		}
	}
	return q.showGroup(ctx)
}

func (q *workQueue) addWorkers(ctx context.Context) error {
	fmt.Fprintf(q.out, "%d more workers join, and share the backlog.\n\n", lateWorkers)
	for i := range lateWorkers {
		if err := q.startWorker(ctx, i+2); err != nil {
			return err
		}
	}
	cadence.Pause(ctx, time.Second)
	return q.showGroup(ctx)
}

func (q *workQueue) restartNode(ctx context.Context) error {
	n := q.nodes[2]
	fmt.Fprintf(q.out, "%s restarts while jobs are waiting on it.\n\n", n.Name)
	if err := n.Stop(stopTimeout); err != nil {
		return err
	}
	if err := n.Start(ctx); err != nil {
		return err
	}
	return poll.Await(ctx, func() error { return q.nodes[0].AllRunning(ctx, q.nodes...) })
}

func (q *workQueue) countJobs(ctx context.Context) error {
	if err := cmp.Or(q.admin(ctx, q.nodes[0], "group", "wait", "name=billing", "--empty", "--timeout", "2m"), q.showGroup(ctx)); err != nil {
		return err
	}
	g, err := q.nodes[0].Group(ctx, "billing")
	if err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	want, twice := jobsPerNode*len(q.nodes), 0
	for _, times := range q.finished {
		twice += times - 1
	}
	fmt.Fprintf(q.out, "The group accepted %s jobs and completed %s. The workers finished %s, and %d twice.\n\n",
		thousands(int64(g.GetAccepted())), thousands(int64(g.GetCompleted())), thousands(int64(len(q.finished))), twice)
	if len(q.finished) != want || twice > 0 || g.GetAccepted() != uint64(want) || g.GetCompleted() != uint64(want) {
		return fmt.Errorf("each of the %d jobs must be finished and counted once", want)
	}
	return nil
}
