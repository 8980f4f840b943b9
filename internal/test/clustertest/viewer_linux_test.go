package clustertest_test

import (
	"context"
	"encoding/base64"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

var measureViewers = flag.Bool("viewer-cost", false, "run TestViewerCost, which takes about ten minutes")

// The limits for one request of a viewer.
const (
	maxAddedMB = 100
	maxTotalMB = 1024
	maxRunOn   = time.Second
)

// trimTime is how long an idle broker needs to return its free memory to the system. A request that came
// earlier would reuse that memory, and would appear cheaper than it is.
const trimTime = 7 * time.Second

// viewerRequest is a request over HTTP if it has a path, and otherwise a command of mqadmin, which uses gRPC.
type viewerRequest struct {
	name, path, command string
	// minBytes is the smallest size of a complete response.
	minBytes int64
	// refusal is the setting that the response must name, if the request is to be refused.
	refusal string
}

func viewerRequests() []viewerRequest {
	return []viewerRequest{
		{name: "queue/REST", path: "/api/v3/sessions/many/messages?limit=10000", minBytes: 150 << 20},
		{name: "queue/v1", path: "/api/v1/queue/show?client-id=many&--all", minBytes: 150 << 20},
		{name: "queue/console", path: "/console/client?id=many", minBytes: 50 * 256},
		{name: "queue/gRPC", command: "queue show client-id=many --all", minBytes: 150 << 20},
		{name: "queue/filter", path: "/api/v3/sessions/many/messages?filters=payload=~no-such-text"},
		{name: "queue/sessions", path: "/api/v3/sessions?fields=routing_key&filters=client_id=many&limit=10000", minBytes: 10_000},
		{name: "7MB/REST", path: "/api/v3/sessions/medium/messages", minBytes: 140 << 20},
		{name: "7MB/gRPC", command: "queue show client-id=medium", minBytes: 140 << 20},
		{name: "20MB/REST", path: "/api/v3/sessions/large/messages?fields=topic&fields=payload_size", minBytes: 300},
		{name: "20MB/v1", path: "/api/v1/queue/show?client-id=large", refusal: "admin.max_viewer_bytes"},
		{name: "20MB/console", path: "/console/client?id=large", minBytes: 8 * 256},
		{name: "20MB/gRPC", command: "queue show client-id=large payload=~no-such-text --topic"},
		{name: "120MB/REST", path: "/api/v3/sessions/huge/messages?fields=topic", refusal: "admin.max_viewer_message_size"},
		{name: "retained/REST", path: "/api/v3/retained?limit=10000", minBytes: 150 << 20},
		{name: "retained/gRPC", command: "retain show --all", minBytes: 150 << 20},
		{name: "events/v1", path: "/api/v1/events", minBytes: 60 << 20},
		{name: "events/console", path: "/console/events", minBytes: 2 << 20},
		{name: "events/gRPC", command: "events", minBytes: 60 << 20},
	}
}

// TestViewerCost measures single requests of a viewer on real broker processes: the memory that each adds, and
// how long the brokers keep working after the caller has hung up. The first node has the queues and the
// events. Each request goes to that node, and then to the other one.
func TestViewerCost(t *testing.T) {
	if !*measureViewers {
		t.Skip("needs -viewer-cost; `make soak` runs it")
	}
	lab := newViewerLab(t)
	for _, r := range viewerRequests() {
		for i, n := range lab.nodes {
			t.Run(fmt.Sprintf("%s/n%d", r.name, i+1), func(t *testing.T) { lab.measureMemory(t, n, r) })
		}
	}
	folded := "(?i)" + strings.Repeat(`[B-\x{1E942}]`, 9) + strings.Repeat(".{1000}", 8) + "no-such-text"
	for _, r := range []viewerRequest{
		{name: "regexp", path: "/api/v3/sessions/medium/messages?filters=payload=~" + url.QueryEscape(folded)},
		{name: "regexp-sessions", path: "/api/v3/sessions?filters=client_id=many&filters=routing_key=~" + url.QueryEscape(folded)},
		{name: "events", path: "/console/events"},
	} {
		for i, n := range lab.nodes {
			t.Run(fmt.Sprintf("hang-up/%s/n%d", r.name, i+1), func(t *testing.T) { lab.measureRunOn(t, n, r) })
		}
	}
}

// viewerLab is a cluster of two nodes with large queues, retained messages and events.
type viewerLab struct {
	nodes       []*clustertest.Node
	grpcAddress map[*clustertest.Node]string
	caFile, key string
	browser     *http.Client // is logged in to the console
}

func newViewerLab(t *testing.T) *viewerLab {
	t.Helper()
	ca := certtest.NewCA()
	cert, key := ca.Issue("localhost").Files(t)
	lab := &viewerLab{caFile: ca.File(t), grpcAddress: map[*clustertest.Node]string{}}
	for _, name := range []string{"n1", "n2"} {
		address, err := machine.FreeAddress()
		if err != nil {
			t.Fatal(err)
		}
		n := newNode(t, name, "max_client_id_size = 65535", "max_offline_messages = -1", "events.kept = 10000",
			"listener.http.default.http_modules = [vmq_http_mgmt_api,rest_api,console]",
			"admin.listener = "+address, "admin.certfile = "+cert, "admin.keyfile = "+key)
		start(t, n)
		lab.nodes, lab.grpcAddress[n] = append(lab.nodes, n), address
	}
	owner := lab.nodes[0]
	if err := lab.nodes[1].Join(t.Context(), owner); err != nil {
		t.Fatal(err)
	}
	awaitMembers(t, lab.nodes...)
	lab.key = strings.TrimSpace(owner.Admin(t.Context(), "api-key", "create", "role=viewer").Stdout)
	fillStores(t, owner)
	for _, n := range lab.nodes { // after a restart the queues are only on disk
		if err := n.Stop(time.Minute); err != nil {
			t.Fatal(err)
		}
		start(t, n)
		awaitMembers(t, lab.nodes...)
	}
	fillEvents(t, owner)
	jar, _ := cookiejar.New(nil) // it fails only for options
	lab.browser = &http.Client{Jar: jar}
	resp, err := lab.browser.PostForm("http://"+owner.HTTP+"/console/login", url.Values{"key": {lab.key}})
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("logging in to the console: %v, %v", resp, err)
	}
	resp.Body.Close()
	time.Sleep(trimTime)
	return lab
}

