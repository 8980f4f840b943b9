package chaos

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var restarts = flag.Int("restarts", 1, "rolling restarts of each cluster; each restarts every node once")

// The consumers of a rolling restart. Each must receive every message once.
const (
	movingSubscriber  = "moving-subscriber"
	stayingSubscriber = "staying-subscriber"
	durableGroup      = "durable-group"
	cleanGroup        = "clean-group"
)

var (
	restartSizes     = []int{2, 3}
	restartConsumers = []string{movingSubscriber, stayingSubscriber, durableGroup, cleanGroup}
)

// TestSystemRollingRestarts restarts one node after the other while Paho clients publish and receive at QoS 2.
// No message may be lost or arrive twice.
func TestSystemRollingRestarts(t *testing.T) {
	skipRace(t)
	results := map[int]map[string]pahoAccount{}
	for _, size := range restartSizes {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			ctx := t.Context()
			r := newRollingRing(ctx, t, size)
			defer r.reportFailure(ctx)
			r.startClients(ctx)
			for round := range *restarts {
				r.changesAccounts = (round+size)%2 == 0 // the first round of three nodes has no change
				for _, n := range r.nodes {
					r.restartNode(ctx, n, round+1)
				}
			}
			r.finishLoad(ctx)
			results[size] = r.load.computeAccounts()
		})
	}
	if len(results) == len(restartSizes) {
		restartTable(results).write(t)
	}
}

// rollingRing is a cluster with Paho clients.
type rollingRing struct {
	*ring
	load *pahoLoad
	// evidence is a directory with the logs of the nodes and clients. It is kept if the test fails.
	evidence string
}

func newRollingRing(ctx context.Context, t *testing.T, size int) *rollingRing {
	load := newPahoLoad(t)
	evidence, err := os.MkdirTemp("", "mqadmin-restarts-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the logs of all nodes and clients are in %s", evidence)
		} else {
			os.RemoveAll(evidence)
		}
	})
	configs := make([]clustertest.Config, size)
	for i := range configs {
		log, err := os.Create(filepath.Join(evidence, fmt.Sprintf("n%d.log", i+1)))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { log.Close() })
		configs[i] = clustertest.Config{Bin: clustertest.Bin(), Name: fmt.Sprintf("n%d@127.0.0.1", i+1), Settings: clustertest.PairTuning(), Output: log}
	}
	r := formRing(ctx, t, chooseSeed(t), configs)
	load.cluster = r.h.cluster
	return &rollingRing{ring: r, load: load, evidence: evidence}
}

// startClients starts clients that wait for their node to return, and clients that move to the next node.
func (r *rollingRing) startClients(ctx context.Context) {
	const all, durable, clean = "jobs/#", "$share/durable/jobs/#", "$share/clean/jobs/#"
	l := r.load
	l.startClient(movingSubscriber, pahoSpec{ID: movingSubscriber, Version: 4, Filter: all}, r.nodes...)
	l.startClient(stayingSubscriber, pahoSpec{ID: stayingSubscriber, Version: 4, Filter: all}, r.nodes[0])
	l.startClient(durableGroup, pahoSpec{ID: durableGroup + "-moving", Version: 5, Filter: durable}, r.nodes...)
	for i, n := range r.nodes {
		l.startClient(durableGroup, pahoSpec{ID: fmt.Sprint(durableGroup, "-", i+1), Version: 4, Filter: durable}, n)
		l.startClient(cleanGroup, pahoSpec{ID: fmt.Sprint(cleanGroup, "-", i+1), Version: 4 + i%2, Filter: clean, Clean: true}, n)
	}
	r.awaitState(ctx, "ready", l.clients)
	l.startClient("", pahoSpec{ID: "publisher-moving", Version: 4}, r.nodes...)
	for i, n := range r.nodes {
		l.startClient("", pahoSpec{ID: fmt.Sprint("publisher-", i+1), Version: 4 + i%2}, n)
	}
}

func (r *rollingRing) awaitState(ctx context.Context, want string, clients []*pahoClient) {
	r.t.Helper()
	r.await(ctx, func(context.Context) error { return r.load.checkState(want, clients) })
}

// awaitMessages waits until the publisher that moves has completed further messages.
func (r *rollingRing) awaitMessages(ctx context.Context, count int) {
	r.t.Helper()
	c := r.load.listPublishers()[0]
	want := r.load.countCompleted(c) + count
	r.await(ctx, func(context.Context) error {
		if got := r.load.countCompleted(c); got < want {
			return fmt.Errorf("%s is stuck after %d messages", c.ID, got)
		}
		return nil
	})
}

// awaitConsumers pauses the publishers if the consumers fall behind, as they do on a busy machine.
func (r *rollingRing) awaitConsumers(ctx context.Context) {
	const maxBacklog = 1000
	if r.load.checkBacklog(maxBacklog) != nil {
		r.load.commandPublishers("pause")
	}
	r.await(ctx, func(context.Context) error { return r.load.checkBacklog(maxBacklog) })
}

