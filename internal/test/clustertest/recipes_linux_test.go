package clustertest_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// recipeShell stands in for the hosts of the guide: $HOST selects the node that mqadmin and systemctl act on.
const recipeShell = `
hostname() { echo "$HOST"; }
sudo() { "$@"; }
ssh() { (HOST=$1; eval "$2"); }
mqadmin() { "$BIN/mqadmin" --socket "$DIR/$HOST/run/admin.sock" "$@"; }
systemctl() { local d=$DIR/$HOST; "$BIN/broker" "$1" --config "$d/broker.conf" --data-dir "$d/data" --run-dir "$d/run" --log-dir "$d/log"; }
`

// TestScriptingRecipes runs the recipes of the guide against three nodes, while clients publish and receive at QoS 1.
func TestScriptingRecipes(t *testing.T) {
	t.Parallel()
	skipShort(t)
	guide, err := os.ReadFile("../../../docs/guides/scripting.md")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	nodes := startRecipeHosts(t, dir, 3)
	names := strings.NewReplacer("broker@192.168.100.123", nodes[0].Discovery(), "broker@192.168.100.125", nodes[2].Name)
	os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte("bans:\n- user: mallory\n"), 0o600)
	run := func(host, heading string, maxLines int) string {
		script := findRecipe(string(guide), heading)
		if n := strings.Count(script, "\n"); n == 0 || n > maxLines || strings.Contains(script, "jq") {
			t.Errorf("the recipe %q must have 1 to %d lines without jq:\n%s", heading, maxLines, script)
		}
		cmd := exec.CommandContext(t.Context(), "bash", "-ec", recipeShell+names.Replace(script))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "BIN="+bin(), "DIR="+dir, "HOST="+host)
		out, err := cmd.CombinedOutput()
		if err != nil && !isTolerated(string(out)) {
			t.Errorf("%s: %v:\n%s", heading, err, out)
		}
		return string(out)
	}
	for round := range 2 {
		var wg sync.WaitGroup
		for i := range nodes {
			wg.Go(func() {
				out := run(fmt.Sprint("mqtt", i+1), "Form a cluster", 3)
				if i == 0 && strings.Contains(strings.ToLower(out), "nothing changed") != (round == 1) {
					t.Errorf("bootstrap number %d: %s", round+1, out)
				}
			})
		}
		wg.Wait()
	}

	finish := startLoad(t, nodes)
	watching, stopWatching := context.WithCancel(t.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() { watchMajority(watching, t, nodes) })
	for _, recipe := range []struct {
		heading  string
		maxLines int
	}{
		{"Wait until", 1},
		{"Try a message", 1},
		{"Check the cluster", 1},
		{"Check that a node", 1},
		{"Restart the nodes", 5},
		{"Take a node out", 3}, // one line each for cordon, drain and uncordon
		{"Even out", 1},
		{"Apply a changed", 1},
		{"Sum a metric", 1},
		{"List the longest", 1},
		{"Disconnect clients", 1},
		{"Delete sessions", 1},
		{"Create an API key", 1},
		{"Remove a node", 1},
		{"Remove a node", 1},
	} {
		run("mqtt1", recipe.heading, recipe.maxLines)
	}
	stopWatching()
	watcher.Wait()
	finish()
}

