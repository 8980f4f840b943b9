package clustertest_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"sync"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

// further is the number of jobs that shows progress.
const further = 20

// jobLoad sends QoS 2 jobs through the tutorial's group. Each node has a producer and a worker, with durable sessions, which
// move to another node when theirs is down.
type jobLoad struct {
	trust     *tls.Config
	hosts     []*host
	producing context.Context //nolint:containedctx // ends the producers, which start at different times
	stop      func()
	producers sync.WaitGroup

	mu           sync.Mutex // guards the fields below
	acknowledged [][]string // by producer
	done         map[string]int
}

// startJobLoad starts the clients of the first two hosts.
func startJobLoad(t *testing.T, trust *tls.Config, hosts []*host) *jobLoad {
	t.Helper()
	l := &jobLoad{trust: trust, hosts: hosts, done: map[string]int{}}
	l.producing, l.stop = context.WithCancel(t.Context())
	l.awaitProgress(t, 2)
	return l
}

// awaitProgress starts the clients of new nodes, and waits until further jobs of every producer are done.
func (l *jobLoad) awaitProgress(t *testing.T, nodes int) {
	t.Helper()
	for i := len(l.acknowledged); i < nodes; i++ {
		l.startClients(t, i)
	}
	for producer := range nodes {
		l.mu.Lock()
		awaited := formatJob(producer, len(l.acknowledged[producer])+further)
		l.mu.Unlock()
		await(t, func() error {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.done[awaited] == 0 {
				return fmt.Errorf("job %s is not done; its producer has sent %d", awaited, len(l.acknowledged[producer]))
			}
			return nil
		})
	}
}

// awaitAcknowledged waits until further jobs of a producer are acknowledged.
func (l *jobLoad) awaitAcknowledged(t *testing.T, producer int) {
	t.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.acknowledged[producer])
	}
	want := count() + further
	await(t, func() error {
		if n := count(); n < want {
			return fmt.Errorf("%d of %d jobs are acknowledged", n, want)
		}
		return nil
	})
}

func formatJob(producer, number int) string { return fmt.Sprint(producer, "-", number) }

func (l *jobLoad) startClients(t *testing.T, node int) {
	t.Helper()
	l.mu.Lock()
	l.acknowledged = append(l.acknowledged, nil)
	l.mu.Unlock()
	worker := l.connect(t, "worker", node)
	if err := wait3(t.Context(), worker.Subscribe("$share/billing/jobs/#", 2, nil)); err != nil {
		t.Fatal(err)
	}
	producer := l.connect(t, "producer", node)
	l.producers.Go(func() {
		for n := 0; l.producing.Err() == nil; n++ {
			ctx, cancel := context.WithTimeout(l.producing, 5*time.Second) // Paho does not complete a token that it has resent
			err := wait3(ctx, producer.Publish("jobs/invoice", 2, false, formatJob(node, n)))
			cancel()
			l.mu.Lock()
			if err == nil {
				l.acknowledged[node] = append(l.acknowledged[node], formatJob(node, n))
			}
			l.mu.Unlock()
			time.Sleep(10 * time.Millisecond) // paces the load
		}
	})
}

func (l *jobLoad) connect(t *testing.T, role string, node int) mqtt.Client {
	t.Helper()
	o := mqtt.NewClientOptions().SetClientID(fmt.Sprint(role, "-", node)).SetUsername("alice").SetPassword("secret").SetTLSConfig(l.trust).
		SetProtocolVersion(4).SetCleanSession(false).SetMaxReconnectInterval(time.Second).
		SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.done[string(m.Payload())]++
		})
	for i := range l.hosts {
		o.AddBroker("ssl://" + l.hosts[(node+i)%len(l.hosts)].address() + ":8883")
	}
	c := mqtt.NewClient(o)
	if err := wait3(t.Context(), c.Connect()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Disconnect(0) })
	return c
}

// finish stops the producers, and waits until every acknowledged job is done.
func (l *jobLoad) finish(t *testing.T) {
	t.Helper()
	l.stop()
	l.producers.Wait()
	await(t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, jobs := range l.acknowledged {
			for _, job := range jobs {
				if l.done[job] == 0 {
					return fmt.Errorf("job %s was acknowledged, but is not done", job)
				}
			}
		}
		return nil
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	t.Logf("%d jobs are done", len(l.done))
}
