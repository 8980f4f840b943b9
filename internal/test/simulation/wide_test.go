package simulation_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// withWidePair runs fn on a pair with allow_wide_subscriptions, where ann may read jobs/ann and eve may use all jobs.
func withWidePair(t *testing.T, fn func(c *simulation.Cluster)) {
	settings := allowAllInNetsplit()
	settings["allow_anonymous"], settings["plugins.vmq_acl"] = "on", "off"
	settings["allow_wide_subscriptions"], settings["reauthorize_on_resume"] = "on", "off"
	bubble(t, simulation.Options{Seed: 1, Nodes: 2, Settings: settings, ConfigFiles: simulation.InstalledFiles(t, 2, false)}, func(c *simulation.Cluster) {
		runLines(c.Nodes[0], c, "acl add user=ann topic=jobs/ann access=read", "acl add user=eve topic=jobs/# access=readwrite")
		fn(c)
	})
}

func runLines(n *simulation.Node, c *simulation.Cluster, lines ...string) {
	c.T.Helper()
	for _, line := range lines {
		if err := n.Run(installation.Command{Args: strings.Fields(line)}); err != nil {
			c.T.Fatal(err)
		}
	}
}

func connectAsUser(c *simulation.Cluster, id, user string, n *simulation.Node) *simulation.Client {
	c.T.Helper()
	cl := c.Client(id, 5, true)
	cl.User = user
	if _, err := cl.Connect(n); err != nil {
		c.T.Fatalf("connecting %s to %s: %v\n%s", id, n.Name, err, c.History.About(100))
	}
	return cl
}

// publishForAnnAndEve publishes count messages on each of the two topics. Their payloads begin with the topic.
func publishForAnnAndEve(c *simulation.Cluster, publisher *simulation.Client, round string, count int) {
	c.T.Helper()
	for i := range count {
		for _, name := range []string{"jobs/eve", "jobs/ann"} {
			if s := publisher.Publish(name, fmt.Sprint(name, " ", round, i), 2, false); !kept(publisher, s) {
				c.T.Fatalf("%s was not accepted\n%s", s.Payload, c.History.About(40))
			}
		}
	}
}

func expectOnlyOwnTopic(c *simulation.Cluster, ann *simulation.Client) {
	c.T.Helper()
	if got := payloads(ann); slices.ContainsFunc(got, func(p string) bool { return !strings.HasPrefix(p, "jobs/ann") }) {
		c.T.Errorf("ann got %q", got)
	}
}

func TestWithheldJobsReachTheOtherNode(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"random", "prefer_local", "by_topic"} {
		t.Run(policy, func(t *testing.T) {
			withWidePair(t, func(c *simulation.Cluster) {
				n1, n2 := c.Nodes[0], c.Nodes[1]
				runLines(n1, c, "set shared_subscription_policy="+policy+" --all")
				ann, eve := connectAsUser(c, "ann", "ann", n1), connectAsUser(c, "eve", "eve", n2)
				subscribe(c, ann, "$share/g/jobs/#", 2)
				subscribe(c, eve, "$share/g/jobs/#", 2)
				publishForAnnAndEve(c, connectAsUser(c, "p1", "eve", n1), "a", 20)
				publishForAnnAndEve(c, connectAsUser(c, "p2", "eve", n2), "b", 20)
				time.Sleep(5 * time.Second) // with by_topic, the 40 jobs that ann refuses must not each wait for a lazy sync
				expectOnlyOwnTopic(c, ann)
				all := slices.Sorted(slices.Values(append(payloads(ann), payloads(eve)...)))
				if n := len(all); n != 80 || len(slices.Compact(all)) != n || len(c.Losses()) != 0 {
					c.T.Errorf("%d of 80 jobs were done, with the losses %v: %q", n, c.Losses(), all)
				}
			})
		})
	}
}

func TestWideFilterIsCheckedAfterFailoverAndRestart(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]int{"on": 6, "off": 0} {
		t.Run(setting, func(t *testing.T) {
			withWidePair(t, func(c *simulation.Cluster) {
				n1, n2 := c.Nodes[0], c.Nodes[1]
				n2.Settings = map[string]string{"allow_wide_subscriptions": setting}
				runLines(n2, c, "set allow_wide_subscriptions="+setting)
				ann, publisher := connectAsUser(c, "ann", "ann", n1), connectAsUser(c, "publisher", "eve", n2)
				subscribe(c, ann, "jobs/#", 2)
				ann.Disconnect()
				publishForAnnAndEve(c, publisher, "queued", 2)
				awaitCopies(c)
				n1.Kill()
				time.Sleep(time.Minute)
				publishForAnnAndEve(c, publisher, "alone", 2)
				mustResume(c, ann, n2)
				time.Sleep(5 * time.Second)

				mustStart(c, n1)
				c.AwaitSettled()
				n2.Stop()
				mustStart(c, n2)
				c.AwaitSettled()
				mustResume(c, ann, n2)
				mustResume(c, publisher, n2)
				publishForAnnAndEve(c, publisher, "restarted", 2)
				time.Sleep(5 * time.Second)
				expectOnlyOwnTopic(c, ann)
				if got := payloads(ann); len(got) != want {
					c.T.Errorf("ann got %q, want %d messages", got, want)
				}
			})
		})
	}
}

// The client subscribes on one side of a cut, and is connected to the other side when the sessions are merged.
func TestWideFilterIsCheckedAfterANetsplit(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"on", "off"} {
		t.Run(setting, func(t *testing.T) {
			withWidePair(t, func(c *simulation.Cluster) {
				n1, n2 := c.Nodes[0], c.Nodes[1]
				runLines(n2, c, "set allow_wide_subscriptions="+setting)
				ann, publisher := connectAsUser(c, "ann", "ann", n1), connectAsUser(c, "publisher", "eve", n1)
				awaitCopies(c)
				c.Split(c.Nodes[:1], c.Nodes[1:])
				time.Sleep(time.Minute)
				subscribe(c, ann, "jobs/#", 2)
				ann.Disconnect()
				publishForAnnAndEve(c, publisher, "cut", 2)
				mustResume(c, ann, n2)
				c.Heal()
				c.AwaitSettled()
				time.Sleep(30 * time.Second)
				publishForAnnAndEve(c, publisher, "healed", 2)
				time.Sleep(5 * time.Second)
				expectOnlyOwnTopic(c, ann)
				if got := payloads(ann); setting == "on" && len(got) != 4 {
					c.T.Errorf("ann got %q, want 4 messages", got)
				}
			})
		})
	}
}
