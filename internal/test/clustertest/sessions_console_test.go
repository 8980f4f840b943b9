package clustertest_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

// fewSessions are enough to check the pages. Their cost is only limited with more, as a measurement.
const fewSessions = 2000

var manySessions = flag.Int("sessions", fewSessions, "sessions that the console's pages are measured with")

// leaveSessions makes durable sessions, each with a subscription, and disconnects their clients.
func leaveSessions(t *testing.T, n *clustertest.Node, count int) {
	t.Helper()
	var group errgroup.Group
	var next atomic.Int64
	for range 256 { // so many share a write to the disk
		group.Go(func() error {
			for i := next.Add(1); i <= int64(count); i = next.Add(1) {
				if err := leaveSession(n.MQTT, fmt.Sprintf("device-%06d", i), fmt.Sprintf("device/%d/cmd", i)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
}

func leaveSession(addr, id, filter string) error {
	c, err := mqtttest.Dial(context.Background(), addr)
	if err != nil {
		return err
	}
	defer c.Close()
	c.Timeout = 5 * patience
	if _, err := c.Connect(&packet.Connect{Version: packet.V311, ClientID: id, KeepAlive: 60}); err != nil {
		return err
	}
	if err := c.Subscribe(filter, 1); err != nil {
		return err
	}
	return c.Send(&packet.Disconnect{})
}

// processorTime returns the CPU time of a process.
func processorTime(t *testing.T, pid int) time.Duration {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Skip("needs /proc, to measure processor time")
	}
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+2:]))
	const perSecond, userTime = 100, 11 // ticks; the next field is that of the system
	user, _ := strconv.Atoi(fields[userTime])
	system, _ := strconv.Atoi(fields[userTime+1])
	return time.Duration(user+system) * time.Second / perSecond
}

// share is the part of a processor that something takes which costs so much in each period.
func share(cost, period time.Duration) string {
	return fmt.Sprintf("%.2f %%", 100*cost.Seconds()/period.Seconds())
}

// TestConsoleOfManySessions measures the pages in processor time, which a busy machine changes
// little. Those that the script keeps current may take a hundredth of a processor, and so may
// mqadmin top.
func TestConsoleOfManySessions(t *testing.T) {
	t.Parallel()
	skipShort(t)
	isMeasurement := *manySessions > fewSessions
	n := newNode(t, "n1", "listener.http.default.http_modules = [console]")
	start(t, n)
	leaveSessions(t, n, *manySessions)
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	browser := &http.Client{Jar: jar, Timeout: patience}
	base := "http://" + n.HTTP + "/console/"
	resp, err := browser.PostForm(base+"login", url.Values{"key": {createKey(t, n)}})
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp, err)
	}
	resp.Body.Close()
	last := fmt.Sprintf("device-%06d", *manySessions)
	for _, p := range []struct {
		path, want string
		every      time.Duration // in which the script asks again; 0: it does not
	}{
		{"", "1 of 1 node", 5 * time.Second},
		{"clients", "device-000001", 10 * time.Second},
		{"clients?q=" + last, last, 0},
		{"clients?q=nobody", "No clients match this filter", 0},
		{"clients?q=1&by=user", "No clients match this filter", 0},
		{"clients?order=waiting", "device-", 0},
		{"clients?q=device/7/cmd&by=topic", "device-000007", 0},
		{"client?id=" + last, "device/", 5 * time.Second},
		{"topics", "device/", 0},
		{"topics?topic=device/7/cmd", "device-000007", 0},
		{"nodes", "listener.tcp.default", 5 * time.Second},
	} {
		times := 2
		if isMeasurement {
			times = 20
		}
		var took []time.Duration
		before := processorTime(t, n.PID())
		for range times {
			begin := time.Now()
			resp, err := browser.Get(base + p.path)
			if err != nil {
				t.Fatal(err)
			}
			b, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err != nil || !bytes.Contains(b, []byte(p.want)) {
				t.Fatalf("%s lacks %q: %v %s", p.path, p.want, err, b)
			}
			took = append(took, time.Since(begin))
		}
		cost := (processorTime(t, n.PID()) - before) / time.Duration(times)
		text := fmt.Sprintf("%-32s %8v, %8v of a processor", "/console/"+p.path, median(took).Round(100*time.Microsecond), cost)
		limit := 300 * time.Millisecond
		if p.every > 0 {
			limit = p.every / 100
			text += ", " + share(cost, p.every) + " while it is open"
		}
		t.Log(text)
		if isMeasurement && cost > limit*slowdown {
			t.Errorf("/console/%s takes %v of a processor, more than %v", p.path, cost, limit)
		}
	}
	if !isMeasurement {
		return
	}
	const rounds, interval = 3, 2 * time.Second // as top has it
	before := processorTime(t, n.PID())
	time.Sleep(rounds * interval)
	idle := processorTime(t, n.PID()) - before
	before = processorTime(t, n.PID())
	for range rounds {
		if r := n.Admin(t.Context(), "top", "--once", "--interval="+interval.String()); r.Code != 0 {
			t.Fatal(r)
		}
	}
	cost := (processorTime(t, n.PID()) - before - idle) / rounds
	t.Logf("%-32s %8v, %8v of a processor, %s while it is open", "mqadmin top", interval, cost, share(cost, interval))
	if cost > interval/100*slowdown {
		t.Errorf("top takes %v of a processor in %v", cost, interval)
	}
}
