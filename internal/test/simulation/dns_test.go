package simulation_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

const firewallWarning = "check the firewall"

// staleDNS gives the nodes host names. Its cache keeps the first answer for each name for ever.
type staleDNS struct {
	c *simulation.Cluster
	// dialVacated stands for whatever is at an address that a node has given up.
	dialVacated func(ctx context.Context, dial func(address string) (net.Conn, error)) (net.Conn, error)

	mu        sync.Mutex
	answers   map[string]string
	isVacated map[string]bool
	assigned  byte
}

func clusterPortAt(ip net.IP) string { return net.JoinHostPort(ip.String(), "44053") }

// startWithNames starts all nodes, and joins them.
func (d *staleDNS) startWithNames() {
	d.answers, d.isVacated = map[string]string{}, map[string]bool{}
	for _, n := range d.c.Nodes {
		name := n.Name + ".nodes:44053"
		n.Settings = map[string]string{"cluster.announced_address": name}
		n.AdjustSystem = d.replaceDial
		d.assignAddress(n)
		d.mu.Lock()
		d.answers[name] = clusterPortAt(n.IP)
		d.mu.Unlock()
		startNode(d.c, n)
	}
	for _, n := range d.c.Nodes[1:] {
		if err := n.Join(d.c.Nodes[0]); err != nil {
			d.c.T.Fatal(err)
		}
	}
	d.c.AwaitSettled()
	awaitCopies(d.c)
}

func (d *staleDNS) assignAddress(n *simulation.Node) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isVacated[clusterPortAt(n.IP)] = true
	d.assigned++
	n.IP = net.IPv4(127, 0, 1, d.assigned)
}

func (d *staleDNS) replaceDial(system *broker.System) {
	dial := system.Dial
	system.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		d.mu.Lock()
		if answer, isName := d.answers[address]; isName {
			address = answer
		}
		isVacated := d.isVacated[address]
		d.mu.Unlock()
		if isVacated {
			return d.dialVacated(ctx, func(address string) (net.Conn, error) { return dial(ctx, network, address) })
		}
		return dial(ctx, network, address)
	}
}

func dialSilence(ctx context.Context, _ func(string) (net.Conn, error)) (net.Conn, error) {
	<-ctx.Done()
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
}

// move restarts a node at a new address, and expects it to be a full member again within seconds.
func (d *staleDNS) move(n *simulation.Node) {
	d.c.T.Helper()
	n.Stop()
	d.assignAddress(n)
	began := time.Now()
	startNode(d.c, n)
	d.c.AwaitSettled()
	awaitCopies(d.c)
	if took := time.Since(began); took > 3*time.Second {
		d.c.T.Errorf("%s is served after %v\n%s", n.Name, took, d.c.History.About(60))
	}
}

func hasLogged(c *simulation.Cluster, text string) bool {
	return strings.Contains(c.History.About(1, text), text)
}

// Each node is restarted while the cache still has the former addresses of those before it.
func TestMembersWithNewAddressesAreServedBehindAStaleCache(t *testing.T) {
	t.Parallel()
	for _, former := range []string{"silent", "refusing", "unknown", "stranger"} {
		for _, nodes := range []int{2, 3} {
			t.Run(fmt.Sprintf("former=%s,nodes=%d", former, nodes), func(t *testing.T) {
				o := simulation.Options{Spare: nodes, Apart: true, Level: slog.LevelInfo}
				if nodes == 2 {
					o.Settings = servingAlone
				}
				bubble(t, o, func(c *simulation.Cluster) {
					d := &staleDNS{c: c}
					d.dialVacated = func(ctx context.Context, dial func(string) (net.Conn, error)) (net.Conn, error) {
						switch former {
						case "refusing":
							return dial("127.0.2.1:44053")
						case "unknown":
							return nil, &net.OpError{Op: "dial", Net: "tcp", Err: &net.DNSError{Err: "no such host", IsNotFound: true}}
						case "stranger":
							return dial("127.0.0.1:8881") // the HTTP listener of the first node
						}
						return dialSilence(ctx, dial)
					}
					d.startWithNames()
					jobs := startSteadyJobs(c, 200*time.Millisecond)
					for _, n := range append(c.Nodes, c.Nodes[0]) {
						d.move(n)
						time.Sleep(2 * time.Second)
					}
					jobs.expectEachOnce()
					if hasLogged(c, firewallWarning) {
						t.Errorf("a node blames the firewall\n%s", c.History.About(100))
					}
				})
			})
		}
	}
}

func TestMemberThatAnnouncesANewIPAddressIsServedAtOnce(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Spare: 3, Apart: true}, func(c *simulation.Cluster) {
		d := &staleDNS{c: c, dialVacated: dialSilence}
		d.startWithNames()
		delete(c.Nodes[2].Settings, "cluster.announced_address")
		d.move(c.Nodes[2])
		d.move(c.Nodes[2])
		if hasLogged(c, firewallWarning) {
			t.Errorf("a node blames the firewall\n%s", c.History.About(100))
		}
	})
}

func TestFirewallIsNamedAlthoughTheAddressHasChanged(t *testing.T) {
	t.Parallel()
	for _, verdict := range []simulation.Verdict{simulation.Drop, simulation.Reject} {
		t.Run(verdict.String(), func(t *testing.T) {
			bubble(t, simulation.Options{Spare: 3, Apart: true}, func(c *simulation.Cluster) {
				d, moved := &staleDNS{c: c, dialVacated: dialSilence}, c.Nodes[2]
				d.startWithNames()
				moved.Stop()
				d.assignAddress(moved)
				remove := c.Net.AddFirewall(c.Nodes[1].Name, moved.Name, verdict)
				startNode(c, moved)
				time.Sleep(5 * time.Second)
				if !hasLogged(c, firewallWarning) {
					t.Fatalf("no node names the firewall\n%s", c.History.About(100))
				}
				remove()
				c.AwaitSettled()
			})
		})
	}
}