// restartNode stops a node during a burst. It starts the node at once, or after the others have served for a while.
func (r *rollingRing) restartNode(ctx context.Context, n *clustertest.Node, round int) {
	r.awaitState(ctx, "ready", r.load.clients) // the clean group keeps a member on another node
	r.awaitConsumers(ctx)
	mustRun(ctx, r.t, n, "node", "safe-to-stop", "--wait", "--timeout", patience.String())
	r.load.commandPublishers("burst")
	r.awaitMessages(ctx, 10+r.rng.IntN(60))
	r.load.recordStep("round %d: %s gets SIGTERM", round, n.Name)
	if err := n.Stop(patience); err != nil {
		r.t.Fatal(err)
	}
	r.load.recordStep("round %d: %s has stopped", round, n.Name)
	local := slices.DeleteFunc(slices.Clone(r.load.clients), func(c *pahoClient) bool { return len(c.Nodes) > 1 || c.Nodes[0].Name != n.Name })
	r.awaitState(ctx, "offline", local) // otherwise their old state could pass for a new connection
	if r.rng.IntN(2) == 0 {
		r.load.commandPublishers("burst")
		r.awaitMessages(ctx, 100)
	}
	r.load.recordStep("round %d: %s starts", round, n.Name)
	starting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	r.start(starting, n)
	r.load.recordStep("round %d: %s serves", round, n.Name)
	r.changeAccounts(ctx)
}

// finishLoad stops the publishers, and waits until all messages have arrived and no queue has a duplicate left.
func (r *rollingRing) finishLoad(ctx context.Context) {
	r.awaitState(ctx, "ready", r.load.clients)
	r.load.commandPublishers("finish")
	r.awaitState(ctx, "finished", r.load.listPublishers())
	r.awaitSettled(ctx)
	r.await(ctx, func(ctx context.Context) error {
		if err := r.load.checkBacklog(0); err != nil {
			return err
		}
		sessions, err := r.nodes[0].Sessions(ctx)
		for _, s := range sessions {
			if s.OnlineMessages+s.OfflineMessages+s.WaitingAcks > 0 {
				return fmt.Errorf("a queue is not empty: %+v", s)
			}
		}
		return err
	})
}

// reportFailure fails the test for lost and repeated messages, shows the first and the last of each kind, and saves the evidence.
func (r *rollingRing) reportFailure(ctx context.Context) {
	accounts, events := r.load.computeAccounts(), r.load.sortEvents()
	var clients, state bytes.Buffer
	for _, consumer := range restartConsumers {
		a := accounts[consumer]
		r.t.Logf("%s: %d acknowledged, %d lost, %d twice", consumer, a.acked, len(a.lost), len(a.twice))
		for kind, topics := range map[string][]string{"never received": a.lost, "received twice": a.twice} {
			if len(topics) == 0 {
				continue
			}
			fmt.Fprintln(&state, consumer, kind, topics)
			for _, topic := range slices.Compact([]string{topics[0], topics[len(topics)-1]}) {
				r.t.Errorf("%s %s %s:\n%s", consumer, kind, topic, traceMessage(events, topic, consumer))
			}
		}
	}
	if !r.t.Failed() {
		return
	}
	for _, e := range events {
		fmt.Fprintln(&clients, e.line)
	}
	for _, n := range r.nodes {
		for _, command := range []string{
			"cluster show", "losses show", "metrics show",
			"session show --node --client_id --is_online --offline_messages --online_messages --waiting_acks",
		} {
			result := n.Admin(ctx, strings.Fields(command)...)
			fmt.Fprintf(&state, "\n%s: mqadmin %s\n%s%s", n.Name, command, result.Stdout, result.Stderr)
		}
	}
	for name, text := range map[string][]byte{"clients.log": clients.Bytes(), "state.txt": state.Bytes()} {
		if err := os.WriteFile(filepath.Join(r.evidence, name), text, 0o600); err != nil {
			r.t.Error(err)
		}
	}
}

// restartTable has a row for each size of cluster and each consumer.
func restartTable(results map[int]map[string]pahoAccount) table {
	b := table{name: "restarts", columns: []string{"consumer", "rolling restarts", "acked", "lost", "twice"}}
	for _, size := range restartSizes {
		for _, consumer := range restartConsumers {
			a, name := results[size][consumer], fmt.Sprintf("%d nodes: %s", size, strings.ReplaceAll(consumer, "-", " "))
			b.rows = append(b.rows, []string{name, fmt.Sprint(*restarts), fmt.Sprint(a.acked), fmt.Sprint(len(a.lost)), fmt.Sprint(len(a.twice))})
		}
	}
	return b
}
