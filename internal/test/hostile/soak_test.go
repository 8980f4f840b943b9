package hostile

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

// TestProcess attacks a broker process, as it runs in production, at a steady rate, in turn with
// pauses. The latency of others is compared within the run, as the median over all turns of the
// quotient of the 99th percentiles.
func TestProcess(t *testing.T) {
	if !*soak {
		t.Skip("measures latency and memory of a process; with -soak (make soak) only")
	}
	n, err := clustertest.New(clustertest.Config{
		Bin: clustertest.Bin(), Dir: filepath.Join(t.TempDir(), "n1"), Name: "n1@127.0.0.1", Settings: []string{"listener.max_connections = infinity"},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := n.Start(ctx); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	source := randomness(t)
	fillWriteBuffers(t, n.MQTT)
	churn(t, n.MQTT, len(drops)*500)
	r := source(0)
	attack(t, n.MQTT, r.Uint64(), 5*time.Second)
	before := settledRSS(t, n.PID())
	files := openFiles(t, n.PID())
	p := startProbe(t, n.MQTT)
	var quotients []float64
	for range 9 {
		p.window()
		<-time.After(window)
		calm := p.window()
		said := attack(t, n.MQTT, r.Uint64(), window)
		attacked := p.window()
		quotients = append(quotients, float64(attacked)/float64(calm))
		t.Logf("p99 %v in quiet, %v beside %s", calm, attacked, said)
	}
	slices.Sort(quotients)
	t.Logf("p99 of others is %.1f × under attack (target 3 ×)", quotients[len(quotients)/2])
	churn(t, n.MQTT, 10_000)
	p.end(t)
	after := settledRSS(t, n.PID())
	t.Logf("RSS %d KiB before, %d KiB afterwards; %d and %d open files", before>>10, after>>10, files, openFiles(t, n.PID()))
	if after > before+before/10 {
		t.Errorf("RSS has grown by more than a tenth: %d KiB, %d KiB", before>>10, after>>10)
	}
	if now := openFiles(t, n.PID()); now > files+files/10+5 {
		t.Errorf("%d files are open, before: %d", now, files)
	}
	if err := n.Stop(patience); err != nil {
		t.Error(err)
	}
	if text, _ := os.ReadFile(filepath.Join(n.Dir, "log", "crash.log")); len(text) > 0 {
		t.Errorf("the broker has caught a panic:\n%s", text)
	}
}

// fillWriteBuffers writes 48 MiB to the message store and to the Raft log, and deletes them. The write buffers of both
// begin small and grow to 16 MiB with use, which would look like a leak.
func fillWriteBuffers(t *testing.T, addr string) {
	t.Helper()
	const topic = "filler"
	offline := mustJoin(t, addr, packet.Connect{Version: 4, ClientID: "filler"})
	subscribed(t, offline, topic, 1)
	offline.Close()
	pub := mustJoin(t, addr, packet.Connect{Version: 4, ClientID: "filler-pub", CleanStart: true})
	defer pub.Close()
	publish := func(payload []byte) {
		err := pub.Send(&packet.Publish{Topic: topic, QoS: 1, PacketID: 1, Retain: true, Payload: payload})
		if err == nil {
			_, err = mqtttest.Expect[*packet.Ack](pub)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for range 768 {
		publish(make([]byte, 64<<10))
	}
	publish(nil)
	mustJoin(t, addr, packet.Connect{Version: 4, ClientID: "filler", CleanStart: true}).Close()
}

// window is how long quiet and attack last in turn.
const window = 4 * time.Second

// rate is how many hostile connections begin per second: enough to be felt on
// two cores, not enough to be all that they do.
const rate = 400

// envAttack makes this program an attacker: address, seed and duration. In the probe's own process
// the attackers' goroutines would delay it, which could not be distinguished from an effect on the
// broker.
const envAttack = "MQADMIN_HOSTILE_ATTACK"

// attack runs an attacker for a while, and returns its report.
func attack(t *testing.T, addr string, seed uint64, d time.Duration) string {
	t.Helper()
	return runAlone(t, fmt.Sprintf("%s=%s %d %v", envAttack, addr, seed, d))
}

// runAlone runs this program as an attacker, that of envAttack at the lowest priority, and returns
// its report.
func runAlone(t *testing.T, env string) string {
	t.Helper()
	name, args := os.Args[0], []string(nil)
	if nice, err := exec.LookPath("nice"); err == nil && strings.HasPrefix(env, envAttack) {
		name, args = nice, []string{"-n", "19", os.Args[0]}
	}
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), env)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("the attacker: %v: %s", err, out)
	}
	return strings.TrimSpace(string(out))
}

// attackAlone is the attacker's process. It attacks at a steady rate and
// returns its exit code.
func attackAlone() int {
	var addr, last string
	var seed uint64
	if _, err := fmt.Sscan(os.Getenv(envAttack), &addr, &seed, &last); err != nil {
		fmt.Println(err)
		return 2
	}
	d, err := time.ParseDuration(last)
	if err != nil {
		fmt.Println(err)
		return 2
	}
	var packets, conns, failed atomic.Int64
	var wg sync.WaitGroup
	tick := time.NewTicker(time.Second / rate)
	defer tick.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); <-tick.C {
		r := rand.New(rand.NewPCG(seed, uint64(conns.Add(1))))
		wg.Go(func() {
			// The filter must not match the probe's topic. With a durable subscriber, each of the probe's messages
			// would rightly wait for the disk.
			n, err := molest(addr, "a/#", r)
			packets.Add(int64(n))
			if err != nil {
				failed.Add(1)
			}
		})
	}
	wg.Wait()
	fmt.Printf("%d connections that sent %d packets, %d not let in\n", conns.Load(), packets.Load(), failed.Load())
	if failed.Load() > 0 {
		return 1
	}
	return 0
}

// trimTime is the longest time for which an idle broker keeps its unused memory; see package tuning.
const trimTime = 135 * time.Second

// settledRSS returns the lowest resident memory of an idle process within trimTime, in bytes. With a shorter wait, the
// result would depend on whether the last load had a burst of messages.
func settledRSS(t *testing.T, pid int) int64 {
	t.Helper()
	least := residentBytes(t, pid)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for range trimTime / time.Second {
		<-tick.C
		least = min(least, residentBytes(t, pid))
	}
	return least
}

func residentBytes(t *testing.T, pid int) int64 {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Skipf("no /proc on this system: %v", err)
	}
	for line := range strings.Lines(string(text)) {
		var kib int64
		if _, err := fmt.Sscanf(line, "VmRSS: %d kB", &kib); err == nil {
			return kib << 10
		}
	}
	t.Fatal("no VmRSS")
	return 0
}

func openFiles(t *testing.T, pid int) int {
	t.Helper()
	list, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		t.Fatal(err)
	}
	return len(list)
}
