package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/api/client"
	"github.com/mqadmin/mqadmin/api/producer"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// This file measures a producer and a worker together, on different nodes. Each library has its defaults.

const (
	// producerCalls is the number of calls that publish at once, on one connection.
	producerCalls = 256
	producedBytes = 1024
)

// jobQueue is one library with its queue.
type jobQueue struct {
	// publish gets an empty key unless hasKeys is set.
	publish func(ctx context.Context, key string, payload []byte) error
	hasKeys bool
	// work calls onJob for each job until ctx ends.
	work  func(ctx context.Context, onJob func()) error
	close func()
}

func (c *Cluster) measureProducer(ctx context.Context) error {
	nodes, stop, err := c.start(ctx, 2)
	if err != nil {
		return err
	}
	defer stop()
	if err := awaitCopies(ctx, nodes, clustertest.CopyCurrent); err != nil {
		return err
	}
	kinds := []func(name string) (jobQueue, error){
		func(name string) (jobQueue, error) { return openGoQueue(ctx, nodes, name) },
		func(name string) (jobQueue, error) { return openMQTTQueue(ctx, nodes, name) },
	}
	if c.NATS != "" {
		kinds = append(kinds, func(string) (jobQueue, error) { return c.openJetStream(ctx, "always") },
			func(string) (jobQueue, error) { return c.openJetStream(ctx, "2m") })
	}
	middle, err := c.compareQueues(ctx, kinds)
	if err != nil {
		return err
	}
	c.note("Go producer and worker, jobs of 1 KB per second", fmt.Sprintf("%.0f", middle[0]))
	c.atLeast("Go producer and worker, of MQTT clients at QoS 1", middle[0]/middle[1], 0.8, "%.2f ×")
	if c.NATS != "" {
		c.atLeast("Go producer and worker, of JetStream with 3 synced replicas", middle[0]/middle[2], 2, "%.2f ×")
		c.atLeast("Go producer and worker, of JetStream with 3 unsynced replicas", middle[0]/middle[3], 1.2, "%.2f ×")
	}
	return nil
}

// compareQueues returns the median rate of each kind.
func (c *Cluster) compareQueues(ctx context.Context, kinds []func(name string) (jobQueue, error)) ([]float64, error) {
	rates := make([][]float64, len(kinds))
	for round := range c.Sizes.Rounds {
		for turn := range kinds {
			i := (round + turn) % len(kinds) // none always finds the compactions of the same other one
			q, err := kinds[i](fmt.Sprintf("produced%d-%d", round, i))
			if err != nil {
				return nil, err
			}
			rate, err := q.measure(ctx, c.Sizes.Rate)
			if err != nil {
				return nil, err
			}
			rates[i] = append(rates[i], rate)
		}
	}
	middle := make([]float64, len(kinds))
	for i := range kinds {
		middle[i], _ = middleOf(rates[i])
	}
	return middle, nil
}

// measure publishes for a time, and returns the jobs per second until the worker has had all of them.
func (q jobQueue) measure(ctx context.Context, publishing time.Duration) (float64, error) {
	defer q.close()
	ctx, cancel := context.WithTimeout(ctx, workerTime)
	defer cancel()
	var published, done atomic.Int64
	worked := make(chan error, 1)
	go func() { worked <- q.work(ctx, func() { done.Add(1) }) }()
	var calls errgroup.Group
	began := time.Now()
	for range producerCalls {
		calls.Go(func() (err error) {
			payload := make([]byte, producedBytes)
			for err == nil && time.Since(began) < publishing {
				rand.Read(payload) // so that no store gains by compression
				number, key := published.Add(1), ""
				if q.hasKeys {
					key = strconv.FormatInt(number, 10)
				}
				err = q.publish(ctx, key, payload)
			}
			return err
		})
	}
	err := calls.Wait()
	for err == nil && done.Load() < published.Load() {
		time.Sleep(time.Millisecond)
		err = ctx.Err()
	}
	rate := float64(published.Load()) / time.Since(began).Seconds()
	cancel()
	return rate, errors.Join(err, <-worked)
}

