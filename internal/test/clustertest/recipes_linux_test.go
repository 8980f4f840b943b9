package clustertest_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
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
	skipShort(t)
	guide, err := os.ReadFile("../../../docs/guides/scripting.md")
	if err != nil {
		t.Fatal(err)
	}
	dir, nodes := t.TempDir(), make([]*clustertest.Node, 3)
	for i := range nodes {
		host := fmt.Sprint("mqtt", i+1)
		n, err := clustertest.New(clustertest.Config{
			Bin: bin(), Dir: filepath.Join(dir, host), Name: host + "@127.0.0.1", Settings: []string{"max_offline_messages = -1", "max_online_messages = -1"},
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
	names := strings.NewReplacer("broker@192.168.100.123", nodes[0].Discovery(), "broker@192.168.100.125", nodes[2].Name)
	// The disk of this machine may be nearly full, and six clients that each move once need not end up even.
	tolerated := regexp.MustCompile(`^MQADMIN WARNING - The disk|still uneven`)
	run := func(host, heading string) {
		block := regexp.MustCompile("(?s)### " + heading + "[^\n]*\n.*?```(?:ba)?sh\n(.*?)```").FindSubmatch(guide)
		if block == nil || strings.Count(string(block[1]), "\n") > 5 {
			t.Errorf("the recipe %q is missing, or longer than five lines", heading)
			return
		}
		cmd := exec.CommandContext(t.Context(), "bash", "-ec", recipeShell+names.Replace(string(block[1])))
		cmd.Env = append(os.Environ(), "BIN="+bin(), "DIR="+dir, "HOST="+host)
		if out, err := cmd.CombinedOutput(); err != nil && !tolerated.Match(out) {
			t.Errorf("%s: %v:\n%s", heading, err, out)
		}
	}
	for range 2 {
		var wg sync.WaitGroup
		for i := range nodes {
			wg.Go(func() { run(fmt.Sprint("mqtt", i+1), "Form a cluster") })
		}
		wg.Wait()
	}

	finish := startLoad(t, nodes)
	watching, stopWatching := context.WithCancel(t.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() { watchMajority(watching, t, nodes) })
	for _, heading := range []string{
		"Wait until", "Check the cluster", "Restart the nodes", "Even out", "Apply a changed", "Try a message", "Sum a metric",
		"Disconnect clients", "Delete sessions", "Remove a node", "Remove a node",
	} {
		run("mqtt1", heading)
	}
	stopWatching()
	watcher.Wait()
	finish()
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
		if t.Logf("each subscriber received all %d messages", len(acknowledged)); len(acknowledged) < 100 {
			t.Error("the load was too small to show anything")
		}
	}
}
