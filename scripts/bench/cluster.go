package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// ClusterName selects all measurements of clusters. A single one has the name that Cluster.Run
// gives it.
const ClusterName = "cluster"

// ClusterSizes are how much the measurements of a cluster do.
type ClusterSizes struct {
	Times
	// Rounds of comparisons with a single node.
	Rounds int
	// Rate is how long SUBSCRIBEs, connects and jobs are counted.
	Rate time.Duration
	// Storm is how long a connection storm is measured; 0 leaves it out.
	Storm time.Duration
	// Sessions are durable, with ten subscriptions each.
	Sessions int
	// Queued messages wait for the session that moves.
	Queued int
	// Members is the size of a large shared group, and Backlog the number of jobs in a large backlog.
	Members, Backlog int
	// Rows is the size of a large backlog of a sink; 0 leaves sinks out.
	Rows int
	// Keys is the number of keys in a large window; 0 leaves keys out.
	Keys int
	// Nodes are the sizes of cluster between which the costs grow.
	Nodes []int
}

// The sizes of an ordinary and of a quick measurement.
var (
	OrdinaryCluster = ClusterSizes{
		Times: OrdinaryTimes, Rounds: 5, Rate: 5 * time.Second, Storm: 20 * time.Second, Sessions: 100_000, Queued: 10_000, Nodes: []int{1, 3, 5},
		Members: 800, Backlog: 2_000_000, Rows: 3_000_000, Keys: 10_000_000,
	}
	QuickCluster = ClusterSizes{
		Times: QuickTimes, Rounds: 3, Rate: 2 * time.Second, Storm: 8 * time.Second, Sessions: 10_000, Queued: 10_000, Nodes: []int{1, 3},
		Members: 800, Backlog: 500_000, Rows: 500_000, Keys: 1_000_000,
	}
)

// ClusterRow is a row of the table of clusters: a value with its upper or lower limit. Without one
// it has no verdict.
type ClusterRow struct {
	What, Target, Measured string
	Reached                bool
}

// Cluster measures clusters of our brokers, all processes on this machine.
type Cluster struct {
	Bin, Dir string
	// NATS is the path of nats-server, or empty.
	NATS  string
	Sizes ClusterSizes
	Log   io.Writer

	rows        []ClusterRow
	nodes       int       // started so far
	output      io.Writer // of nodes that start
	hasNoLimits bool      // the queues of nodes that start are unlimited
	hardware    hardware  // of nodes that start
	settings    []string  // further ones, of nodes that start
}

// hardware has the times that are added to each sync of a node, and to the links between nodes.
type hardware struct{ sync, roundTrip time.Duration }

// newNode is clustertest.New on this hardware. Its relay listens until ctx ends.
func (h hardware) newNode(ctx context.Context, cfg clustertest.Config) (*clustertest.Node, error) {
	if h.sync > 0 {
		if err := cfg.DelaySyncs(h.sync); err != nil {
			return nil, err
		}
	}
	if h.roundTrip > 0 {
		if err := cfg.DelayLinks(ctx, h.roundTrip); err != nil {
			return nil, err
		}
	}
	return clustertest.New(cfg)
}

// Run makes the measurements that want selects by their names, and returns their rows.
func (c *Cluster) Run(ctx context.Context, want func(name string) bool) ([]ClusterRow, error) {
	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"flows", c.flows},
		{"copies", c.copies},
		{"members", c.measureMembers},
		{"backlog", c.measureBacklog},
		{"worker", c.measureWorker},
		{"producer", c.measureProducer},
		{"keys", c.measureKeys},
		{"many-keys", c.measureManyKeys},
		{"sink", c.measureSink},
		{"kafka", c.measureKafka},
		{"bad-device", c.measureBadDevice},
		{"subacks", c.subacks},
		{"subscribes", c.subscribes},
		{"connects", c.connects},
		{"storm", c.storm},
		{"killed", c.leaderKilled},
		{"stopped", c.leaderStopped},
		{"size", c.large},
		{"growth", c.growth},
	} {
		if !isWanted(want, ClusterName, step.name) {
			continue
		}
		if err := step.run(ctx); err != nil {
			return nil, err
		}
	}
	return c.rows, nil
}

