// Package embeddedtest starts clusters inside a test's process, so that the test can stop their nodes, crash them and cut
// their links. The nodes use temporary directories and listen on loopback.
package embeddedtest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/hooks/auth"

	"github.com/mqadmin/mqadmin/api/embedded"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	brokersetup "github.com/mqadmin/mqadmin/internal/broker/setup"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// patience only ends a test that hangs.
const patience = 2 * time.Minute

// cluster has what the nodes of one call of Cluster share.
type cluster struct {
	t       testing.TB
	setup   func(*embedded.Server) error
	nodes   []*Node
	network network
}

// Cluster starts n nodes, and returns when they have joined and the messages of each have a second copy. The nodes stop at
// the end of the test. As with "broker init", each node of a pair continues when the other one is down or unreachable.
//
// setup adds the hooks and subscriptions of a node, at each of its starts. If it is nil, every client may do everything.
// Each setting is a line of broker.conf for all nodes.
func Cluster(t testing.TB, n int, setup func(*embedded.Server) error, settings ...string) []*Node {
	t.Helper()
	if n < 1 {
		t.Fatalf("a cluster needs at least one node, and %d were requested", n)
	}
	c := &cluster{t: t, setup: setup}
	if setup == nil {
		c.setup = func(s *embedded.Server) error { return s.AddHook(new(auth.AllowHook), nil) }
	}
	dir, err := os.MkdirTemp("", "mq") // the path of t.TempDir can be too long for a socket
	c.check("creating a directory", err)
	t.Cleanup(func() {
		c.stopAll()
		os.RemoveAll(dir)
	})
	common := []string{"distributed_cookie = " + rand.Text()}
	if n == brokersetup.PairSize {
		for _, key := range brokersetup.NetsplitSettings() {
			common = append(common, key+" = on")
		}
	}
	for i := range n {
		node := c.addNode(fmt.Sprint("node", i+1), dir, append(common, settings...))
		c.check("starting "+node.Name, node.launch())
		if i > 0 {
			c.check("joining "+node.Name, node.join(c.nodes[0]))
		}
	}
	c.awaitRecovery()
	return c.nodes
}

func (c *cluster) check(action string, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%s: %v", action, err)
	}
}

func (c *cluster) addNode(name, parent string, settings []string) *Node {
	c.t.Helper()
	addresses, err := machine.FreeAddresses(2)
	c.check("starting "+name, err)
	dir := filepath.Join(parent, name)
	n := &Node{
		Name: name + "@127.0.0.1", Address: addresses[0], AdminSocket: filepath.Join(dir, "admin.sock"),
		cluster: c, dataDir: filepath.Join(dir, "data"), linkAddress: addresses[1],
	}
	n.settings = append([]string{
		"nodename = " + n.Name, "listener.tcp.default = " + n.Address, "listener.vmq.clustering = " + n.linkAddress,
		"data_dir = '" + n.dataDir + "'", "run_dir = '" + dir + "'", "log_dir = '" + dir + "'",
	}, settings...)
	c.nodes = append(c.nodes, n)
	return n
}

func (n *Node) join(member *Node) error {
	conn, err := n.Admin()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	progress, err := pb.NewClusterServiceClient(conn).JoinCluster(ctx, &pb.JoinClusterRequest{DiscoveryNode: "node1@" + member.linkAddress})
	for err == nil {
		_, err = progress.Recv()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// awaitRecovery returns when the cluster can survive the next fault. It returns at once while a node is down or cut off.
func (c *cluster) awaitRecovery() {
	c.t.Helper()
	for _, n := range c.nodes {
		if !n.isRunning() || c.network.isCut(n.linkAddress) {
			return
		}
	}
	for _, n := range c.nodes {
		c.check("waiting for the cluster", poll.Within(patience, n.checkMembers))
	}
}

// checkMembers returns an error unless this node sees all members ready, and with a current second copy.
func (n *Node) checkMembers() error {
	conn, err := n.Admin()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	view, err := pb.NewClusterServiceClient(conn).ShowCluster(ctx, &pb.ShowClusterRequest{})
	if err != nil {
		return err
	}
	for _, m := range view.GetMembers() {
		lacksCopy := m.GetCopyMissing() || m.GetCopyHolder() != "" && m.GetCopyState() != pb.CopyState_COPY_STATE_CURRENT
		switch {
		case !m.GetRunning() || !m.GetReady() && !m.GetCordoned():
			return fmt.Errorf("%s sees %s as not ready: %v", n.Name, m.GetNode(), m.GetNotReadyReasons())
		case lacksCopy:
			return fmt.Errorf("%s sees no current second copy of the messages of %s", n.Name, m.GetNode())
		}
	}
	return nil
}

// stopAll aborts the nodes, because their data is not needed any more, and the planned stop of the last ones would wait for a majority.
func (c *cluster) stopAll() {
	for _, n := range c.nodes {
		if n.process != nil {
			n.process.isSilent.Store(true)
		}
	}
	for _, n := range c.nodes {
		if err := n.abort(func() {}); err != nil {
			c.t.Errorf("%s: %v", n.Name, err)
		}
	}
}