func openGoQueue(ctx context.Context, nodes []*clustertest.Node, group string) (jobQueue, error) {
	if err := runCommand(ctx, nodes[0], "group", "add", "name="+group, "topic="+group); err != nil {
		return jobQueue{}, err
	}
	p, err := producer.New(producer.Config{Broker: client.Config{Socket: nodes[0].Socket()}, Logger: slog.New(slog.DiscardHandler)})
	return jobQueue{
		publish: func(ctx context.Context, key string, payload []byte) error {
			_, err := p.Publish(ctx, producer.Job{Topic: group, Key: key, Payload: payload})
			return err
		},
		work:  func(ctx context.Context, onJob func()) error { return workInGo(ctx, nodes[1], group, onJob) },
		close: func() { _ = p.Close(ctx) }, // all jobs have their results
	}, err
}

func openMQTTQueue(ctx context.Context, nodes []*clustertest.Node, group string) (jobQueue, error) {
	if err := runCommand(ctx, nodes[0], "group", "add", "name="+group, "topic="+group); err != nil {
		return jobQueue{}, err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", nodes[0].MQTT)
	if err != nil {
		return jobQueue{}, err
	}
	c := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn), PacketTimeout: workerTime})
	_, err = c.Connect(ctx, &paho.Connect{ClientID: "producer-" + group, CleanStart: true})
	return jobQueue{
		publish: func(ctx context.Context, _ string, payload []byte) error {
			_, err := c.Publish(ctx, &paho.Publish{Topic: group, QoS: 1, Payload: payload})
			return err
		},
		work:  func(ctx context.Context, onJob func()) error { return workWithMQTT(ctx, nodes[1], group, onJob) },
		close: func() { conn.Close() },
	}, err
}

// openJetStream starts three servers with a work queue that has a replica on each.
func (c *Cluster) openJetStream(ctx context.Context, syncInterval string) (q jobQueue, err error) {
	dir, err := os.MkdirTemp(c.Dir, "jetstream")
	if err != nil {
		return q, err
	}
	started, err := natsStarter{c.NATS, syncInterval}.start(ctx, dir, 3)
	if err != nil {
		return q, err
	}
	var conns [2]*nats.Conn
	var apis [2]jetstream.JetStream
	q.close = func() {
		for _, conn := range conns {
			conn.Close() // nil is allowed
		}
		started.stop()
		os.RemoveAll(dir)
	}
	for i := 0; i < len(conns) && err == nil; i++ {
		if conns[i], err = nats.Connect(started.(*natsCluster).clients[i]); err == nil {
			apis[i], err = jetstream.New(conns[i])
		}
	}
	var consumer jetstream.Consumer
	if err == nil {
		consumer, err = addWorkQueue(ctx, apis[1])
	}
	if err != nil {
		q.close()
		return q, err
	}
	q.publish = func(ctx context.Context, key string, payload []byte) error {
		_, err := apis[0].Publish(ctx, "jobs", payload, jetstream.WithMsgID(key))
		return err
	}
	q.work = func(ctx context.Context, onJob func()) error {
		consuming, err := consumer.Consume(func(m jetstream.Msg) {
			onJob()
			_ = m.Ack() // a broken connection ends the run by its timeout
		})
		if err == nil {
			<-ctx.Done()
			consuming.Stop()
		}
		return err
	}
	return q, nil
}

func addWorkQueue(ctx context.Context, api jetstream.JetStream) (consumer jetstream.Consumer, err error) {
	err = clustertest.Await(ctx, func() error { // until the servers have elected a leader
		stream, err := api.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: "jobs", Retention: jetstream.WorkQueuePolicy, Replicas: 3})
		if err == nil {
			consumer, err = stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: "workers"})
		}
		return err
	})
	return consumer, err
}
