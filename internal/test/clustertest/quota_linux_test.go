package clustertest_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"
	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var greedyUser = flag.Bool("greedy-user", false, "run TestGreedyUser")

const greedyUserFile = `users:
- name: greedy
  password_hash: $7$101$c2FsdHNhbHRzYWx0$c2l4dGVlbiBieXRlcyBvciBtb3Jl
  max_connections: 500
  max_sessions: 2000
  max_message_rate: 5000
`

// One user fills each limit in turn, while another one's jobs cross the pair. Both nodes then restart within their budget.
func TestGreedyUser(t *testing.T) {
	if !*greedyUser {
		t.Skip("it takes minutes; run it with -greedy-user")
	}
	nodes := startCluster(t, 2, append(clustertest.PairSettings(), fmt.Sprintf("memory_budget = %dMB", *memoryBudget))...)
	file := filepath.Join(t.TempDir(), "users.yaml")
	os.WriteFile(file, []byte(greedyUserFile), 0o600)
	if r := nodes[0].Admin(t.Context(), "apply", "-f", file); r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	fill := func(finding string, work func() error) {
		t.Helper()
		runJobsDuring(t, nodes, work)
		await(t, func() error {
			if r := nodes[0].Admin(t.Context(), "doctor"); !strings.Contains(r.Stdout, finding) {
				return fmt.Errorf("doctor does not name %s: %+v", finding, r)
			}
			return nil
		})
	}

	open := make(chan *client, 600)
	fill("max-connections=500", func() error {
		return connectGreedily(nodes, who{ID: "clean"}, cap(open), 500, func(c *client) { open <- c })
	})
	for len(open) > 0 {
		(<-open).close()
	}
	await(t, func() error {
		if list, err := nodes[0].Sessions(t.Context()); err != nil || len(list) > 2 {
			return fmt.Errorf("%d sessions are left: %w", len(list), err)
		}
		return nil
	})
	fill("max-sessions=2000", func() error {
		return connectGreedily(nodes, who{ID: "durable", Durable: true}, 2100, 2000, (*client).close)
	})

	// Its subscriptions fill the share of the sessions, and large payloads make the log exceed the budget.
	greedy := connect(t, who{Addr: nodes[0].MQTT, ID: "durable0", Version: 5, Durable: true, User: "greedy"})
	fill(`user "greedy" take`, func() error { return subscribeUntilRefused(greedy) })
	runJobsDuring(t, nodes, func() error { return retainGreedily(greedy, "picture/", *memoryBudget, 1<<20) })
	fill(`"log/#"`, func() error { return retainGreedily(greedy, "log/", *memoryBudget*60, 3500) })

	for _, end := range []func(*clustertest.Node){(*clustertest.Node).Kill, func(n *clustertest.Node) { stop(t, n) }} {
		for _, n := range nodes {
			end(n)
			start(t, n)
			runJobsDuring(t, nodes, func() error { return nil })
			checkPeakOfStart(t, n)
		}
	}
}

// runJobsDuring sends QoS 2 jobs of another user from the first node to a worker on the second, until work has ended.
func runJobsDuring(t *testing.T, nodes []*clustertest.Node, work func() error) {
	t.Helper()
	awaitMembers(t, nodes...)
	await(t, func() error { return clustertest.CheckCopies(t.Context(), clustertest.CopyCurrent, nodes...) })
	worker := connect(t, who{Addr: nodes[1].MQTT, ID: "worker", Version: 5, Durable: true, User: "billing"})
	defer worker.close()
	worker.subscribe(t, "$share/billing/jobs", 2)
	producer := connect(t, who{Addr: nodes[0].MQTT, ID: "producer", Version: 5, Durable: true, User: "billing"})
	defer producer.close()
	done := make(chan error, 1)
	go func() { done <- work() }()
	var jobs []string
	var slowest time.Duration
	for len(done) == 0 || len(jobs) < 10 {
		job, began := fmt.Sprintf("%5000d", len(jobs)), time.Now()
		producer.publish(t, "jobs", job, 2, false)
		worker.expect(t, job)
		jobs, slowest = append(jobs, job), max(slowest, time.Since(began))
		time.Sleep(20 * time.Millisecond)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	awaitSession(t, nodes[1], "worker", consumed(nodes[1]))
	t.Logf("%d jobs, the slowest in %v", len(jobs), slowest)
}

func repeatConcurrently(count int, fn func(i int) error) error {
	var g errgroup.Group
	g.SetLimit(50)
	for i := range count {
		g.Go(func() error { return fn(i) })
	}
	return g.Wait()
}

// connectGreedily fails unless exactly quota attempts succeed.
func connectGreedily(nodes []*clustertest.Node, kind who, attempts int, quota int32, use func(*client)) error {
	var admitted atomic.Int32
	err := repeatConcurrently(attempts, func(i int) error {
		c, err := tryConnect(who{Addr: nodes[i%2].MQTT, ID: fmt.Sprint(kind.ID, i), Version: 5, Durable: kind.Durable, User: "greedy"})
		if err == nil {
			admitted.Add(1)
			use(c)
		} else if !strings.Contains(err.Error(), "CONNACK 0x97") {
			return err
		}
		return nil
	})
	if err == nil && admitted.Load() != quota {
		return fmt.Errorf("%d clients were admitted with a quota of %d", admitted.Load(), quota)
	}
	return err
}

func subscribeUntilRefused(c *client) error {
	for i := range *memoryBudget {
		p := &paho.Subscribe{}
		for j := range 1000 {
			p.Subscriptions = append(p.Subscriptions, paho.SubscribeOptions{Topic: fmt.Sprintf("device/%d-%d/command", i, j), QoS: 1})
		}
		ack, err := c.v5.Subscribe(context.Background(), p)
		if ack == nil {
			return err
		}
		if slices.Contains(ack.Reasons, 0x97) {
			return nil
		}
	}
	return errors.New("no filter was refused")
}

func retainGreedily(c *client, prefix string, count, size int) error {
	payload := strings.Repeat("x", size)
	return repeatConcurrently(count, func(i int) error { return c.tryPublish(fmt.Sprint(prefix, i), payload, 1, true) })
}

// checkPeakOfStart leaves out the pages of the program's file, which the budget does not cover.
func checkPeakOfStart(t *testing.T, n *clustertest.Node) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	readMiB := func(field string) int {
		var kib int
		fmt.Sscanf(oneLine(t, string(status), field), field+" %d", &kib)
		return kib >> 10
	}
	peak := readMiB("VmHWM:") - readMiB("RssFile:") - readMiB("RssShmem:")
	if t.Logf("%s has restarted within %d MiB", n.Name, peak); peak <= 0 || peak > *memoryBudget {
		t.Errorf("want at most %d MiB:\n%s", *memoryBudget, n.Admin(t.Context(), "node", "status").Stdout)
	}
}
