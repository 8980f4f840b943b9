package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// AdminName selects all measurements of mqadmin. A single one has the name that Cluster.Admin gives
// it.
const AdminName = "mqadmin"

// Admin measures mqadmin on three nodes with many sessions, as far as wanted,
// and returns its rows.
func (c *Cluster) Admin(ctx context.Context, want func(name string) bool) ([]ClusterRow, error) {
	type step struct {
		name string
		run  func(context.Context, []*clustertest.Node) error
	}
	steps := slices.DeleteFunc([]step{
		{"process", c.process}, {"look-ups", c.lookUps}, {"lists", c.lists}, {"messages", c.whileListing}, {"batch", c.batch},
	}, func(s step) bool { return !want(AdminName) && !want(AdminName+" "+s.name) })
	if len(steps) == 0 {
		return nil, nil
	}
	nodes, stop, err := c.start(ctx, 3)
	if err != nil {
		return nil, err
	}
	defer stop()
	first := len(c.rows)
	begin := time.Now()
	err = parallel(ctx, 48, c.Sizes.Sessions, func(i int) error {
		conn, err := dial(ctx, login{Address: nodes[i%len(nodes)].MQTT, Version: packet.V5, ID: adminClient(i), Durable: true})
		if err == nil {
			conn.Abort()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	c.note(fmt.Sprintf("mqadmin: make %d sessions on 3 nodes", c.Sizes.Sessions), time.Since(begin).Round(time.Millisecond).String())
	for _, step := range steps {
		if err := step.run(ctx, nodes); err != nil {
			return nil, err
		}
	}
	return c.rows[first:], nil
}

func adminClient(i int) string { return fmt.Sprintf("bench-admin-%06d", i) }

// ran has the cost of one run of mqadmin.
type ran struct {
	took   time.Duration
	peak   int64 // bytes of memory
	lines  int
	stderr string
}

// admin runs mqadmin against a node, as a process of its own. Its output is
// counted and dropped.
func admin(ctx context.Context, n *clustertest.Node, args ...string) (ran, error) {
	var out lineCounter
	var errs bytes.Buffer
	cmd := exec.CommandContext(ctx, filepath.Join(n.Bin, "mqadmin"), append([]string{"--socket", n.Socket(), "--timeout", "1m"}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	dieWithUs(cmd)
	begin := time.Now()
	err := cmd.Run()
	r := ran{took: time.Since(begin), lines: int(out), stderr: errs.String()}
	if err != nil {
		return r, fmt.Errorf("mqadmin %s: %w: %s", strings.Join(args, " "), err, r.stderr)
	}
	r.peak = peakBytes(cmd.ProcessState)
	return r, nil
}

type lineCounter int

func (l *lineCounter) Write(b []byte) (int, error) {
	*l += lineCounter(bytes.Count(b, []byte{'\n'}))
	return len(b), nil
}

// often runs a command n times and returns the median time.
func often(ctx context.Context, times int, n *clustertest.Node, args ...string) (time.Duration, error) {
	took := make([]time.Duration, times)
	for i := range took {
		r, err := admin(ctx, n, args...)
		if err != nil {
			return 0, err
		}
		took[i] = r.took
	}
	slices.Sort(took)
	return took[times/2], nil
}

// process measures a short command from the start of its process to the end.
func (c *Cluster) process(ctx context.Context, nodes []*clustertest.Node) error {
	took, err := often(ctx, 25, nodes[1], "cluster", "show")
	if err == nil {
		c.atMost("mqadmin cluster show, process from start to exit, median", millis(took), 30, "%.1f ms")
	}
	return err
}

// lookUps asks one node for single clients, which are on all three.
func (c *Cluster) lookUps(ctx context.Context, nodes []*clustertest.Node) error {
	conn, err := nodes[0].DialAdmin()
	if err != nil {
		return err
	}
	defer conn.Close()
	var h loadgen.Histogram
	for i := range 300 {
		id := adminClient(i * 7919 % c.Sizes.Sessions)
		begin := time.Now()
		stream, err := pb.NewSessionServiceClient(conn).ShowSessions(ctx, &pb.ShowSessionsRequest{
			Filters: []*pb.Filter{{Field: "client_id", Operator: pb.Filter_OPERATOR_EQUAL, Value: id}},
		})
		rows := 0
		for err == nil {
			var resp *pb.ShowSessionsResponse
			if resp, err = stream.Recv(); resp.GetSummary() != nil {
				rows += len(resp.GetRows())
				break
			}
			rows += len(resp.GetRows())
		}
		if err != nil || rows != 1 {
			return fmt.Errorf("looking up %s: %d rows, %w", id, rows, err)
		}
		if i >= 10 { // connections between nodes are made by then
			h.Add(time.Since(begin))
		}
	}
	c.atMost("session show of one client id, call to the broker, p99", millis(h.Quantile(0.99)), 5, "%.2f ms")
	return nil
}

// lists measures a search over all sessions, and the memory of a list of all.
func (c *Cluster) lists(ctx context.Context, nodes []*clustertest.Node) error {
	took, err := often(ctx, 7, nodes[0], "session", "show", "--client_id=~7$")
	if err != nil {
		return err
	}
	c.atMost("session show with a regular expression over all, process, median", took.Seconds(), 1, "%.2f s")
	some, err := admin(ctx, nodes[0], "session", "show", "--limit=1000", "-o", "csv")
	if err != nil {
		return err
	}
	var brokers []int64
	var all ran
	for range 6 { // the first ones leave garbage that is collected later
		var peak int64
		peak, err = peakDuring(nodes, func() error { all, err = admin(ctx, nodes[0], "session", "show", "--all", "-o", "csv"); return err })
		if err != nil {
			return err
		}
		brokers = append(brokers, peak)
	}
	if all.lines != c.Sizes.Sessions+1 {
		return fmt.Errorf("%w: %d lines for %d sessions: %s", loadgen.ErrMisbehaved, all.lines, c.Sizes.Sessions, all.stderr)
	}
	c.note("session show --all, process", fmt.Sprintf("%.2f s", all.took.Seconds()))
	c.atMost("memory of mqadmin for all sessions, of that for 1,000", float64(all.peak)/float64(some.peak), 1.5, "%.2f ×")
	c.atMost("memory of the nodes in the last three lists of all, of the first three",
		float64(slices.Max(brokers[3:]))/float64(slices.Max(brokers[:3])), 1.1, "%.2f ×")
	return nil
}

// peakDuring is the largest sum of the nodes' memory that is seen while fn runs.
func peakDuring(nodes []*clustertest.Node, fn func() error) (peak int64, err error) {
	done := make(chan error, 1)
	go func() { done <- fn() }()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		var sum int64
		for _, n := range nodes {
			b, err := residentBytes(n.PID())
			if err != nil {
				return 0, err
			}
			sum += b
		}
		peak = max(peak, sum)
		select {
		case err := <-done:
			return peak, err
		case <-tick.C:
		}
	}
}

// whileListing compares the latency of messages while one search follows the
// other with that of a quiet cluster. A single pause of the machine decides the
// p99 of a run, so there are more rounds than elsewhere, and which of the two
// comes first changes from one to the next.
func (c *Cluster) whileListing(ctx context.Context, nodes []*clustertest.Node) error {
	s := Spec{
		Kind: Rate, Shape: Pair, QoS: 1, Version: packet.V5, Publishers: 10, Subscribers: 10, Window: 100, Rate: 2000,
		Warmup: c.Sizes.Warmup, Measure: c.Sizes.Measure, Patience: 5 * time.Second,
		Address: nodes[0].MQTT, PublishAt: nodes[1].MQTT, PID: nodes[0].PID(),
	}
	var ratios []float64
	for round := range 2*c.Sizes.Rounds + 1 {
		var results [2]Result // without and with searches
		var searches int
		for i := range results {
			var err error
			if which := (i + round) % 2; which == 0 {
				results[0], err = Run(ctx, s)
			} else {
				results[1], searches, err = searching(ctx, nodes[0], s)
			}
			if err != nil {
				return err
			}
		}
		fmt.Fprintf(c.Log, "  quiet: %s; %d searches: %s\n", results[0].short(), searches, results[1].short())
		ratios = append(ratios, float64(results[1].P99)/float64(results[0].P99))
	}
	ratio, _ := middleOf(ratios)
	c.atMost("2,000 msg/s QoS 1, p99 while searches follow each other, of that without", ratio, 1.5, "%.2f ×")
	return nil
}

// searching makes a run while searches follow each other, and counts these. One mqadmin makes all
// of them, as the cost of starting a process is in the row of cluster show.
func searching(ctx context.Context, n *clustertest.Node, s Spec) (r Result, searches int, err error) {
	during, stop := context.WithCancel(ctx)
	defer stop()
	type end struct {
		lines int
		err   error
	}
	ended := make(chan end, 1)
	go func() {
		r, err := admin(during, n, "--format=json", "--watch=1ms", "session", "show", "--client_id=~7$")
		if during.Err() != nil {
			err = nil
		}
		ended <- end{r.lines, err}
	}()
	r, err = Run(ctx, s)
	stop()
	e := <-ended
	return r, e.lines, errors.Join(err, e.err)
}

// batch disconnects many clients at once.
func (c *Cluster) batch(ctx context.Context, nodes []*clustertest.Node) error {
	conns := make([]*connection, min(c.Sizes.Sessions, 10_000))
	defer func() {
		for _, conn := range conns {
			if conn != nil {
				conn.Abort()
			}
		}
	}()
	err := parallel(ctx, 48, len(conns), func(i int) (err error) {
		conns[i], err = dial(ctx, login{Address: nodes[i%len(nodes)].MQTT, Version: packet.V5, ID: fmt.Sprintf("bench-batch-%d", i)})
		return err
	})
	if err != nil {
		return err
	}
	r, err := admin(ctx, nodes[0], "session", "disconnect", "batch", fmt.Sprintf("count=%d", len(conns)))
	if err != nil {
		return err
	}
	for i, conn := range conns {
		conn.SetDeadline(time.Now().Add(loadgen.HandshakeTime))
		if _, err := conn.Expect(packet.TypeDisconnect); err != nil {
			return fmt.Errorf("client %d of a batch was not disconnected: %w", i, err)
		}
	}
	c.atMost(fmt.Sprintf("session disconnect batch count=%d, process", len(conns)), r.took.Seconds(), 5, "%.2f s")
	return nil
}
