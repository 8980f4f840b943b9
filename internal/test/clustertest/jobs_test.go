package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// expectJob runs a command line of mqadmin, and checks its exit code and that its output matches a pattern.
func expectJob(t *testing.T, n *clustertest.Node, line string, code int, pattern string) {
	t.Helper()
	r := n.Admin(t.Context(), strings.Fields(line)...)
	if r.Code != code || !regexp.MustCompile(pattern).MatchString(r.Stdout+r.Stderr) {
		t.Fatalf("%s: want exit code %d and %q, got %d:\n%s%s", line, code, pattern, r.Code, r.Stdout, r.Stderr)
	}
}

// awaitJob repeats a command line of mqadmin until its output contains a text.
func awaitJob(t *testing.T, n *clustertest.Node, line, text string) {
	t.Helper()
	await(t, func() error {
		if r := n.Admin(t.Context(), strings.Fields(line)...); !strings.Contains(r.Stdout, text) {
			return fmt.Errorf("%s: want %q, got %+v", line, text, r)
		}
		return nil
	})
}

// checkHealth runs doctor on a node through another one.
func checkHealth(ctx context.Context, through, on *clustertest.Node, members int) error {
	r, report := through.Admin(ctx, "doctor", "--node", on.Name, "--format", "api"), &pb.CheckClusterResponse{}
	if err := protojson.Unmarshal([]byte(r.Stdout), report); err != nil {
		return fmt.Errorf("doctor: %w: %+v", err, r)
	}
	if paths := members * members; r.Code != 0 || int(report.GetPathsWorking()) != paths {
		return fmt.Errorf("doctor: want exit code 0 and %d working paths, got %+v", paths, r)
	}
	return nil
}

func expectClosedPort(t *testing.T, n *clustertest.Node) {
	t.Helper()
	if conn, err := net.Dial("tcp", n.MQTT); err == nil {
		conn.Close()
		t.Fatalf("%s accepts connections", n.Name)
	}
}

// leaveOffline creates an offline session with a subscription to its own id.
func leaveOffline(t *testing.T, n *clustertest.Node, id, user string) {
	t.Helper()
	c := connect(t, who{Addr: n.MQTT, ID: id, Version: 5, Durable: true, User: user})
	c.subscribe(t, id, 1)
	c.close()
	awaitSession(t, n, id, offline(n, 0))
}

