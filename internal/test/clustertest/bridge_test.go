package clustertest_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// bridged is the number of messages that cross a bridge in each direction; `make soak` sends 20000.
var bridged = flag.Int("bridged", 400, "messages of TestBridge and TestSystemBridgeBursts in each direction")

// gathering is a durable subscriber that connects again and again.
type gathering struct {
	mu    sync.Mutex
	times map[string]int
	stop  context.CancelFunc
	done  chan struct{}
}

func gather(t *testing.T, addr, id, filter string) *gathering {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	g := &gathering{times: map[string]int{}, stop: cancel, done: make(chan struct{})}
	subscribed := make(chan struct{})
	go func() {
		defer close(g.done)
		first := true
		for ctx.Err() == nil {
			c, err := tryConnect(who{Addr: addr, ID: id, Version: 5, Durable: true})
			if err != nil {
				time.Sleep(20 * time.Millisecond) // the broker is about to start
				continue
			}
			if first && c.trySubscribe(filter, 1) == nil {
				close(subscribed)
				first = false
			}
			for open := true; open && ctx.Err() == nil; {
				select {
				case <-c.ended:
					open = false
				case <-ctx.Done():
				case <-time.After(20 * time.Millisecond):
				}
				c.mu.Lock()
				got := c.inbox
				c.inbox = nil
				c.mu.Unlock()
				g.mu.Lock()
				for _, m := range got {
					g.times[m.Payload]++
				}
				g.mu.Unlock()
			}
			c.close()
		}
	}()
	t.Cleanup(func() { cancel(); <-g.done })
	<-subscribed
	return g
}

// missing returns how many of n messages have not come, and how many came more than once.
func (g *gathering) missing(from string, n int) (missing, twice int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range n {
		switch k := g.times[fmt.Sprint(from, i)]; {
		case k == 0:
			missing++
		case k > 1:
			twice++
		}
	}
	return missing, twice
}

// publishSurely sends n messages one after the other, each until it is acknowledged.
func publishSurely(addr, topic, from string, n int, half func()) {
	var c *client
	for i := range n {
		if i == n/2 {
			half()
		}
		for {
			if c == nil {
				c, _ = tryConnect(who{Addr: addr, ID: "publisher " + from, Version: 5}) // nil when it fails
			}
			if c != nil && c.tryPublish(topic, fmt.Sprint(from, i), 1, false) == nil {
				break
			}
			if c != nil {
				c.drop()
				c = nil
			}
			time.Sleep(10 * time.Millisecond) // the broker is about to start
		}
	}
	if c != nil {
		c.close()
	}
}

// bridgeState asks a member about its bridge.
func bridgeState(t *testing.T, n *clustertest.Node) (state, runs string) {
	t.Helper()
	r := n.Admin(t.Context(), "bridge", "show", "--format=json")
	var answer struct {
		Table []map[string]any `json:"table"`
	}
	if err := json.Unmarshal([]byte(r.Stdout), &answer); err != nil || len(answer.Table) != 1 {
		return "", ""
	}
	return answer.Table[0]["state"].(string), answer.Table[0]["node"].(string)
}

// awaitBridge returns the member that runs the bridge, once it is connected and all agree.
func awaitBridge(t *testing.T, nodes []*clustertest.Node) (runs *clustertest.Node) {
	t.Helper()
	await(t, func() error {
		runs = nil
		for _, n := range nodes {
			state, at := bridgeState(t, n)
			switch {
			case state == "connected" && runs == nil:
				runs = n
			case state != "standby":
				return fmt.Errorf("%s says that the bridge is %q at %q", n.Name, state, at)
			}
		}
		if runs == nil {
			return fmt.Errorf("no member is connected")
		}
		return nil
	})
	return runs
}

// TestBridge: three members have the same bridge to another broker, with all topics both ways. Each
// message crosses once; while the member that runs the bridge is killed and then the remote broker is
// restarted, none is lost.
func TestBridge(t *testing.T) {
	t.Parallel()
	skipShort(t)
	t.Run("broker", func(t *testing.T) {
		remote := newNode(t, "remote")
		start(t, remote)
		bridgeCluster(t, remote.MQTT, func() {
			remote.Kill()
			start(t, remote)
		})
	})
	t.Run("mosquitto", func(t *testing.T) {
		if *bridged < 1000 {
			t.Skip("make soak does it, with -bridged 20000: it takes as long as the other one again")
		}
		remote, restart := startMosquitto(t)
		bridgeCluster(t, remote, restart)
	})
}

