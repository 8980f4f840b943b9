package bridgesim

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
	"github.com/mqadmin/mqadmin/internal/test/replay"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func TestMain(m *testing.M) { os.Exit(simulation.Main(m)) }

const bridgeKey = "vmq_bridge.tcp.b"

var bridgeSession = message.SessionID{ClientID: "$bridge/b"}

// site is a cluster with the bridge b, and its remote broker, which is not started yet.
type site struct {
	*simulation.Cluster
	settings map[string]string // nodes read them when they start
	remote   *remote
	node     *simulation.Node // the first
	client   *simulation.Client
}

// runSite runs fn in virtual time. A line "key=value" whose key begins with a dot is a setting of the bridge.
func runSite(t *testing.T, o simulation.Options, lines []string, fn func(*site)) {
	t.Helper()
	acl := filepath.Join(t.TempDir(), "acl")
	if err := os.WriteFile(acl, []byte("topic #\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	o.Settings = map[string]string{
		"plugins.vmq_passwd": "off", "vmq_acl.acl_file": acl, "plugins.vmq_bridge": "on", bridgeKey: remoteAddress, bridgeKey + ".restart_timeout": "1",
	}
	o.Nodes, o.Spare, o.Apart = 0, o.Nodes, true // see start
	for _, line := range lines {
		key, value, _ := strings.Cut(line, "=")
		if key[0] == '.' {
			key = bridgeKey + key
		}
		o.Settings[key] = value
	}
	replay.Test(t, o.Seed, func(t *testing.T) {
		c := simulation.New(t, o)
		s := &site{Cluster: c, settings: o.Settings, remote: newRemote(c), node: c.Nodes[0]}
		for _, n := range c.Nodes {
			if s.start(n); n != s.node {
				if err := n.Join(s.node); err != nil {
					t.Fatal(err)
				}
			}
		}
		if c.AwaitSettled(); len(c.Nodes) > 1 {
			time.Sleep(10 * time.Second) // each node ran the bridge before it joined
		}
		s.client = s.connect("client", s.node)
		fn(s)
	})
}

// run is runSite for one node.
func run(t *testing.T, lines []string, fn func(*site)) {
	t.Helper()
	runSite(t, simulation.Options{Nodes: 1}, lines, fn)
}

// runVersions is run for each version of MQTT.
func runVersions(t *testing.T, lines []string, fn func(s *site, version byte)) {
	t.Helper()
	for _, version := range []byte{packet.V31, packet.V311, packet.V5} {
		t.Run(fmt.Sprint("MQTT ", version), func(t *testing.T) {
			run(t, append([]string{fmt.Sprint(".mqtt_version=", version)}, lines...), func(s *site) { fn(s, version) })
		})
	}
}

func (s *site) connect(id string, n *simulation.Node) *simulation.Client {
	s.T.Helper()
	cl := s.Client(id, packet.V5, true)
	s.Await("connecting "+id, func() error { _, err := cl.Connect(n); return err })
	return cl
}

func (s *site) subscribe(filter string, qos byte) {
	s.T.Helper()
	if err := s.client.Subscribe(filter, qos); err != nil {
		s.T.Fatal(err)
	}
}

// publish returns when this broker has acknowledged the messages.
func (s *site) publish(name string, qos byte, retain bool, payloads ...string) {
	s.T.Helper()
	var all []*simulation.Sending
	for _, payload := range payloads {
		all = append(all, s.client.Publish(name, payload, qos, retain))
	}
	for _, m := range all {
		if <-m.Done(); qos > 0 && !m.Kept {
			s.T.Fatalf("%s was refused with %v", m.Payload, m.Refused)
		}
	}
}

func numbers(n int) (list []string) {
	for i := range n {
		list = append(list, strconv.Itoa(i))
	}
	return list
}

// start starts a node with a further listener in the simulated network. A broker without a configuration file runs
// no plugins while all its listeners are on loopback.
func (s *site) start(n *simulation.Node) {
	s.T.Helper()
	s.settings["listener.tcp.outside"] = fmt.Sprint("0.0.0.0:", 2000+slices.Index(s.Nodes, n))
	if err := n.Start(); err != nil {
		s.T.Fatal(err)
	}
}

func (s *site) restart(n *simulation.Node) {
	s.T.Helper()
	n.Kill()
	s.start(n)
	s.Await("connecting again", func() error { _, err := s.client.Connect(n); return err })
}

func (s *site) status() bridge.Status { return s.node.Parts().Bridges().List()[0] }

// expect waits until a value is as wanted.
func expect[T any](s *site, what string, want T, get func() T) {
	s.T.Helper()
	s.Await(what, func() error {
		if got := get(); !cmp.Equal(want, got, cmpopts.EquateEmpty()) {
			time.Sleep(200 * time.Millisecond)
			return difference[T]{want, got}
		}
		return nil
	})
}

// difference is an error whose text, which takes long to make, is only made if the test fails.
type difference[T any] struct{ want, got T }

func (d difference[T]) Error() string {
	return fmt.Sprintf("-want +got:\n%.2000s", cmp.Diff(d.want, d.got, cmpopts.EquateEmpty()))
}

func (s *site) expectState(want bridge.State) {
	s.T.Helper()
	expect(s, "state", want, func() bridge.State { return s.status().State })
}

// expectCrossed waits until exactly these messages have reached the remote broker, in this order, and none waits.
func (s *site) expectCrossed(want ...string) {
	s.T.Helper()
	expect(s, "waiting messages", 0, func() int { return s.status().Waiting })
	expect(s, "messages at the remote broker", want, s.remote.payloads)
}

func (s *site) expectLost(want map[string]uint64) {
	s.T.Helper()
	expect(s, "losses of the bridge", want, func() map[string]uint64 { return s.status().Lost })
}

func (s *site) expectSetAside(want int) {
	s.T.Helper()
	expect(s, "messages that are set aside", want, func() int { return s.status().SetAside })
	s.expectLost(nil)
}

// retrySetAside does what the commands bridge stop and bridge start do.
func (s *site) retrySetAside() {
	s.T.Helper()
	if err := errors.Join(s.node.Parts().Bridges().Stop("b"), s.node.Parts().Bridges().Start("b")); err != nil {
		s.T.Fatal(err)
	}
}

// expectReceived waits until the client here has exactly these messages, in this order, and no further one comes.
func (s *site) expectReceived(want ...string) {
	s.T.Helper()
	get := func() (list []string) {
		for _, r := range s.client.Got() {
			list = append(list, r.Payload)
		}
		return list
	}
	expect(s, "messages here", want, get)
	time.Sleep(time.Second)
	expect(s, "messages here", want, get)
}

// expectRetained lets the brokers exchange their retained messages, and checks that both have these.
func (s *site) expectRetained(want map[string]string) {
	s.T.Helper()
	time.Sleep(30 * time.Second)
	expect(s, "retained there", want, func() (got map[string]string) {
		s.remote.with(func() { got = maps.Clone(s.remote.retained) })
		return got
	})
	cl := s.Client("reader", packet.V5, false)
	if _, err := cl.Connect(s.node); err != nil {
		s.T.Fatal(err)
	}
	defer cl.Disconnect()
	if err := cl.Subscribe("#", 1); err != nil {
		s.T.Fatal(err)
	}
	time.Sleep(time.Second)
	got := map[string]string{}
	for _, r := range cl.Got() {
		got[r.Topic] = r.Payload
	}
	expect(s, "retained here", want, func() map[string]string { return got })
}
