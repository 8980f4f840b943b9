package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var errCopyBehind = errors.New("a second copy fell behind during the runs, so some messages had only one")

// ourCluster is a replicatedCluster of this broker.
type ourCluster struct {
	nodes         []*clustertest.Node
	interruptions int64 // of the copies, before the first run
}

// ourStarter starts clusters of this broker.
type ourStarter struct {
	bin      string
	hardware hardware
}

func (s ourStarter) start(ctx context.Context, dir string, size int) (replicatedCluster, error) {
	if _, err := exec.LookPath("strace"); err != nil && s.hardware.sync > 0 {
		return nil, fmt.Errorf("%w: strace", errNotInstalled)
	}
	nodes, stop, err := (&Cluster{Bin: s.bin, Dir: dir, hardware: s.hardware, hasNoLimits: true}).start(ctx, size)
	if err != nil {
		return nil, err
	}
	c := &ourCluster{nodes: nodes}
	if err = awaitCopies(ctx, nodes, clustertest.CopyCurrent); err == nil {
		c.interruptions, err = c.sumInterruptions(ctx)
	}
	if err != nil {
		stop()
		return nil, err
	}
	return c, nil
}

func (c *ourCluster) describe() string { return "This broker" }

func (c *ourCluster) listNodes() (nodes []Running) {
	for _, n := range c.nodes {
		nodes = append(nodes, Running{n.Name, n.MQTT, n.PID()})
	}
	return nodes
}

func (c *ourCluster) sumInterruptions(ctx context.Context) (sum int64, err error) {
	for _, n := range c.nodes {
		count, err := countInterruptions(ctx, n)
		if err != nil {
			return 0, err
		}
		sum += count
	}
	return sum, nil
}

func (c *ourCluster) verifyCopies(ctx context.Context, _ Spec, _ int64) error {
	sum, err := c.sumInterruptions(ctx)
	if err == nil && sum > c.interruptions {
		return errCopyBehind
	}
	return err
}

func (c *ourCluster) stop() {
	for _, n := range c.nodes {
		n.Kill()
	}
}

// processes are the nodes of another broker.
type processes []*Server

func (p processes) listNodes() (nodes []Running) {
	for _, s := range p {
		nodes = append(nodes, Running{s.Name, s.Address, s.PID()})
	}
	return nodes
}

func (p processes) stop() {
	for _, s := range p {
		s.kill()
	}
}

// await returns when every node accepts clients.
func (p processes) await(ctx context.Context) error {
	for _, s := range p {
		if err := s.await(ctx, peerStartTime, login{Version: packet.V311, ID: "bench-await-" + s.Name}); err != nil {
			return err
		}
	}
	return nil
}
