package clustertest

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/broker/setup"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// WitnessRole is the setting that makes a node of an Installation a witness.
const WitnessRole = "cluster.role = witness"

const (
	// sharedName is in all certificates, so that clients in Go can also connect through a load balancer.
	sharedName = "mqtt.test"
	// installTime only ends a step that hangs.
	installTime = 2 * time.Minute * Slowdown
)

// T is the part of testing.TB that an Installation needs.
type T interface {
	poll.T
	Cleanup(func())
	Context() context.Context
	Errorf(format string, args ...any)
	Failed() bool
	Logf(format string, args ...any)
	TempDir() string
}

// Installation is a cluster of processes as package installation defines it. Its nodes run the files of "broker init", and find
// each other through their seeds. A file in conf.d has their names, their ports and the settings of the test.
//
// The MQTT address of a node is its TLS listener. Clients log in as installation.User, who may use all topics that have no deny
// rule. The test fails if a node counts a denied login, publish or subscription.
type Installation struct {
	// TLS is for the clients. It trusts only the cluster's CA.
	TLS *tls.Config

	t   T
	dir setup.Dir

	mu       sync.Mutex // guards the fields below
	nodes    []*Node
	changes  int // by ChangeAccounts
	findings int
	hasEnded bool
}

// Install starts a cluster that runs until the test ends. It replaces the directory of each Config.
func Install(t T, configs ...Config) *Installation {
	t.Helper()
	in := &Installation{t: t, dir: setup.Dir(t.TempDir())}
	t.Cleanup(func() {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.hasEnded = true
	})
	if err := in.install(configs); err != nil {
		t.Fatal(err)
	}
	return in
}

func (in *Installation) install(configs []Config) error {
	var hosts []setup.Host
	var witness setup.Host
	for i, cfg := range configs {
		if cfg.IsWitness() {
			witness = cfg.chooseHost(i)
		} else {
			hosts = append(hosts, cfg.chooseHost(i))
		}
	}
	if _, err := installation.WriteFiles(string(in.dir), hosts, witness, listSharedNames()...); err != nil {
		return err
	}
	ca, err := os.ReadFile(in.CAFile())
	if err != nil {
		return err
	}
	in.TLS = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: sharedName}
	in.TLS.RootCAs.AppendCertsFromPEM(ca)

	ctx, cancel := context.WithTimeout(in.t.Context(), installTime)
	defer cancel()
	if err := in.startNodes(ctx, configs); err != nil {
		return err
	}
	for _, command := range installation.ListCommands("#") {
		if err := in.Nodes()[0].Apply(ctx, command); err != nil {
			return err
		}
	}
	return nil
}

// Add starts a further node, as an operator does after "broker init --add". It returns when the node has joined.
func (in *Installation) Add(cfg Config) *Node {
	in.t.Helper()
	ctx, cancel := context.WithTimeout(in.t.Context(), installTime)
	defer cancel()
	i := len(in.Nodes())
	err := installation.AddHost(in.dir, cfg.chooseHost(i), cfg.IsWitness(), listSharedNames()...)
	if err == nil {
		err = in.startNodes(ctx, []Config{cfg})
	}
	if err != nil {
		in.t.Fatal(err)
	}
	return in.Nodes()[i]
}

// Nodes returns the nodes in the order of their configurations.
func (in *Installation) Nodes() []*Node {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clone(in.nodes)
}

// CAFile is the path of the certificate that clients trust.
func (in *Installation) CAFile() string { return in.dir.Path(setup.CAFile) }

// Environ returns the environment for a client program, which has the variables MQTT_CA_FILE, MQTT_USER and MQTT_PASSWORD.
func (in *Installation) Environ() []string {
	return append(os.Environ(), "MQTT_CA_FILE="+in.CAFile(), "MQTT_USER="+installation.User, "MQTT_PASSWORD="+installation.Password)
}

// Dial opens a TLS connection, and sends nothing. Closing it does not wait for the broker, and ends a read with net.ErrClosed.
func (in *Installation) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := (&tls.Dialer{Config: in.TLS}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return abruptConn{conn.(*tls.Conn)}, nil
}

type abruptConn struct{ *tls.Conn }

// Close sends no alert.
func (c abruptConn) Close() error { return c.NetConn().Close() }

// ChangeAccounts adds a user, or at every second call a rule for that user. No client uses them. It waits for a majority.
func (in *Installation) ChangeAccounts(ctx context.Context, n *Node) error {
	in.mu.Lock()
	number := in.changes
	in.changes++
	in.mu.Unlock()
	name := fmt.Sprint("colleague", number/2)
	if number%2 == 0 {
		return n.Apply(ctx, installation.AddUser(name))
	}
	return n.Apply(ctx, installation.Allow(name, name+"/#"))
}

