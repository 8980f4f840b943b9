package hostile

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/brokertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// patience bounds every single wait.
const patience = 20 * time.Second * clustertest.Slowdown

// server is a whole broker in the test's own process, so that its goroutines
// and its memory can be looked at.
type server struct {
	t                *testing.T
	addr, http, logs string
}

// serve runs a broker until the end of the test. It must not have caught a
// panic by then.
func serve(t *testing.T, settings ...string) *server {
	t.Helper()
	dir := t.TempDir()
	s := &server{t: t, logs: filepath.Join(dir, "log")}
	for _, addr := range []*string{&s.addr, &s.http} {
		free, err := machine.FreeAddress()
		if err != nil {
			t.Fatal(err)
		}
		*addr = free
	}
	acl := filepath.Join(dir, "acl")
	if err := os.WriteFile(acl, []byte("topic #\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	lines := append([]string{
		"data_dir = " + filepath.Join(dir, "data"), "run_dir = " + filepath.Join(dir, "run"), "log_dir = " + s.logs,
		"allow_anonymous = on", "plugins.vmq_passwd = off", "vmq_acl.acl_file = " + acl, "listener.max_connections = infinity",
		"listener.tcp.default = " + s.addr, "listener.http.default = " + s.http, "listener.vmq.clustering = 127.0.0.1:0",
		"log.console = off", "log.crash = on", "log.crash.file = " + s.crashLog(),
	}, settings...)
	t.Cleanup(s.uncrashed) // runs after the broker has stopped
	brokertest.Start(t, brokertest.Lines(lines...))
	return s
}

func (s *server) crashLog() string { return filepath.Join(s.logs, "crash.log") }

// uncrashed fails the test if a connection has panicked.
func (s *server) uncrashed() {
	s.t.Helper()
	if text, _ := os.ReadFile(s.crashLog()); len(text) > 0 {
		s.t.Errorf("the broker has caught a panic:\n%s", text)
	}
}

// metric reads one value from /metrics.
func (s *server) metric(name string) (int64, error) {
	r, err := http.Get("http://" + s.http + "/metrics")
	if err != nil {
		return 0, err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		key, _, _ = strings.Cut(key, "{")
		if key == "vernemq_"+name {
			v, err := strconv.ParseFloat(value, 64)
			return int64(v), err
		}
	}
	return 0, fmt.Errorf("no metric %s", name)
}

// usage has the resources that may leak.
type usage struct {
	goroutines int
	heap       int64 // live bytes, and those of stacks
}

func (u usage) String() string { return fmt.Sprintf("%d goroutines, %d KiB", u.goroutines, u.heap>>10) }

// measure collects garbage and counts the rest. It does not use MemStats.HeapAlloc, which includes
// all memory allocated since, much during a flood.
func measure() usage {
	runtime.GC()
	runtime.GC() // the second one frees the memory of finalizers and pools
	m := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(m)
	return usage{runtime.NumGoroutine(), int64(m[0].Value.Uint64() + m[1].Value.Uint64())}
}

// slack is the difference that is allowed without a leak: caches of the store, pools, idle workers,
// connections of /metrics.
const (
	slackGoroutines = 10 + netio.MaxIdleGoroutines
	slackHeap       = 4 << 20
)

// recovers waits until the resources are those before, within a tenth and slack.
func (s *server) recovers(before usage) {
	s.t.Helper()
	http.DefaultClient.CloseIdleConnections()
	var now usage
	err := poll.Within(patience, func() error {
		now = measure()
		switch {
		case now.goroutines > before.goroutines+before.goroutines/10+slackGoroutines:
		case now.heap > before.heap+before.heap/10+slackHeap:
		default:
			return nil
		}
		return fmt.Errorf("before: %v, afterwards: %v", before, now)
	})
	if err != nil {
		s.t.Error(err)
	}
	s.t.Logf("before: %v, afterwards: %v", before, now)
}

// quiet waits for the end of background work.
func (s *server) quiet(goroutines int) {
	s.t.Helper()
	if err := poll.Within(patience, func() error {
		if n := runtime.NumGoroutine(); n > goroutines+slackGoroutines {
			return fmt.Errorf("%d goroutines, before: %d", n, goroutines)
		}
		return nil
	}); err != nil {
		s.t.Error(err)
	}
}

// idle waits until no connection but those of the probe is open.
func (s *server) idle(open int64) {
	s.t.Helper()
	if err := poll.Within(patience, func() error {
		n, err := s.metric("total_active_connections")
		if err == nil && n != open {
			err = fmt.Errorf("%d connections are open, want %d", n, open)
		}
		return err
	}); err != nil {
		s.t.Fatal(err)
	}
}