// fillStores queues messages of several sizes. The retained messages make the heap large, and with it the
// garbage that the collector tolerates.
func fillStores(t *testing.T, n *clustertest.Node) {
	t.Helper()
	c, err := mqtttest.Dial(t.Context(), n.MQTT)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	send := func(p packet.Packet) {
		if _, err := mqtttest.Ask[packet.Packet](c, p); err != nil {
			t.Fatal(err)
		}
	}
	send(&packet.Connect{Version: 4, ClientID: "publisher", CleanStart: true})
	// Half of each payload is random. The store compresses such a message, so reading it takes two buffers.
	text := func(size int) []byte {
		random := make([]byte, size*3/8)
		rand.NewChaCha8([32]byte{}).Read(random)
		return append(base64.StdEncoding.AppendEncode(nil, random), strings.Repeat("a", size/2)...)
	}
	for _, q := range []struct {
		name        string
		count, size int
	}{{"many", 2000, 100 << 10}, {"medium", 22, 7 << 20}, {"large", 8, 20 << 20}, {"huge", 1, 120 << 20}} {
		subscriber := connect(t, who{Addr: n.MQTT, ID: q.name, Version: 4, Durable: true})
		subscriber.subscribe(t, q.name, 1)
		subscriber.close()
		awaitSession(t, n, q.name, offline(n, 0))
		payload := text(q.size)
		for range q.count {
			send(&packet.Publish{Topic: q.name, PacketID: 1, QoS: 1, Payload: payload})
		}
	}
	payload := text(1_000_000)
	for i := range 170 {
		send(&packet.Publish{Topic: fmt.Sprint("retained/", i), PacketID: 1, QoS: 1, Retain: true, Payload: payload})
	}
}

// fillEvents connects clients with ids of 5 KB. JSON and HTML must escape each character of the ids.
func fillEvents(t *testing.T, n *clustertest.Node) {
	t.Helper()
	for i := range 4000 {
		hello := &packet.Connect{Version: 4, CleanStart: true, ClientID: strconv.Itoa(i) + strings.Repeat("\u200b<", 1250)}
		if _, err := exchange(n, hello, nil); err != nil {
			t.Fatal(err)
		}
	}
}

// responseTail counts the bytes of a response and keeps the last ones.
type responseTail struct {
	size int64
	last []byte
}

