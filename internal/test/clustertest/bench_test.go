package clustertest_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// benchRun is "mqadmin bench" in the background.
type benchRun struct {
	*exec.Cmd
	stdout, stderr strings.Builder
}

type benchReport struct {
	Acknowledged, Received, Repeated, Reconnects int
	Lost                                         *int
}

func startBench(t *testing.T, args string) *benchRun {
	t.Helper()
	b := &benchRun{Cmd: exec.CommandContext(t.Context(), filepath.Join(bin(), "mqadmin"), strings.Fields("bench --format json "+args)...)}
	b.Stdout, b.Stderr = &b.stdout, &b.stderr
	if err := b.Start(); err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *benchRun) awaitReport(t *testing.T, code int) benchReport {
	t.Helper()
	b.Wait()
	t.Log(b.stdout.String(), b.stderr.String())
	var result struct{ Table []benchReport }
	if err := json.Unmarshal([]byte(b.stdout.String()), &result); err != nil || b.ProcessState.ExitCode() != code {
		t.Fatalf("%v, want exit code %d; decoding the report: %v", b.ProcessState, code, err)
	}
	return result.Table[0]
}

// watchBenchJobs subscribes to all jobs of "mqadmin bench". The result waits until the broker has taken that many.
func watchBenchJobs(t *testing.T, address string) (awaitJobs func(count int)) {
	t.Helper()
	var c *loadgen.Conn
	await(t, func() (err error) {
		c, err = loadgen.Dial(t.Context(), loadgen.Login{Address: address, Version: packet.V311, ID: "watcher", Filter: "mqadmin-bench/#", KeepAlive: patience})
		return err
	})
	return func(count int) {
		defer c.Disconnect()
		for range count {
			if _, err := c.Expect(packet.TypePublish); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func awaitNoSessions(t *testing.T, n *clustertest.Node) {
	t.Helper()
	await(t, func() error {
		if left, err := n.Sessions(t.Context()); err != nil || len(left) > 0 {
			return errors.Join(err, fmt.Errorf("sessions are left: %+v", left))
		}
		return nil
	})
}

func TestBenchIsExactWhileANodeOfThePairIsKilled(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, clustertest.PairSettings()...)
	await(t, func() error { return clustertest.CheckCopies(t.Context(), clustertest.CopyCurrent, nodes...) })
	awaitJobs := watchBenchJobs(t, nodes[1].MQTT)
	b := startBench(t, "--count 3000 --rate 2000 --job-time 20ms mqtt://"+nodes[0].MQTT+" mqtt://"+nodes[1].MQTT)
	awaitJobs(500)
	nodes[0].Kill()
	if r := b.awaitReport(t, 0); r.Acknowledged != 3000 || r.Received != 3000 || *r.Lost != 0 || r.Repeated != 0 || r.Reconnects < 15 {
		t.Error("want each job once, and half of the clients on a new connection")
	}
	awaitNoSessions(t, nodes[1])
}

func TestBenchDeletesItsSessionsAfterCtrlC(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1)[0]
	awaitJobs := watchBenchJobs(t, n.MQTT)
	b := startBench(t, "--for 1h --max-backlog 500 --job-time 1h mqtt://"+n.MQTT)
	awaitJobs(500)
	b.Process.Signal(os.Interrupt)
	if r := b.awaitReport(t, 130); r.Acknowledged > 500 || r.Lost != nil {
		t.Error("want a backlog within its limit, which is not reported as lost")
	}
	awaitNoSessions(t, n)
}

func TestSystemBenchReportsTheLossOfAKilledMosquitto(t *testing.T) {
	t.Parallel()
	pidFile := filepath.Join(t.TempDir(), "pid")
	address, restart := startMosquittoWith(t, "persistence false\nmax_queued_messages 0\npid_file "+pidFile+"\n")
	awaitJobs := watchBenchJobs(t, address)
	b := startBench(t, "--count 2000 --workers 2 --job-time 20ms --timeout 5s mqtt://"+address)
	awaitJobs(2000)
	text, _ := os.ReadFile(pidFile)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	if process, err := os.FindProcess(pid); err != nil || process.Kill() != nil {
		t.Fatalf("cannot kill mosquitto: %v", err)
	}
	restart()
	if r := b.awaitReport(t, 8); r.Acknowledged != 2000 || *r.Lost == 0 || r.Received+*r.Lost != 2000 {
		t.Error("want the backlog to be reported as lost")
	}
}

func TestBenchScripts(t *testing.T) {
	t.Parallel()
	ca := certtest.NewCA()
	cert, key := ca.Issue("broker").Files(t)
	env := map[string]string{"CA": ca.File(t), "PATH": bin()}
	for _, name := range []string{"TLS", "OLD", "CLOSED"} {
		var err error
		if env[name], err = machine.FreeAddress(); err != nil {
			t.Fatal(err)
		}
	}
	n := startCluster(t, 1, "allow_anonymous = off", "plugins.vmq_users = on", "plugins.vmq_acl = off", "max_message_size = 100000",
		"listener.ssl.default = "+env["TLS"], "listener.ssl.certfile = "+cert, "listener.ssl.keyfile = "+key,
		"listener.tcp.old = "+env["OLD"], "listener.tcp.old.allowed_protocol_versions = 3,4")[0]
	env["MQTT"], env["MQADMIN_SOCKET"] = n.MQTT, n.Socket()
	testscript.Run(t, testscript.Params{
		Dir: "testdata/bench", Cmds: map[string]func(*testscript.TestScript, bool, []string){"code": exitCode},
		Setup: func(e *testscript.Env) error {
			for name, value := range env {
				e.Setenv(name, value)
			}
			return nil
		},
	})
}