// atMost and atLeast note a figure and its target.
func (c *Cluster) atMost(what string, got, limit float64, format string) {
	c.row(ClusterRow{What: what, Target: "≤ " + fmt.Sprintf(format, limit), Measured: fmt.Sprintf(format, got), Reached: got <= limit})
}

func (c *Cluster) atLeast(what string, got, limit float64, format string) {
	c.row(ClusterRow{What: what, Target: "≥ " + fmt.Sprintf(format, limit), Measured: fmt.Sprintf(format, got), Reached: got >= limit})
}

// note is a figure without a target.
func (c *Cluster) note(what, measured string) { c.row(ClusterRow{What: what, Measured: measured}) }

func (c *Cluster) row(r ClusterRow) {
	c.rows = append(c.rows, r)
	fmt.Fprintf(c.Log, "%-66s %-14s %-22s %s\n", r.What, r.Target, r.Measured, r.word())
}

func (r ClusterRow) word() string {
	switch {
	case r.Target == "":
		return ""
	case r.Reached:
		return "reached"
	}
	return "MISSED"
}

// clusterTime bounds the start, the joins and the stop of a cluster.
const clusterTime = time.Minute

// start runs n brokers and makes them one cluster. stop ends them.
func (c *Cluster) start(ctx context.Context, n int) (nodes []*clustertest.Node, stop func(), err error) {
	lifetime := ctx
	ctx, cancel := context.WithTimeout(ctx, clusterTime)
	defer cancel()
	stop = func() {
		for _, n := range nodes {
			n.Kill()
		}
	}
	defer func() {
		if err != nil {
			stop()
		}
	}()
	limit := queueLimit
	if c.hasNoLimits {
		limit = -1
	}
	for range n {
		c.nodes++
		node, err := c.hardware.newNode(lifetime, clustertest.Config{
			Bin: c.Bin, Dir: filepath.Join(c.Dir, fmt.Sprintf("c%d", c.nodes)), Name: fmt.Sprintf("c%d@127.0.0.1", c.nodes), Output: c.output, Settings: append([]string{
				fmt.Sprintf("max_online_messages = %d", limit),
				fmt.Sprintf("max_offline_messages = %d", limit),
				fmt.Sprintf("max_inflight_messages = %d", inflightLimit),
				"listener.max_connections = 20000",
			}, c.settings...),
		})
		if err != nil {
			return nodes, stop, err
		}
		if err := node.Start(ctx); err != nil {
			return nodes, stop, err
		}
		nodes = append(nodes, node)
		if len(nodes) > 1 {
			if err := node.Join(ctx, nodes[0]); err != nil {
				return nodes, stop, err
			}
		}
	}
	return nodes, stop, complete(ctx, nodes)
}

// complete waits until every node sees all of them.
func complete(ctx context.Context, nodes []*clustertest.Node) error {
	return clustertest.Await(ctx, func() error {
		for _, n := range nodes {
			if err := n.AllRunning(ctx, nodes...); err != nil {
				return err
			}
		}
		return nil
	})
}

// leader returns the leader and the other nodes.
func leader(ctx context.Context, nodes []*clustertest.Node) (*clustertest.Node, []*clustertest.Node, error) {
	members, err := nodes[0].Members(ctx)
	if err != nil {
		return nil, nil, err
	}
	var first *clustertest.Node
	var rest []*clustertest.Node
	for _, n := range nodes {
		leads := false
		for _, m := range members {
			leads = leads || m.Node == n.Name && m.Role == "leader"
		}
		if leads {
			first = n
		} else {
			rest = append(rest, n)
		}
	}
	if first == nil {
		return nil, nil, errors.New("no node leads the cluster")
	}
	return first, rest, nil
}

// MarkdownCluster writes the table.
func MarkdownCluster(b *strings.Builder, rows []ClusterRow) {
	if len(rows) == 0 {
		return
	}
	b.WriteString("\n| cluster | to reach | measured | |\n|---|---|---|---|\n")
	for _, r := range rows {
		word := r.word()
		if word == "MISSED" {
			word = "**missed**"
		}
		fmt.Fprintf(b, "| %s | %s | %s | %s |\n", r.What, r.Target, r.Measured, word)
	}
}

// millis is a duration for a row.
func millis(d time.Duration) float64 { return float64(d) / 1e6 }
