package simulation_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// serviceTime is the time after which a majority serves all clients again, although a cut continues.
const serviceTime = 15 * time.Second

// keepingClients is for tests of clients that stay on both sides of a cut.
var keepingClients = map[string]string{"netsplit_disconnect_after": "0"}

// cutKinds are the ways in which the link between two nodes fails.
var cutKinds = map[string]func(net *simulation.Network, a, b string){
	"drop": func(net *simulation.Network, a, b string) {
		net.Partition(a, b)
		net.Partition(b, a)
	},
	"reject": func(net *simulation.Network, a, b string) {
		net.AddFirewall(a, b, simulation.Reject)
		net.AddFirewall(b, a, simulation.Reject)
	},
	"no data out":       func(net *simulation.Network, a, b string) { net.Partition(a, b) },
	"no connection in":  func(net *simulation.Network, a, b string) { net.AddFirewall(b, a, simulation.Reject) },
	"no connection out": func(net *simulation.Network, a, b string) { net.AddFirewall(a, b, simulation.Drop) },
}

// stayConnected acts like a client library with a list of addresses: it tries the next node only when its connection has ended.
func stayConnected(ctx context.Context, c *simulation.Cluster, cl *simulation.Client) {
	for at := slices.Index(c.Nodes, cl.Connected()); cadence.Pause(ctx, 100*time.Millisecond); {
		if cl.Connected() == nil {
			at++
			_, _ = cl.Connect(c.Nodes[at%len(c.Nodes)])
		}
	}
}

// checkServiceDuringCut has a publisher on each node, and the only worker of a group on each. All groups get every job.
func checkServiceDuringCut(c *simulation.Cluster, cut func()) {
	var publishers, workers []*simulation.Client
	for _, n := range c.Nodes {
		worker := connect(c, "worker-"+n.Name, 5, true, n)
		subscribe(c, worker, "$share/"+n.Name+"/jobs", 2)
		publishers, workers = append(publishers, connect(c, "pub-"+n.Name, 5, true, n)), append(workers, worker)
	}
	awaitCopies(c)
	var clients sync.WaitGroup
	ctx, cancel := context.WithCancel(c.T.Context())
	defer clients.Wait()
	defer cancel()
	for _, cl := range slices.Concat(publishers, workers) {
		clients.Go(func() { stayConnected(ctx, c, cl) })
	}
	var sent []*simulation.Sending
	sendFor := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
			for _, p := range publishers {
				sent = append(sent, p.Publish("jobs", fmt.Sprint(len(sent)), 2, false))
			}
		}
	}
	checkJobs := func(when string) {
		var want []string
		for i, s := range sent {
			select {
			case <-s.Done():
			default:
				c.T.Fatalf("%s, job %d has no answer\n%s", when, i, c.History.About(90, "part=cluster", "part=replica", "CONN"))
			}
			if s.Kept {
				want = append(want, fmt.Sprint(i))
			} else if i >= len(sent)-len(publishers) {
				c.T.Fatalf("%s, job %d is refused\n%s", when, i, c.History.About(90, "part=cluster", "part=replica", "CONN"))
			}
		}
		slices.Sort(want)
		for _, w := range workers {
			if got := payloads(w); !slices.Equal(got, want) {
				c.T.Fatalf("%s, %s has %v, want %v\n%s", when, w.ID, got, want, c.History.About(90, "part=cluster", "part=replica", "CONN"))
			}
		}
	}

	sendFor(time.Second)
	cut()
	sendFor(serviceTime)
	checkJobs("during the cut")
	c.Heal()
	c.AwaitSettled()
	awaitCopies(c)
	for i, n := range c.Nodes {
		c.Await(n.Name+" accepts clients", func() error {
			_, err := c.Client(fmt.Sprint("visitor", i), 5, false).Connect(n)
			return err
		})
	}
	sendFor(2 * time.Second)
	checkJobs("after the cut")
}

func TestMajorityServesAllClientsDuringACut(t *testing.T) {
	t.Parallel()
	// Node 0 leads.
	for place, links := range map[string][][2]int{
		"between followers": {{1, 2}}, "leader and second": {{1, 0}}, "leader and third": {{2, 0}},
		"around a follower": {{1, 0}, {1, 2}}, "around the leader": {{0, 1}, {0, 2}},
	} {
		for kind, cutLink := range cutKinds {
			t.Run(place+"/"+kind, func(t *testing.T) {
				bubble(t, simulation.Options{Seed: uint64(len(kind)), Nodes: 3}, func(c *simulation.Cluster) {
					checkServiceDuringCut(c, func() {
						for _, l := range links {
							cutLink(c.Net, c.Nodes[l[0]].Name, c.Nodes[l[1]].Name)
						}
					})
				})
			})
		}
	}
}

