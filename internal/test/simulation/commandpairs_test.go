package simulation_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// longCommands are the lines that take long, or change where messages are. SELF is the node that gets the command, and DIR has files
// for it. The node that runs "cluster join" is a spare one.
var longCommands = []string{
	"cluster join discovery-node=FIRST",
	"cluster leave node=SELF -k --yes",
	"cluster remove node=SELF --yes",
	"node drain",
	"cluster rebalance",
	"node stop --yes",
	"cluster finalize --yes",
	"restore DIR/empty.backup --yes",
	"backup DIR/SELF-NUMBER.backup",
	"apply -f DIR/objects.yaml",
	"group move name=old to=g --yes",
	"group copy name=history to=copies --yes",
	"group purge name=unwanted --yes",
	"node release-held --yes",
}

// commandSite is a cluster of three with messages in every place that a command can reach.
type commandSite struct {
	*simulation.Cluster
	dir            string
	readers        []*simulation.Client
	orders         []string
	copiesReported bool
}

// TestEachPairOfLongCommands runs each two commands at the same time, on one node and on two. Either may fail, but none loses or repeats a message.
func TestEachPairOfLongCommands(t *testing.T) {
	t.Parallel()
	for i, first := range longCommands {
		for _, second := range longCommands[i:] {
			for _, other := range []int{1, 2} {
				t.Run(fmt.Sprintf("%s+%s@n%d", nameCommand(first), nameCommand(second), other+1), func(t *testing.T) {
					t.Parallel()
					dir := t.TempDir()
					bubble(t, simulation.Options{Seed: uint64(i), Nodes: 3, Spare: 2, NeverCrashes: true}, func(c *simulation.Cluster) {
						s := &commandSite{Cluster: c, dir: dir}
						s.prepare()
						s.runBoth([2]string{first, second}, [2]int{1, other})
						s.expectEverythingOnce()
					})
				})
			}
		}
	}
}

func nameCommand(line string) string {
	words := strings.Fields(line)
	if slices.Contains([]string{"cluster", "node", "group"}, words[0]) {
		return words[1]
	}
	return words[0]
}

func (s *commandSite) run(n *simulation.Node, number int, line string) error {
	line = strings.NewReplacer("SELF", n.FullName(), "FIRST", s.Nodes[0].JoinAddress(), "DIR", s.dir, "NUMBER", fmt.Sprint(number)).Replace(line)
	return n.Run(installation.Command{Args: strings.Fields(line)})
}

func (s *commandSite) mustRun(lines ...string) {
	s.T.Helper()
	for _, line := range lines {
		if err := s.run(s.Nodes[0], 0, line); err != nil {
			s.T.Fatal(err)
		}
	}
}

func (s *commandSite) prepare() {
	awaitCopies(s.Cluster)
	if err := os.WriteFile(filepath.Join(s.dir, "objects.yaml"), []byte("groups:\n  - name: applied\n    topic: applied\n"), 0o600); err != nil {
		s.T.Fatal(err)
	}
	s.mustRun("backup DIR/empty.backup", "group add name=old topic=jobs", "group add name=unwanted topic=jobs", "group add name=history topic=jobs history=1h")
	for _, n := range s.Nodes[:3] {
		reader := connect(s.Cluster, "reader-"+n.Name, 5, true, n)
		subscribe(s.Cluster, reader, "orders", 2)
		reader.Disconnect()
		s.readers = append(s.readers, reader)
	}
	for _, n := range s.Nodes[:3] {
		shop := connect(s.Cluster, "shop-"+n.Name, 5, true, n)
		for _, payload := range numbered(n.Name+"-", 5) {
			publish(s.Cluster, shop, "orders", payload, 2, false)
			publish(s.Cluster, shop, "jobs", payload, 2, false)
			s.orders = append(s.orders, payload)
		}
	}
	s.mustRun("group add name=g topic=jobs", "group add name=copies topic=jobs policy=by_topic")
}

func (s *commandSite) runBoth(lines [2]string, nodes [2]int) {
	var commands sync.WaitGroup
	var errs [2]error
	for i, line := range lines {
		n := s.Nodes[nodes[i]]
		if nameCommand(line) == "join" {
			n = s.Nodes[2+nodes[i]]
			if !n.Running() {
				startNode(s.Cluster, n)
			}
		}
		commands.Go(func() {
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(5*time.Second + time.Duration(i*s.Number(20))*time.Millisecond)))
			errs[i] = s.run(n, i, line)
		})
	}
	commands.Wait()
	for i, err := range errs {
		if err != nil && strings.Contains(err.Error(), "--help") { // the line is wrong
			s.T.Fatal(err)
		}
		s.copiesReported = s.copiesReported || err == nil && nameCommand(lines[i]) == "copy"
		s.T.Logf("%s: %v", lines[i], err)
	}
}

// expectEverythingOnce starts the members that have stopped, and lets clients fetch all messages.
func (s *commandSite) expectEverythingOnce() {
	time.Sleep(5 * time.Second)
	stays := s.Nodes[0]
	for _, n := range s.Nodes[1:3] {
		if !n.Running() && len(listedAs(n, stays)) > 0 {
			startNode(s.Cluster, n)
		}
	}
	s.Await("the first node has a majority", func() error {
		if !hasQuorum(stays) {
			return simulation.ErrDown
		}
		return nil
	})
	worker, copier := s.Client("worker", 5, true), s.Client("copier", 5, true)
	reconnectAll(s.Cluster, stays, append(s.readers, worker, copier)...)
	subscribe(s.Cluster, worker, "$share/old/jobs", 2)
	subscribe(s.Cluster, worker, "$share/g/jobs", 2)
	subscribe(s.Cluster, copier, "$share/copies/jobs", 2)
	time.Sleep(5 * time.Second)
	for _, cl := range append(s.readers, worker) {
		expect(s.Cluster, cl, s.orders...)
	}
	if got := slices.Compact(payloads(copier)); s.copiesReported && !slices.Equal(got, s.orders) {
		s.T.Errorf("a copy has succeeded, but its group has only %v\n%s", got, s.History.About(60))
	}
}
