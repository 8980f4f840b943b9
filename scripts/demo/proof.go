package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// settleTimeout is how long the counters may take to include the last acknowledgements.
const settleTimeout = 5 * time.Second

// check is a counter with the sum over all nodes that proves that nothing was
// lost.
type check struct {
	name string
	want int64
}

// checks are the expected counters of a run with the given number of messages: one for each step of
// a QoS 2 delivery, on the publishers' and on the consumers' side, and zero for errors.
func checks(messages int64) []check {
	return []check{
		{"mqtt_publish_received", messages},
		{"mqtt_pubcomp_sent", messages},
		{"mqtt_publish_sent", messages},
		{"mqtt_pubcomp_received", messages},
		{"queue_message_drop", 0},
		{"queue_message_expired", 0},
		{"queue_message_unhandled", 0},
		{"router_shared_no_member", 0},
		{"router_remote_failed", 0},
		{"cluster_bytes_dropped", 0},
	}
}

// counters are the metrics of one node.
type counters map[string]int64

// prove runs "mqadmin bench", and compares the brokers' counters with the number of its jobs.
func (c *cluster) prove(ctx context.Context, messages int) error {
	fmt.Fprintf(c.out, "Publishing %s QoS 2 messages on all nodes to a shared group, which has workers on each node.\n\n", thousands(int64(messages)))
	args := []string{"bench", "--count", strconv.Itoa(messages)}
	for _, n := range c.nodes {
		args = append(args, "mqtt://"+n.MQTT)
	}
	bench := exec.CommandContext(ctx, filepath.Join(c.bin, "mqadmin"), args...)
	bench.Stdout, bench.Stderr = c.out, c.out
	fmt.Fprintf(c.out, "$ %s\n", bench)
	if err := bench.Run(); err != nil {
		return fmt.Errorf("mqadmin bench: %w", err)
	}
	if err := c.count(ctx, int64(messages)); err != nil {
		return err
	}
	fmt.Fprint(c.out, "No message was lost or delivered twice.\n\n")
	return nil
}

// count prints the cluster and its counters, and fails unless every sum is
// right.
func (c *cluster) count(ctx context.Context, messages int64) error {
	fmt.Fprintln(c.out)
	all := make([]counters, len(c.nodes))
	settled, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	// A wrong sum stays wrong, and is reported below with all others.
	_ = clustertest.Await(settled, func() error {
		for i, n := range c.nodes {
			m, err := n.Counters(ctx)
			if err != nil {
				return err
			}
			all[i] = m
		}
		return wrong(checks(messages), all)
	})
	first := c.nodes[0]
	if err := c.admin(ctx, first, "cluster", "show"); err != nil {
		return err
	}
	var names []string
	for _, n := range c.nodes {
		names = append(names, n.Name)
	}
	c.show(first, "metrics", "show", " # the same on each node")
	if err := printSums(c.out, names, checks(messages), all); err != nil {
		return err
	}
	return wrong(checks(messages), all)
}

// wrong returns an error for each counter with a wrong sum, nil without one.
func wrong(list []check, all []counters) error {
	var errs []error
	for _, k := range list {
		if got := sum(k.name, all); got != k.want {
			errs = append(errs, fmt.Errorf("the sum of %s is %s, and must be %s", k.name, thousands(got), thousands(k.want)))
		}
	}
	return errors.Join(errs...)
}

func sum(name string, all []counters) int64 {
	var n int64
	for _, m := range all {
		n += m[name]
	}
	return n
}

// printSums prints a line per counter: its value on each node, their sum, and the expected sum.
func printSums(out io.Writer, names []string, list []check, all []counters) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(w, "counter\t")
	for _, n := range names {
		fmt.Fprintf(w, "%s\t", n)
	}
	fmt.Fprintln(w, "sum\tmust be\t")
	for _, k := range list {
		fmt.Fprintf(w, "%s\t", k.name)
		for _, m := range all {
			fmt.Fprintf(w, "%s\t", thousands(m[k.name]))
		}
		fmt.Fprintf(w, "%s\t%s\t\n", thousands(sum(k.name, all)), thousands(k.want))
	}
	fmt.Fprintln(w)
	return w.Flush()
}

// mosquitto are the flags with which mosquitto's clients reach an address.
func mosquitto(address string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "-h " + address
	}
	return "-h " + host + " -p " + port
}
