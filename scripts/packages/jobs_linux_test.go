package packages

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/session"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// jobs sends numbered QoS 2 messages into a shared group, and counts how often each arrives. Its clients have durable
// sessions and know the addresses of all nodes, as the guide to two nodes advises.
type jobs struct {
	t        *testing.T
	name     string // of the group and its topic
	machines []*machine
	sent     atomic.Int64
	sessions atomic.Int64 // connections that began a new session

	mu       sync.Mutex
	received map[int64]int // by the number of the job
}

func newJobs(t *testing.T, machines []*machine) *jobs {
	return &jobs{t: t, name: strings.ReplaceAll(t.Name(), "/", "-"), machines: machines, received: map[int64]int{}}
}

// underLoad calls disturb while jobs flow through all machines. Every job must arrive exactly once.
func underLoad(t *testing.T, machines []*machine, disturb func()) {
	t.Helper()
	j := newJobs(t, machines)
	j.startWorkers()
	stop := j.startPublishers(0)
	defer stop()
	j.awaitSent(100)
	disturb()
	j.awaitSent(100)
	stop()
	j.expectEachOnce()
}

// queueJobs leaves at least count jobs of the given size for workers that are offline.
func queueJobs(t *testing.T, machines []*machine, count int64, size int) *jobs {
	t.Helper()
	j := newJobs(t, machines)
	stopWorkers := j.startWorkers()
	stopWorkers()
	stop := j.startPublishers(size)
	defer stop()
	j.awaitSent(count)
	return j
}

// connect starts a client that prefers the machine with the given index.
func (j *jobs) connect(role string, index int) *autopaho.ConnectionManager {
	j.t.Helper()
	var servers []*url.URL
	for i := range j.machines {
		servers = append(servers, &url.URL{Scheme: "mqtt", Host: j.machines[(index+i)%len(j.machines)].address + ":1883"})
	}
	client, err := autopaho.NewConnection(j.t.Context(), autopaho.ClientConfig{
		ServerUrls: servers, KeepAlive: 30, SessionExpiryInterval: 3600, ReconnectBackoff: autopaho.NewConstantBackoff(time.Second),
		OnConnectionUp: func(_ *autopaho.ConnectionManager, ack *paho.Connack) {
			if !ack.SessionPresent {
				j.sessions.Add(1)
			}
		},
		ClientConfig: paho.ClientConfig{
			ClientID: fmt.Sprintf("%s-%s-%d", j.name, role, index), PacketTimeout: patience,
			OnPublishReceived: []func(paho.PublishReceived) (bool, error){j.count},
		},
	})
	if err != nil {
		j.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(j.t.Context(), patience)
	defer cancel()
	if err := client.AwaitConnection(ctx); err != nil {
		j.t.Fatal(err)
	}
	return client
}

// startWorkers connects a member of the group to each machine. The function that it returns takes them offline.
func (j *jobs) startWorkers() (stop func()) {
	j.t.Helper()
	var workers []*autopaho.ConnectionManager
	for i := range j.machines {
		worker := j.connect("worker", i)
		filter := paho.SubscribeOptions{Topic: "$share/" + j.name + "/" + j.name, QoS: 2}
		if _, err := worker.Subscribe(j.t.Context(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{filter}}); err != nil {
			j.t.Fatal(err)
		}
		workers = append(workers, worker)
	}
	return func() {
		for _, worker := range workers {
			worker.Disconnect(j.t.Context())
		}
	}
}

func (j *jobs) count(p paho.PublishReceived) (bool, error) {
	text, _, _ := strings.Cut(string(p.Packet.Payload), " ")
	number, _ := strconv.ParseInt(text, 10, 64) // a damaged job counts as 0, which is never sent
	j.mu.Lock()
	defer j.mu.Unlock()
	j.received[number]++
	return true, nil
}

// startPublishers sends jobs with the given bytes of padding to each machine. The function that it returns waits until the
// jobs in flight are acknowledged.
func (j *jobs) startPublishers(padding int) (stop func()) {
	j.t.Helper()
	const inFlight = 4
	var publishing sync.WaitGroup
	ctx, cancel := context.WithCancel(j.t.Context())
	for i := range j.machines {
		publisher := j.connect("publisher", i)
		for range inFlight {
			publishing.Go(func() {
				for cadence.Pause(ctx, 100*time.Millisecond) {
					j.publish(publisher, padding)
				}
			})
		}
	}
	return func() {
		cancel()
		publishing.Wait()
	}
}

// publish sends the next job. Once the client has accepted it, the client itself resumes the exchange after a reconnect.
func (j *jobs) publish(client *autopaho.ConnectionManager, padding int) {
	number := j.sent.Add(1)
	noise := make([]byte, padding) // random, so that the store cannot compress it
	rand.Read(noise)
	job := &paho.Publish{Topic: j.name, QoS: 2, Payload: fmt.Appendf(nil, "%d %s", number, noise)}
	ctx, cancel := context.WithTimeout(j.t.Context(), patience)
	defer cancel()
	for {
		response, err := client.Publish(ctx, job)
		isOffline := errors.Is(err, autopaho.ConnectionDownError) || errors.Is(err, session.ErrNoConnection)
		if isOffline && cadence.Pause(ctx, 100*time.Millisecond) {
			continue
		}
		if err != nil || response.ReasonCode != 0 {
			// A client that gets a new session abandons its jobs in flight. That can happen if the host is so busy
			// that the nodes lose contact.
			j.t.Errorf("publishing job %d: %v, response %+v; %d clients have begun %d sessions", number, err, response, 2*len(j.machines), j.sessions.Load())
		}
		return
	}
}

// awaitSent waits until that many more jobs have been sent.
func (j *jobs) awaitSent(more int64) {
	j.t.Helper()
	goal := j.sent.Load() + more
	await(j.t, func() error {
		if sent := j.sent.Load(); sent < goal {
			return fmt.Errorf("%d of %d jobs were sent", sent, goal)
		}
		return nil
	})
}

// expectEachOnce waits for all jobs that were sent.
func (j *jobs) expectEachOnce() {
	j.t.Helper()
	await(j.t, func() error {
		if missing, _ := j.compare(); len(missing) > 0 {
			return fmt.Errorf("%d of %d jobs are missing, the first is %d", len(missing), j.sent.Load(), missing[0])
		}
		return nil
	})
	if _, repeated := j.compare(); len(repeated) > 0 {
		j.t.Fatalf("of %d jobs, these arrived more than once: %v", j.sent.Load(), repeated)
	}
	j.t.Logf("%d jobs arrived exactly once", j.sent.Load())
}

func (j *jobs) compare() (missing, repeated []int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for number := int64(1); number <= j.sent.Load(); number++ {
		switch times := j.received[number]; {
		case times == 0:
			missing = append(missing, number)
		case times > 1:
			repeated = append(repeated, number)
		}
	}
	return missing, repeated
}