// A node that has withdrawn is needed again when one of the others fails.
func TestWithdrawnNodeReturnsForTheMajority(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		awaitCopies(c)
		c.Split(c.Nodes[1:2], c.Nodes[2:])
		time.Sleep(2 * time.Minute)
		i := slices.IndexFunc(c.Nodes, func(n *simulation.Node) bool { return n.Parts().Port.IsIsolated() })
		if i < 1 {
			c.T.Fatalf("no follower has withdrawn\n%s", c.History.About(60))
		}
		if err := c.Nodes[i].Parts().Meta.StallError(); err != nil {
			c.T.Errorf("the withdrawn node asks for a restart: %v", err)
		}
		c.Nodes[3-i].Kill()
		time.Sleep(5 * time.Second)
		connect(c, "client", 5, true, c.Nodes[0])
	})
}

// When a node withdraws, its calls to the other members break. If it then opened its links again, it would never be declared down.
func TestWithdrawnNodeKeepsItsLinksClosed(t *testing.T) {
	t.Parallel()
	for _, roundTrip := range []time.Duration{0, 200 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
				awaitCopies(c)
				c.Split(c.Nodes[1:2], c.Nodes[2:])
				c.Net.SetRoundTrip(roundTrip)
				time.Sleep(2 * serviceTime)
				states := c.History.About(20, "part=cluster unreachable=")
				if strings.Count(states, "state=withdrawn") != 1 || strings.Contains(states, "state=outvoted") {
					c.T.Errorf("want one node to withdraw, and to remain withdrawn:\n%s", states)
				}
			})
		})
	}
}

// storeBacklog returns the jobs, which wait on a node.
func storeBacklog(c *simulation.Cluster, n *simulation.Node) []string {
	declareJobs(c)
	awaitCopies(c)
	pub, jobs := connect(c, "pub", 5, false, n), []string{"a", "b", "c"}
	for _, job := range jobs {
		publish(c, pub, "jobs", job, 2, false)
	}
	return jobs
}

func TestNoKindOfCutIsTakenForACrash(t *testing.T) {
	t.Parallel()
	for kind, cutLink := range cutKinds {
		t.Run(kind, func(t *testing.T) {
			bubble(t, pairWith(), func(c *simulation.Cluster) {
				jobs := storeBacklog(c, c.Nodes[1])
				cutLink(c.Net, "n1", "n2")
				time.Sleep(serviceTime)
				var workers []*simulation.Client
				for _, n := range c.Nodes {
					worker := connect(c, "worker-"+n.Name, 5, true, n)
					subscribe(c, worker, "$share/g/jobs", 2)
					workers = append(workers, worker)
				}
				time.Sleep(5 * time.Second)
				if got := slices.Concat(payloads(workers[0]), payloads(workers[1])); len(got) != len(jobs) {
					c.T.Errorf("the workers have %v, want %v", got, jobs)
				}
			})
		})
	}
}

func TestReassignOnReconnect(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]int{"on": 1, "off": 0} {
		bubble(t, pairWith("message_store.reassign_on_reconnect", setting), func(c *simulation.Cluster) {
			worker := connect(c, "worker", 5, true, c.Nodes[1])
			subscribe(c, worker, "$share/g/jobs", 2)
			worker.Disconnect()
			jobs := append(storeBacklog(c, c.Nodes[1]), "may repeat")
			publish(c, connect(c, "pub", 5, false, c.Nodes[1]), "jobs", "may repeat", 1, false)
			c.Split(c.Nodes[:1], c.Nodes[1:])
			reconnectAll(c, c.Nodes[0], worker)
			if got := payloads(worker); len(got) != want {
				c.T.Errorf("with %s, the worker has %v during the cut, want %d jobs", setting, got, want)
			}
			c.Heal()
			expect(c, worker, jobs...)
		})
	}
}

func TestBacklogOfAStoppedNodeDoesNotWaitForTheGrace(t *testing.T) {
	t.Parallel()
	for stopped := range 2 {
		bubble(t, simulation.Options{Nodes: 3, Settings: map[string]string{"netsplit_grace": "1h"}}, func(c *simulation.Cluster) {
			jobs := storeBacklog(c, c.Nodes[stopped])
			c.Nodes[stopped].Stop()
			worker := connect(c, "worker", 5, true, c.Nodes[2])
			subscribe(c, worker, "$share/g/jobs", 2)
			expect(c, worker, jobs...)
		})
	}
}

// Raft can elect a leader before the link between the nodes has reconnected. The other of two nodes has then just voted, so it is not down.
func TestPairKeepsItsClientsWhenACutHeals(t *testing.T) {
	t.Parallel()
	for kind, cut := range cutKinds {
		for length := 5800 * time.Millisecond; length < 6400*time.Millisecond; length += 100 * time.Millisecond { // just before an attempt to connect times out
			t.Run(fmt.Sprint(kind, "/", length), func(t *testing.T) {
				runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
					q.Net.SetRoundTrip(20 * time.Millisecond)
					workers := []*simulation.Client{q.join(q.newWorker("wa", true, 0), a), q.join(q.newWorker("wb", true, 0), b)}
					cut(q.Net, a.Name, b.Name)
					time.Sleep(length)
					q.Heal()
					q.AwaitSettled()
					awaitCopies(q.Cluster)
					if q.History.About(1, "node is down; its") != "" || workers[0].Connected() == nil || workers[1].Connected() == nil {
						q.T.Errorf("a node was declared down\n%s", q.History.About(30, "part=cluster", "part=peer", "election won"))
					}
				})
			})
		}
	}
}