func TestJobs(t *testing.T) {
	t.Parallel()
	skipShort(t)
	nodes := startCluster(t, 3)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]

	t.Run("sessions by filter", func(t *testing.T) {
		ann := connect(t, who{Addr: n2.MQTT, ID: "ann-on", Version: 5, User: "ann"})
		bob := connect(t, who{Addr: n3.MQTT, ID: "bob-on", Version: 5, User: "bob"})
		leaveOffline(t, n3, "ann-off", "ann")
		expectJob(t, n1, "pub topic=ann-off message=m", 0, "Published 1 message of 1 byte")
		expectJob(t, n1, "session show user=ann offline_since>1h offline_since>2001-01-31", 0, "ann-off")
		expectJob(t, n1, "session disconnect peer_host=10.0.0.0/8", 0, "Nothing changed")
		expectJob(t, n1, "session disconnect peer_host=127.0.0.0/8 --dry-run", 0, "Would disconnect 2 clients")
		expectJob(t, n1, "session delete --offline-for 1h", 0, "Nothing changed")
		expectJob(t, n1, "session delete user=ann", 0, "Deleted 1 session with 1 queued message")
		expectJob(t, n1, "session disconnect -", 0, "Nothing changed")
		ann.alive(t)
		expectJob(t, n1, "session disconnect user=ann", 0, "Disconnected 1 client")
		ann.awaitEnd(t)
		bob.alive(t)
		cmd := exec.Command(filepath.Join(bin(), "mqadmin"), "--socket", n1.Socket(), "session", "disconnect", "-", "-c")
		cmd.Stdin = strings.NewReader("\ufeffbob-on\r\nunknown\r\n")
		if out, err := cmd.Output(); err != nil || !strings.HasPrefix(string(out), "Disconnected 1 client; deleted 1 session") {
			t.Fatalf("ids from stdin: %v: %s", err, out)
		}
	})

	t.Run("a client that returns keeps its session", func(t *testing.T) {
		ids := []string{"r1", "r2", "r3"}
		for _, id := range ids {
			leaveOffline(t, n2, id, "")
		}
		done := make(chan clustertest.Result)
		go func() { done <- n1.Admin(t.Context(), "session", "delete", "--offline-for", "1ms", "--rate", "1") }()
		awaitGone(t, n2, "r1") // all three have been selected by now
		back := connect(t, who{Addr: n3.MQTT, ID: "r3", Version: 5, Durable: true})
		if r := <-done; back.Present != strings.Contains(r.Stdout, "Deleted 2 sessions with 0 queued messages; skipped 1") {
			t.Fatalf("session present %v, but: %+v", back.Present, r)
		}
		back.alive(t)
		expectJob(t, n1, "session disconnect client_id=r3 -c", 0, "deleted 1 session")
	})

	t.Run("doctor and configuration", func(t *testing.T) {
		await(t, func() error { return checkHealth(t.Context(), n1, n2, len(nodes)) })
		expectJob(t, n1, "config diff", 0, "no differences")
		expectJob(t, n1, "set max_client_id_size=51 --all", 0, "")
		expectJob(t, n1, "config diff --format csv", 0, `max_client_id_size,file,n2@127.0.0.1,51,\d+,reset --global`)
		expectJob(t, n1, "config reset --global", 0, "")
		original, _ := os.ReadFile(n2.ConfigFile())
		write := func(more string) {
			os.WriteFile(n2.ConfigFile(), append(original[:len(original):len(original)], more...), 0o600)
		}
		write("max_inflight_messages = 7\nmax_plugin_events = 77\n")
		expectJob(t, n1, "config diff --format csv", 8, `max_inflight_messages,file,n2@127.0.0.1,\d+,7,reload`)
		expectJob(t, n2, "config reload", 0, `(?s)Changed 1 setting: max_inflight_messages = 7.*restarted to apply max_plugin_events`)
		expectJob(t, n2, "config reload", 0, "No setting changed")
		r := n1.Admin(t.Context(), "doctor", "--nagios")
		state, code := "WARNING", 1
		if strings.Contains(r.Stdout, "\ncritical: The disk of") { // that depends on the host
			state, code = "CRITICAL", 2
		}
		want := regexp.MustCompile(`(?s)^MQADMIN ` + state + `.*paths=9.*\nwarning: Settings differ between nodes: max_inflight_messages`)
		if r.Code != code || !want.MatchString(r.Stdout) {
			t.Fatalf("doctor --nagios: want %s, got %+v", state, r)
		}
		write("max_inflight_messages = many\n")
		expectJob(t, n2, "config reload", 2, `broker.conf:\d+`)
		write("")
		expectJob(t, n1, "config reload --all", 0, "Changed 1 setting")
	})

	t.Run("rebalance plan", func(t *testing.T) {
		for i := range 3 {
			connect(t, who{Addr: n2.MQTT, ID: fmt.Sprint("b", i), Version: 5})
		}
		expectJob(t, n1, "cluster rebalance --dry-run --format csv", 0, `n2@127.0.0.1,3,1,2`)
		expectJob(t, n1, "cluster rebalance --redirect nobody=x", 1, "not in the cluster")
	})

	t.Run("abort a drain", func(t *testing.T) {
		var clients []*client
		for i := range 60 {
			clients = append(clients, connect(t, who{Addr: n3.MQTT, ID: fmt.Sprint("d", i), Version: 5}))
		}
		countEnded := func() (n int) {
			for _, c := range clients {
				select {
				case <-c.ended:
					n++
				default:
				}
			}
			return n
		}
		startDrain := func() *exec.Cmd {
			before := countEnded()
			cmd := exec.CommandContext(t.Context(), filepath.Join(bin(), "mqadmin"), "--socket", n1.Socket(), "node", "drain", "--node", n3.Name, "--rate", "1")
			cmd.Stderr = &strings.Builder{}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			awaitJob(t, n3, "node cordon --dry-run", "already cordoned")
			await(t, func() error {
				if countEnded() == before {
					return errors.New("the drain has not disconnected a client")
				}
				return nil
			})
			return cmd
		}

		cmd := startDrain()
		cmd.Process.Signal(os.Interrupt)
		if cmd.Wait(); cmd.ProcessState.ExitCode() != 130 {
			t.Fatalf("after Ctrl-C: %v: %s", cmd.ProcessState, cmd.Stderr)
		}
		awaitJob(t, n3, "audit show --method DrainNode --format csv", "context canceled") // the entry is written when the call has ended
		expectClosedPort(t, n3)
		expectJob(t, n3, "node uncordon", 0, "Uncordoned")

		cmd = startDrain()
		expectJob(t, n3, "node uncordon", 0, "Uncordoned")
		if err := cmd.Wait(); err == nil || !strings.Contains(fmt.Sprint(cmd.Stderr), "the drain was aborted") {
			t.Fatalf("after uncordon: %v: %s", err, cmd.Stderr)
		}
		connect(t, who{Addr: n3.MQTT, ID: "d-new", Version: 5})
		expectJob(t, n1, "session disconnect client_id=~^d[-0-9]", 0, `Disconnected \d\d clients`) // most have stayed
		awaitJob(t, n3, "node cordon --dry-run", "it has 0 connected clients")
	})

	t.Run("drain and restart", func(t *testing.T) {
		leaveOffline(t, n3, "kept", "ann")
		c := connect(t, who{Addr: n3.MQTT, ID: "drained", Version: 5})
		expectJob(t, n3, "node cordon", 0, "Cordoned n3.*1 connected client")
		c.alive(t)
		expectJob(t, n1, "node drain --node "+n3.Name, 0, "disconnected 1 client")
		if reason := c.awaitEnd(t); reason != 0x9C {
			t.Errorf("reason %#x", reason)
		}
		stop(t, n3)
		expectJob(t, n1, "node cordon --node "+n3.Name, 5, "n3@")
		expectJob(t, n1, "cluster remove --dry-run node="+n3.Name, 0, "1 durable session .*second copy")
		expectJob(t, n1, "cluster remove --yes node="+n2.Name, 5, "not a majority")
		start(t, n3)
		awaitMembers(t, nodes...)
		expectClosedPort(t, n3)
		expectJob(t, n3, "node drain", 0, "Nothing changed")
		expectJob(t, n3, "node uncordon", 0, "Uncordoned")
		expectJob(t, n1, "session delete --offline-for 1ms user=ann", 0, "Deleted 1 session")
		leaveOffline(t, n3, "moved", "ann")
	})

	t.Run("remove", func(t *testing.T) {
		expectJob(t, n1, "pub topic=moved message=m", 0, "Published")
		expectJob(t, n1, "cluster remove --yes node="+n3.Name, 0, "moved 1 durable session with 1 queued message")
		<-n3.Exited()
		expectJob(t, n1, "cluster remove --yes node="+n3.Name, 0, "Nothing changed")
		expectJob(t, n1, "session delete user=ann --offline-for 1ms", 0, "Deleted 1 session with 1 queued message")
		start(t, n3)
		expectClosedPort(t, n3)
		expectJob(t, n3, "node safe-to-stop", 0, "It is safe to stop")
		expectJob(t, n3, "node safe-to-stop --reserve", 0, "It is safe to stop")
		expectJob(t, n3, "node uncordon", 1, "--standalone")
		expectJob(t, n3, "cluster leave --cancel", 1, "was removed")
		expectJob(t, n3, "cluster join discovery-node="+n1.Discovery(), 0, "")
		expectJob(t, n3, "node uncordon", 0, "Uncordoned")
		connect(t, who{Addr: n3.MQTT, ID: "again", Version: 4})

		n3.Kill()
		await(t, func() error {
			if r := n1.Admin(t.Context(), "cluster", "remove", "--yes", "node="+n3.Name); r.Code != 0 {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
		start(t, n3)
		if _, err := tryConnect(who{Addr: n3.MQTT, ID: "alone", Version: 5}); err == nil {
			t.Error("a node that was removed while it was down serves clients")
		}
	})
}

func TestRepeatedStopNeedsEvidence(t *testing.T) {
	t.Parallel()
	skipShort(t)
	n := startCluster(t, 1)[0]
	expectJob(t, n, "node stop", 0, "Done")
	<-n.Exited()
	expectJob(t, n, "node stop", 0, "nothing changed")

	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(n.Socket()); err != nil { // the broker is running, but unreachable
		t.Fatal(err)
	}
	expectJob(t, n, "node stop", 5, "cannot reach")
}
