package simulation_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// One large message needs longer on this line than any deadline between nodes, and one TLS record needs longer than a link may be silent.
const (
	slowRate   = 12_000 // bytes per second
	largeBytes = 400_000
	largeTime  = largeBytes / slowRate * time.Second
)

// newLargePayload returns text that compression cannot shorten by much.
func newLargePayload(seed byte) string {
	b := make([]byte, largeBytes/4*3)
	rand.NewChaCha8([32]byte{seed}).Read(b)
	return base64.StdEncoding.EncodeToString(b)
}

// expectCrossing fails unless isDone becomes true in about the time that a number of large messages need to cross the line once.
func expectCrossing(c *simulation.Cluster, what string, messages int, isDone func() bool) {
	c.T.Helper()
	limit := time.Duration(messages)*largeTime + 15*time.Second
	for began := time.Now(); !isDone(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > limit {
			c.T.Fatalf("%s has not ended after %v\n%.20000s", what, limit, c.History.About(30))
		}
	}
}

// runCrossing is expectCrossing for a function.
func runCrossing(c *simulation.Cluster, what string, messages int, run func() error) {
	c.T.Helper()
	result := make(chan error, 1)
	go func() { result <- run() }()
	expectCrossing(c, what, messages, func() bool { return len(result) > 0 })
	if err := <-result; err != nil {
		c.T.Fatalf("%s: %v\n%.20000s", what, err, c.History.About(30))
	}
}

func retainLarge(c *simulation.Cluster, n *simulation.Node, messages int) {
	device := connect(c, "camera", 5, false, n)
	defer device.Disconnect()
	for i := range messages {
		publish(c, device, fmt.Sprint("pictures/", i), newLargePayload(byte(i)), 1, true)
	}
}

// queueLarge stores a large message for a durable session on a node, and returns its client, which is offline.
func queueLarge(c *simulation.Cluster, n *simulation.Node) *simulation.Client {
	reader, writer := connect(c, "reader", 5, true, n), connect(c, "writer", 5, false, n)
	subscribe(c, reader, "files", 2)
	reader.Disconnect()
	publish(c, writer, "files", newLargePayload(0), 2, false)
	writer.Disconnect()
	return reader
}

func hasLarge(cl *simulation.Client) func() bool {
	want := []string{newLargePayload(0)}
	return func() bool { return slices.Equal(payloads(cl), want) }
}

func runSlowPair(t *testing.T, fn func(c *simulation.Cluster, first, second *simulation.Node)) {
	t.Helper()
	bubble(t, simulation.Options{Seed: 1, Nodes: 2, Settings: pairSettings}, func(c *simulation.Cluster) {
		time.Sleep(3 * time.Second) // for the second copies
		fn(c, c.Nodes[0], c.Nodes[1])
	})
}

func TestSlowLineCarriesMetadataToAWitness(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]map[string]string{
		"entries":  nil,
		"snapshot": {"metadata.snapshot_min_bytes": "1KB", "metadata.max_trailing_bytes": "1KB"},
	} {
		t.Run(name, func(t *testing.T) {
			runWitnessedPair(t, settings, func(c witnessedPair) {
				c.witness.Stop()
				retainLarge(c.Cluster, c.first, 2)
				time.Sleep(15 * time.Second) // for the snapshot
				c.Net.LimitLine(c.witness.Name, slowRate)
				c.must(c.witness.Start())
				index, before := c.first.Parts().Meta.Applied(), c.Effort().LinkBytes
				expectCrossing(c.Cluster, "catching up", 2, func() bool { return c.witness.Parts().Meta.Applied() >= index })
				if sent := c.Effort().LinkBytes - before; sent > 4*largeBytes { // heartbeats and pings add about half of the two messages
					c.T.Errorf("the nodes have sent %d bytes, so the leader has repeated a request", sent)
				}
			})
		})
	}
}

func TestSlowLineCarriesAJoin(t *testing.T) {
	t.Parallel()
	const limit = 10 * time.Second
	run := func(name string, fn func(c *simulation.Cluster, join func() error)) {
		t.Run(name, func(t *testing.T) {
			o := simulation.Options{Seed: 1, Nodes: 2, Apart: true, Settings: map[string]string{"max_joining_time": limit.String()}}
			bubble(t, o, func(c *simulation.Cluster) {
				first, second := c.Nodes[0], c.Nodes[1]
				retainLarge(c, first, 2)
				c.Net.LimitLine(second.Name, slowRate)
				fn(c, func() error { return second.JoinCluster(c.T.Context(), first, func(pb.JoinPhase) {}) })
			})
		})
	}
	run("to its end", func(c *simulation.Cluster, join func() error) { runCrossing(c, "the join", 2, join) })
	run("until the cluster fails", func(c *simulation.Cluster, join func() error) {
		began := time.Now()
		time.AfterFunc(2*limit, c.Nodes[0].Kill)
		err := join()
		if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took < 2*limit || took > 3*limit+2*time.Second {
			c.T.Errorf("got %v after %v, want a timeout after %v", err, took, 3*limit)
		}
	})
}