// unavailable is mqadmin's exit code when the cluster has no majority.
const unavailable = 5

// Apply runs a command that is safe to repeat, as soon as the cluster has a majority.
func (n *Node) Apply(ctx context.Context, command installation.Command) error {
	var failure error
	err := poll.Await(ctx, func() error {
		r := runWithInput(ctx, command.Input, filepath.Join(n.Bin, "mqadmin"), append([]string{"--socket", n.Socket()}, command.Args...))
		failure = nil
		if r.Code != 0 {
			failure = fmt.Errorf("mqadmin %v on %s: exit code %d: %s", command.Args, n.Name, r.Code, r.Stderr)
		}
		if r.Code == unavailable {
			return failure
		}
		return nil
	})
	return cmp.Or(err, failure)
}

// startNodes starts new nodes together, because a cluster forms only when all its seeds are running.
func (in *Installation) startNodes(ctx context.Context, configs []Config) error {
	former := in.Nodes()
	nodes := slices.Clone(former)
	for _, cfg := range configs {
		if err := cfg.fillAddresses(); err != nil {
			return err
		}
		cfg.Dir = in.dir.Folder(cfg.chooseHost(len(nodes)))
		nodes = append(nodes, &Node{Config: cfg, installation: in})
	}
	var seeds []string
	for _, n := range nodes {
		seeds = append(seeds, n.findAnnouncedAddress())
	}
	in.mu.Lock()
	in.nodes = nodes
	in.mu.Unlock()
	var starting errgroup.Group
	for _, n := range nodes[len(former):] {
		in.t.Cleanup(func() { in.endNode(n) })
		starting.Go(func() error {
			if err := n.writeOverrides(seeds); err != nil {
				return err
			}
			return n.Start(ctx)
		})
	}
	if err := starting.Wait(); err != nil {
		return err
	}
	return in.awaitReady(ctx)
}

// awaitReady waits until the nodes have found each other. A single node has nothing to wait for, and a test may want it not to be ready.
func (in *Installation) awaitReady(ctx context.Context) error {
	nodes := in.Nodes()
	if len(nodes) == 1 {
		return nil
	}
	if r := nodes[0].Admin(ctx, "cluster", "wait", "--members", strconv.Itoa(len(nodes)), "--timeout", installTime.String()); r.Code != 0 {
		return fmt.Errorf("the cluster has not formed: %+v", r)
	}
	return nil
}

func (in *Installation) endNode(n *Node) {
	in.checkDenials(n)
	n.Kill()
	if in.t.Failed() && n.Output == nil {
		in.t.Logf("%s printed last:\n%s", n.Name, n.Tail())
	}
}

// writeOverrides writes what lets several nodes share one address, and the settings of the test.
func (n *Node) writeOverrides(seeds []string) error {
	lines := []string{
		"nodename = " + n.Name, "listener.vmq.clustering = " + n.Cluster, "cluster.seeds = " + strings.Join(seeds, ", "),
		"listener.http.default = " + n.HTTP,
	}
	var unused []string // listeners that only need a free port
	if !n.IsWitness() {
		lines, unused = append(lines, "listener.ssl.default = "+n.MQTT), []string{"listener.https.console"}
	}
	if n.isOnLoopback() {
		for _, key := range append(unused, "admin.listener") {
			address, err := machine.FreeAddress()
			if err != nil {
				return err
			}
			lines = append(lines, key+" = "+address)
		}
	}
	dir := filepath.Join(n.Dir, "conf.d")
	text := strings.Join(append(lines, n.Settings...), "\n") + "\n"
	return errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "test.conf"), []byte(text), 0o600))
}

// IsWitness reports whether the settings have WitnessRole.
func (c *Config) IsWitness() bool { return slices.Contains(c.Settings, WitnessRole) }

func (c *Config) isOnLoopback() bool { return strings.HasSuffix(c.Name, "@127.0.0.1") }

// chooseHost returns the argument of "broker init" for the node with an index. That command needs a different host for each node.
// Nothing listens on the further loopback addresses, because macOS lacks them.
func (c *Config) chooseHost(index int) setup.Host {
	if c.isOnLoopback() {
		return setup.Host(fmt.Sprint("127.0.0.", index+2))
	}
	_, host, _ := strings.Cut(c.Name, "@")
	return setup.Host(host)
}

// findAnnouncedAddress returns the address at which the other nodes reach this one.
func (c *Config) findAnnouncedAddress() string {
	for _, line := range c.Settings {
		if address, ok := strings.CutPrefix(line, "cluster.announced_address = "); ok {
			return address
		}
	}
	return c.Cluster
}

func listSharedNames() []setup.Host { return []setup.Host{sharedName, "127.0.0.1"} }