// startRecipeHosts starts standalone brokers in the background, as the hosts mqtt1, mqtt2, … of recipeShell.
func startRecipeHosts(t *testing.T, dir string, count int, settings ...string) []*clustertest.Node {
	t.Helper()
	nodes := make([]*clustertest.Node, count)
	for i := range nodes {
		host := fmt.Sprint("mqtt", i+1)
		n, err := clustertest.New(clustertest.Config{
			Bin: bin(), Dir: filepath.Join(dir, host), Name: host + "@127.0.0.1",
			Settings: append([]string{"max_offline_messages = -1", "max_online_messages = -1"}, settings...),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { n.Broker(context.Background(), "stop") })
		if r := n.Broker(t.Context(), "start"); r.Code != 0 {
			t.Fatalf("%+v", r)
		}
		nodes[i] = n
	}
	return nodes
}

// findRecipe returns the commands of a section of the guide: its first code block, or else the first column of its table.
func findRecipe(guide, heading string) (script string) {
	_, section, _ := strings.Cut(guide, "\n### "+heading)
	section, _, _ = strings.Cut(section, "\n##")
	if block := regexp.MustCompile("(?s)```(?:ba)?sh\n(.*?)```").FindStringSubmatch(section); block != nil {
		return block[1]
	}
	for _, row := range regexp.MustCompile("(?m)^\\| `(mqadmin .*?)`").FindAllStringSubmatch(section, -1) {
		script += row[1] + "\n"
	}
	return script
}

// isTolerated reports whether a recipe has failed for a reason that the test cannot control. The host's disk may be
// nearly full, and six clients that each move once need not end up evenly spread.
func isTolerated(output string) bool {
	problems := regexp.MustCompile(`(?m)^(warning|critical): .*`).FindAllString(output, -1)
	isOther := func(problem string) bool { return !strings.Contains(problem, ": The disk of ") }
	return strings.Contains(output, "still uneven") || strings.HasPrefix(output, "MQADMIN ") && problems != nil && !slices.ContainsFunc(problems, isOther)
}

// watchMajority fails the test if two nodes are down at the same time.
func watchMajority(ctx context.Context, t *testing.T, nodes []*clustertest.Node) {
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		var down []string
		for _, n := range nodes {
			if conn, err := net.Dial("tcp", n.HTTP); err != nil {
				down = append(down, n.Name)
			} else {
				conn.Close()
			}
		}
		if len(down) > 1 {
			t.Errorf("the majority was lost: %v are down", down)
			return
		}
	}
}

// isAcknowledged publishes a message, and waits for its PUBACK or the end of the connection.
func isAcknowledged(c *client, payload string) bool {
	token := c.v3.Publish("load", 1, false, payload)
	select {
	case <-token.Done():
		return token.Error() == nil
	case <-c.ended:
		return false
	}
}

// startLoad starts a publisher and a durable subscriber for each node. They move to the next node when they are disconnected.
// The returned function stops the publishers, and checks that every subscriber gets every acknowledged message.
func startLoad(t *testing.T, nodes []*clustertest.Node) (finish func()) {
	publishing, stopPublishing := context.WithCancel(t.Context())
	var publishers, subscribers sync.WaitGroup
	t.Cleanup(subscribers.Wait)
	var mu sync.Mutex // guards acknowledged and connections
	var acknowledged []string
	connections := make([][]*client, len(nodes))
	reconnect := func(ctx context.Context, id string, next *int) *client {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			*next++
			if c, err := tryConnect(who{Addr: nodes[*next%len(nodes)].MQTT, ID: id, Version: 4, Durable: true}); err == nil {
				return c
			}
		}
		return nil
	}
	for i := range nodes {
		next, id := i, fmt.Sprint("subscriber", i)
		c := reconnect(t.Context(), id, &next)
		c.subscribe(t, "load", 1)
		subscribers.Go(func() {
			for ; c != nil; c = reconnect(t.Context(), id, &next) {
				mu.Lock()
				connections[i] = append(connections[i], c)
				mu.Unlock()
				select {
				case <-c.ended:
				case <-t.Context().Done():
				}
				c.drop()
			}
		})
	}
	for i := range nodes {
		publishers.Go(func() {
			for next, n := i, 0; publishing.Err() == nil; {
				c := reconnect(publishing, fmt.Sprint("publisher", i), &next)
				for ; c != nil && publishing.Err() == nil; time.Sleep(10 * time.Millisecond) {
					n++
					payload := fmt.Sprint(i, "-", n)
					if !isAcknowledged(c, payload) {
						break
					}
					mu.Lock()
					acknowledged = append(acknowledged, payload)
					mu.Unlock()
				}
				if c != nil {
					c.drop()
				}
			}
		})
	}
	return func() {
		await(t, func() error {
			mu.Lock()
			defer mu.Unlock()
			if len(acknowledged) < 100 {
				return fmt.Errorf("%d messages are too few to show anything", len(acknowledged))
			}
			return nil
		})
		stopPublishing()
		publishers.Wait()
		await(t, func() error {
			mu.Lock()
			defer mu.Unlock()
			for i, list := range connections {
				got := map[string]bool{}
				for _, c := range list {
					for _, m := range c.peek() {
						got[m.Payload] = true
					}
				}
				for _, payload := range acknowledged {
					if !got[payload] {
						return fmt.Errorf("subscriber %d lacks message %s of %d", i, payload, len(acknowledged))
					}
				}
			}
			return nil
		})
		t.Logf("each subscriber received all %d messages", len(acknowledged))
	}
}