func TestSlowLineCarriesAReplacedWitness(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, map[string]string{"max_joining_time": "10s"}, func(c witnessedPair) {
		retainLarge(c.Cluster, c.first, 1)
		c.witness.Kill()
		c.witness.Wipe()
		c.Net.LimitLine(c.witness.Name, slowRate)
		c.must(c.witness.Start())
		time.Sleep(5 * time.Second)
		runCrossing(c.Cluster, "the replacement", 1, func() error {
			_, err := c.first.Parts().Members.Replacer.Replace(c.T.Context(), c.witness.FullName(), false, func(string) {})
			return err
		})
	})
}

// The command crosses the line twice: to the leader, and back in its log.
func TestSlowLineCarriesACommandToTheLeader(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, nil, func(c witnessedPair) {
		device := connect(c.Cluster, "camera", 5, false, c.second)
		c.Net.LimitLine(c.second.Name, slowRate)
		sent := device.Publish("picture", newLargePayload(0), 1, true)
		expectCrossing(c.Cluster, "the publish", 2, func() bool {
			select {
			case <-sent.Done():
				return sent.Kept
			default:
				return false
			}
		})
	})
}

func TestSlowLineCarriesAJobWithoutLosingTheLink(t *testing.T) {
	t.Parallel()
	runSlowPair(t, func(c *simulation.Cluster, first, second *simulation.Node) {
		worker, producer := connect(c, "worker", 5, true, second), connect(c, "producer", 5, true, first)
		subscribe(c, worker, "$share/g/jobs", 2)
		c.Net.LimitLine(second.Name, slowRate)
		producer.Publish("jobs", newLargePayload(0), 2, false)
		hasJob := hasLarge(worker)
		expectCrossing(c, "the delivery", 1, func() bool {
			if !first.Parts().Port.IsUp(second.Parts().Node) {
				c.T.Fatal("the link is down")
			}
			return hasJob()
		})
	})
}

func TestSlowLineCarriesASecondCopy(t *testing.T) {
	t.Parallel()
	isCurrent := func(n *simulation.Node) func() bool {
		return func() bool {
			r, ok := n.Parts().Meta.Replica(n.Parts().Node)
			return ok && !r.Behind
		}
	}
	t.Run("log", func(t *testing.T) {
		runWitnessedPair(t, nil, func(c witnessedPair) {
			c.Net.LimitLine(c.second.Name, slowRate)
			queueLarge(c.Cluster, c.first)
			if isCurrent(c.first)() {
				c.T.Fatal("the copy is not behind")
			}
			expectCrossing(c.Cluster, "the copy", 1, isCurrent(c.first))
		})
	})
	t.Run("snapshot", func(t *testing.T) {
		bubble(t, simulation.Options{Seed: 1, Nodes: 2, Apart: true, Settings: pairSettings}, func(c *simulation.Cluster) {
			first, second := c.Nodes[0], c.Nodes[1]
			queueLarge(c, first)
			c.Net.LimitLine(second.Name, slowRate)
			runCrossing(c, "the join", 0, func() error { return second.Join(first) })
			expectCrossing(c, "the copy", 1, isCurrent(first))
		})
	})
}

func TestSlowLineCarriesAMovingQueue(t *testing.T) {
	t.Parallel()
	runSlowPair(t, func(c *simulation.Cluster, first, second *simulation.Node) {
		reader := queueLarge(c, first)
		c.Net.LimitLine(second.Name, slowRate)
		runCrossing(c, "connecting", 0, func() error {
			_, err := reader.Connect(second)
			return err
		})
		expectCrossing(c, "the move", 1, hasLarge(reader))
	})
}

func TestSlowLineCarriesABackupAndItsRestore(t *testing.T) {
	t.Parallel()
	runSlowPair(t, func(c *simulation.Cluster, first, second *simulation.Node) {
		queueLarge(c, second)
		c.Net.LimitLine(second.Name, slowRate)
		var file []byte
		runCrossing(c, "the backup", 1, func() (err error) {
			file, _, err = trySave(first, false)
			return err
		})
		target := simulation.New(c.T, simulation.Options{Seed: 2, Nodes: 3, HasWitness: true, Settings: pairSettings})
		witness := target.Nodes[2] // it has to send the session to another node
		target.Net.LimitLine(witness.Name, slowRate)
		runCrossing(target, "the restore", 1, func() error {
			_, err := tryRestore(witness, file, false)
			return err
		})
		expectCrossing(target, "the delivery", 0, hasLarge(connect(target, "reader", 5, true, target.Nodes[0])))
	})
}

func TestLargeRetainedMessagesWaitForASlowWitness(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, nil, func(c witnessedPair) {
		c.Net.LimitLine(c.witness.Name, 500_000)
		device, sensor := connect(c.Cluster, "firmware", 5, false, c.second), connect(c.Cluster, "sensor", 5, false, c.second)
		var uploading sync.WaitGroup
		uploading.Go(func() {
			for i := range 60 {
				publish(c.Cluster, device, fmt.Sprint("firmware/", i), newLargePayload(byte(i)), 1, true)
			}
		})
		time.Sleep(5 * time.Second)
		began := time.Now()
		if publish(c.Cluster, sensor, "status", "on", 1, true); time.Since(began) > time.Second {
			t.Errorf("a small retained message has waited for %v", time.Since(began))
		}
		uploading.Wait()
		c.first.Kill()
		began = time.Now()
		c.Await("a new client connects", func() error {
			_, err := c.Client("new", 5, false).Connect(c.second)
			return err
		})
		if took := time.Since(began); took > 15*time.Second { // all 60 messages need 36 s
			t.Errorf("the failover took %v", took)
		}
	})
}