func bridgeCluster(t *testing.T, remote string, restart func()) {
	t.Helper()
	nodes := startCluster(t, 3, "plugins.vmq_bridge = on", "vmq_bridge.tcp.hq = "+remote,
		"vmq_bridge.tcp.hq.mqtt_version = 5", "vmq_bridge.tcp.hq.restart_timeout = 1", "vmq_bridge.tcp.hq.topic.1 = lab/* both 1")
	runs := awaitBridge(t, nodes)
	other := nodes[0]
	if runs == other {
		other = nodes[1]
	}
	there, here := gather(t, remote, "there", "lab/#"), gather(t, other.MQTT, "here", "lab/#")
	exchange := func(round string, n int, half func()) {
		t.Helper()
		a, b := "a"+round+" ", "b"+round+" "
		var wg sync.WaitGroup
		wg.Go(func() { publishSurely(other.MQTT, "lab/a", a, n, half) })
		wg.Go(func() { publishSurely(remote, "lab/b", b, n, func() {}) })
		wg.Wait()
		for _, g := range []*gathering{there, here} {
			await(t, func() error {
				ma, _ := g.missing(a, n)
				mb, _ := g.missing(b, n)
				if ma+mb > 0 {
					return fmt.Errorf("%s: %d of one direction and %d of the other are missing", round, ma, mb)
				}
				return nil
			})
			_, ta := g.missing(a, n)
			_, tb := g.missing(b, n)
			t.Logf("%s: %d and %d came more than once", round, ta, tb)
			if round == "quiet" && ta+tb > 0 {
				t.Errorf("%d and %d messages came more than once although nothing had failed", ta, tb)
			}
		}
	}
	exchange("quiet", *bridged/4, func() {})
	exchange("member", *bridged, func() { // its messages are sent when it is back
		runs.Kill()
		start(t, runs)
	})
	awaitBridge(t, nodes)
	exchange("remote", *bridged, restart)
}

// TestBridgeFromTheStart: a broker with a new bridge accepts no client before the bridge gets the
// clients' messages.
func TestBridgeFromTheStart(t *testing.T) {
	t.Parallel()
	skipShort(t)
	remote := newNode(t, "remote")
	start(t, remote)
	there := gather(t, remote.MQTT, "there", "lab/#")
	n := newNode(t, "n", "plugins.vmq_bridge = on", "vmq_bridge.tcp.hq = "+remote.MQTT, "vmq_bridge.tcp.hq.topic.1 = lab/* out 1")
	start(t, n)
	const messages = 20
	publishSurely(n.MQTT, "lab/a", "a", messages, func() {})
	await(t, func() error {
		if missing, _ := there.missing("a", messages); missing > 0 {
			return fmt.Errorf("%d of the first %d messages have not crossed", missing, messages)
		}
		return nil
	})
}

// startMosquitto runs mosquitto on a free port and returns its address. restart ends it as an operator
// does and starts it again, with the sessions that it had.
func startMosquitto(t *testing.T) (addr string, restart func()) {
	t.Helper()
	return startMosquittoWith(t, "persistence true\nmax_queued_messages 0\n")
}

// startMosquittoWith is startMosquitto with the given lines of configuration instead of persistence and unlimited queues.
func startMosquittoWith(t *testing.T, settings string) (addr string, restart func()) {
	t.Helper()
	program, err := exec.LookPath("mosquitto")
	if err != nil {
		program = "/usr/sbin/mosquitto" // not in every user's path
	}
	if _, err := os.Stat(program); err != nil {
		t.Skip("mosquitto is not installed (Debian package mosquitto)")
	}
	if addr, err = machine.FreeAddress(); err != nil {
		t.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(addr)
	dir := t.TempDir()
	file := filepath.Join(dir, "mosquitto.conf")
	text := fmt.Sprintf("listener %s %s\nallow_anonymous true\npersistence_location %s/\n%s", port, host, dir, settings)
	if os.Getuid() == 0 {
		text += "user root\n" // or it could not write into dir
	}
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	var cmd *exec.Cmd
	run := func() {
		cmd = exec.Command(program, "-c", file)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
	}
	end := func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended
		_ = cmd.Wait()
	}
	run()
	t.Cleanup(func() { end() })
	return addr, func() { end(); run() }
}