func (w *responseTail) Write(b []byte) (int, error) {
	const kept = 1000
	w.size += int64(len(b))
	w.last = append(w.last, b[max(len(b)-kept, 0):]...)
	w.last = w.last[max(len(w.last)-kept, 0):]
	return len(b), nil
}

func (lab *viewerLab) send(ctx context.Context, n *clustertest.Node, r viewerRequest, out *responseTail) error {
	if r.command != "" {
		_, port, _ := net.SplitHostPort(lab.grpcAddress[n])
		args := append(strings.Fields(r.command), "--format=jsonl", "--timeout=5m", "--address=localhost:"+port, "--cacert="+lab.caFile)
		cmd := exec.CommandContext(ctx, filepath.Join(n.Bin, "mqadmin"), args...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "MQADMIN_TOKEN="+lab.key), out, out
		return cmd.Run()
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTP+r.path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("X-Api-Key", lab.key)
	resp, err := lab.browser.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err = io.Copy(out, resp.Body); err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("status %d", resp.StatusCode)
	}
	return err
}

func (lab *viewerLab) measureMemory(t *testing.T, entry *clustertest.Node, r viewerRequest) {
	for _, n := range lab.nodes { // a heap profile starts with a collection, after which the broker knows how much it can return
		if r := n.Admin(t.Context(), "node", "profile", "heap", "file=-"); r.Code != 0 {
			t.Fatal(r.Stderr)
		}
	}
	time.Sleep(trimTime)
	var before []int
	for _, n := range lab.nodes {
		if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.PID()), []byte("5"), 0); err != nil { // resets VmHWM
			t.Skip("cannot reset the peak memory of a process:", err)
		}
		before = append(before, memoryMB(t, n, "VmRSS"))
	}
	var out responseTail
	began := time.Now()
	err := lab.send(t.Context(), entry, r, &out)
	if r.refusal == "" && (err != nil || out.size < r.minBytes) || !strings.Contains(string(out.last), r.refusal) {
		t.Errorf("error %v after %d bytes, which end with %s", err, out.size, out.last)
	}
	report := fmt.Sprintf("%d KB in %v", out.size>>10, time.Since(began).Round(time.Millisecond))
	for i, n := range lab.nodes {
		peak := memoryMB(t, n, "VmHWM")
		report += fmt.Sprintf("; n%d %d%+d MB", i+1, before[i], peak-before[i])
		if peak-before[i] > maxAddedMB || peak > maxTotalMB {
			t.Errorf("the memory of %s grew from %d to %d MB", n.Name, before[i], peak)
		}
	}
	t.Log(report)
}

// measureRunOn hangs up at several points of a request, and measures the CPU time that each broker uses afterwards.
// On a machine with a free core that is how long the work continues; the time on the clock depends on other processes.
func (lab *viewerLab) measureRunOn(t *testing.T, entry *clustertest.Node, r viewerRequest) {
	var longest time.Duration
	interrupted := 0
	for _, after := range []time.Duration{5 * time.Millisecond, 50 * time.Millisecond, 2 * time.Second} {
		ctx, cancel := context.WithTimeout(t.Context(), after)
		var out responseTail
		if err := lab.send(ctx, entry, r, &out); ctx.Err() != nil {
			interrupted++
		} else if err != nil {
			t.Errorf("%v: %s", err, out.last)
		}
		cancel()
		before := []time.Duration{cpuTime(t, lab.nodes[0]), cpuTime(t, lab.nodes[1])}
		time.Sleep(4 * maxRunOn)
		for i, n := range lab.nodes {
			longest = max(longest, cpuTime(t, n)-before[i])
		}
	}
	t.Logf("%d requests were interrupted; a broker used at most %v of CPU afterwards", interrupted, longest)
	if interrupted == 0 || longest > maxRunOn {
		t.Fail()
	}
}

func memoryMB(t *testing.T, n *clustertest.Node, field string) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	if err != nil {
		t.Fatal(err)
	}
	kb, _ := strconv.Atoi(string(regexp.MustCompile(field + `:\s*(\d+)`).FindSubmatch(status)[1]))
	return kb >> 10
}

func cpuTime(t *testing.T, n *clustertest.Node) time.Duration {
	t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.PID()))
	if err != nil {
		t.Fatal(err)
	}
	const tick = 10 * time.Millisecond
	fields := strings.Fields(string(stat))
	user, _ := strconv.Atoi(fields[13])
	system, _ := strconv.Atoi(fields[14])
	return time.Duration(user+system) * tick
}
