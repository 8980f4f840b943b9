package clustertest_test

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// A broker survives SIGHUP at any time, a reload fails for a broken file, and systemd learns of "node stop".
func TestBrokerAsService(t *testing.T) {
	t.Parallel()
	n := newNode(t, "n1", "shutdown_timeout = 200s")
	systemd, err := net.ListenPacket("unixgram", filepath.Join(n.Dir, "notify"))
	if err != nil {
		t.Skip("needs Unix datagram sockets:", err)
	}
	defer systemd.Close()
	cmd := exec.CommandContext(t.Context(), filepath.Join(n.Bin, "broker"), n.Args("console")...)
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+systemd.LocalAddr().String())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	awaitState := func(want string) {
		systemd.SetDeadline(time.Now().Add(patience))
		for buf, size := make([]byte, 4096), 0; !strings.HasPrefix(string(buf[:size]), want); {
			if size, _, err = systemd.ReadFrom(buf); err != nil {
				t.Fatalf("waiting for %q: %v", want, err)
			}
		}
	}
	awaitState("STATUS=opening the message store")
	cmd.Process.Signal(syscall.SIGHUP)
	awaitState("READY=1\nSTATUS=broker serves")

	acl := filepath.Join(n.Dir, "vmq.acl")
	for _, file := range []string{n.ConfigFile(), acl} {
		valid, _ := os.ReadFile(file)
		os.WriteFile(file, []byte(string(valid)+"broken\n"), 0o600)
		if r := n.Broker(t.Context(), "reload"); r.Code == 0 || !strings.Contains(r.Stderr, file) {
			t.Errorf("reload of a broken %s: %+v", file, r)
		}
		os.WriteFile(file, valid, 0o600)
		if r := n.Broker(t.Context(), "reload"); r.Code != 0 {
			t.Errorf("reload of a valid %s: %+v", file, r)
		}
	}

	n.Admin(t.Context(), "node", "stop")
	awaitState("STOPPING=1\nSTATUS=stopping\nEXTEND_TIMEOUT_USEC=210000000")
	cmd.Process.Signal(syscall.SIGHUP)
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}

// A node that fetches its message store is alive, but not ready.
func TestProbesDuringFetch(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2)
	n := nodes[1]
	c := connect(t, who{Addr: n.MQTT, ID: "away", Version: 5, Durable: true})
	c.subscribe(t, "jobs", 1)
	c.close()
	awaitSession(t, n, "away", offline(n, 0))
	publisher := connect(t, who{Addr: n.MQTT, ID: "publisher", Version: 5})
	for range 100 {
		publisher.publish(t, "jobs", strings.Repeat("x", 100_000), 1, false)
	}
	awaitCurrentCopies(t, n)
	expectOutput(t, n, "copy_rate", "set", "message_store.copy_rate=64KB", "--all")
	stop(t, n)
	os.RemoveAll(filepath.Join(n.DataDir(), "messages"))
	cmd := exec.CommandContext(t.Context(), filepath.Join(n.Bin, "broker"), n.Args("console")...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	for path, want := range map[string]int{"/health/ping": http.StatusOK, "/health": http.StatusServiceUnavailable} {
		await(t, func() error {
			if code, _, err := callHTTP(t.Context(), http.MethodGet, "http://"+n.HTTP+path, "", ""); code != want {
				return errors.Join(fmt.Errorf("%s has the status %d", path, code), err)
			}
			return nil
		})
	}
}

// awaitCurrentCopies waits for the second copies of a cluster of two.
func awaitCurrentCopies(t *testing.T, n *clustertest.Node) {
	await(t, func() error {
		if r := n.Admin(t.Context(), "cluster", "show", "--jq", ".members[].copy_state"); strings.Count(r.Stdout, "CURRENT") != 2 {
			return fmt.Errorf("the copies are not current: %+v", r)
		}
		return nil
	})
}