// TestSystemBridgeToMosquitto: with each protocol version, and with topics that go both ways, every message
// comes to each side once.
func TestSystemBridgeToMosquitto(t *testing.T) {
	t.Parallel()
	remote, _ := startMosquitto(t)
	const n = 100
	settings := []string{"plugins.vmq_bridge = on"}
	kinds := map[string]string{"v3": "3", "v4": "4", "v5": "5", "plain": "4"}
	for name, version := range kinds {
		key := "vmq_bridge.tcp." + name
		settings = append(settings, key+" = "+remote, key+".mqtt_version = "+version, key+".restart_timeout = 1", key+".topic.1 = "+name+"/* both 1")
	}
	node := newNode(t, "n", append(settings, "vmq_bridge.tcp.plain.try_private = off")...)
	start(t, node)
	for name := range kinds {
		t.Run(name, func(t *testing.T) {
			there, here := gather(t, remote, "there "+name, name+"/#"), gather(t, node.MQTT, "here "+name, name+"/#")
			await(t, func() error {
				r := node.Admin(t.Context(), "bridge", "show", "--format=csv")
				if !strings.Contains(r.Stdout, "\n"+name+","+remote+",connected,") {
					return fmt.Errorf("the bridge is not connected: %+v", r)
				}
				return nil
			})
			publishSurely(node.MQTT, name+"/a", "a", n, func() {})
			publishSurely(remote, name+"/b", "b", n, func() {})
			publishSurely(node.MQTT, name+"/a", "last", 1, func() {})
			publishSurely(remote, name+"/b", "last", 1, func() {})
			for side, g := range map[string]*gathering{"mosquitto": there, "this broker": here} {
				await(t, func() error {
					for _, from := range []string{"a", "b"} {
						if missing, _ := g.missing(from, n); missing > 0 {
							return fmt.Errorf("%d of %s are missing at %s", missing, from, side)
						}
					}
					return nil
				})
				for _, from := range []string{"a", "b"} {
					if _, twice := g.missing(from, n); twice > 0 {
						t.Errorf("%d of %s came to %s more than once", twice, from, side)
					}
				}
			}
		})
	}
}

// TestBridgesToEachOther: each of two brokers has a bridge to the other, on the same topics. A
// message that has crossed one of them does not return over the other.
func TestBridgesToEachOther(t *testing.T) {
	t.Parallel()
	for direction, times := range map[string]int{"out": 1, "in": 1, "both": 2} { // both have two ways to go
		t.Run(direction, func(t *testing.T) { bridgeEachOther(t, direction, times) })
	}
}

func bridgeEachOther(t *testing.T, direction string, times int) {
	t.Helper()
	addr, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	bridge := func(remote string) []string {
		return []string{
			"plugins.vmq_bridge = on", "vmq_bridge.tcp.other = " + remote, "vmq_bridge.tcp.other.mqtt_version = 5",
			"vmq_bridge.tcp.other.restart_timeout = 1", "vmq_bridge.tcp.other.topic.1 = lab/* " + direction + " 1",
		}
	}
	a := newNode(t, "a", bridge(addr)...)
	b, err := clustertest.New(clustertest.Config{Bin: bin(), Dir: filepath.Join(t.TempDir(), "b"), Name: "b@127.0.0.1", MQTT: addr, Settings: bridge(a.MQTT)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Kill)
	start(t, a)
	start(t, b)
	awaitBridge(t, []*clustertest.Node{a})
	awaitBridge(t, []*clustertest.Node{b})
	const n = 100
	atA, atB := gather(t, a.MQTT, "a", "lab/#"), gather(t, b.MQTT, "b", "lab/#")
	publishSurely(a.MQTT, "lab/a", "a", n, func() {})
	publishSurely(b.MQTT, "lab/b", "b", n, func() {})
	publishSurely(a.MQTT, "lab/a", "end", 1, func() {}) // behind any message that returned
	publishSurely(b.MQTT, "lab/b", "stop", 1, func() {})
	for name, g := range map[string]*gathering{"a": atA, "b": atB} {
		for from, count := range map[string]int{"a": n, "b": n, "end": 1, "stop": 1} {
			await(t, func() error {
				if missing, _ := g.missing(from, count); missing > 0 {
					return fmt.Errorf("%d of %s are missing at %s", missing, from, name)
				}
				return nil
			})
		}
		for i := range n {
			for _, from := range []string{"a", "b"} {
				g.mu.Lock()
				k := g.times[fmt.Sprint(from, i)]
				g.mu.Unlock()
				if k > times {
					t.Fatalf("%s%d came to %s %d times", from, i, name, k)
				}
			}
		}
	}
}

// TestBridgeToItself: its messages would return for ever.
func TestBridgeToItself(t *testing.T) {
	t.Parallel()
	n := newNode(t, "n", "plugins.vmq_bridge = on")
	start(t, n)
	for _, version := range []string{"3", "5"} {
		key := "vmq_bridge.tcp.self" + version
		if r := n.Admin(t.Context(), "set", key+".mqtt_version="+version, key+".topic.1=* both", key+"="+n.MQTT); r.Code != 0 {
			t.Fatal(r)
		}
	}
	await(t, func() error {
		r := n.Admin(t.Context(), "bridge", "show", "--format=csv")
		if strings.Count(r.Stdout, "is a node of this cluster") != 2 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}
