package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/kit/brokertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
	"github.com/mqadmin/mqadmin/internal/test/vernemqtest"
)

// realNode is a broker of this process.
type realNode struct {
	dir, name string
	// firstLevel lets the node begin like one that was upgraded.
	firstLevel uint32

	running *brokertest.Running
}

func (n *realNode) socket() string { return filepath.Join(n.dir, "run", "s") }

func (n *realNode) file() string { return filepath.Join(n.dir, "broker.conf") }

// start runs the broker until the end of the test, and returns when it serves.
func (n *realNode) start(t *testing.T) {
	t.Helper()
	n.running = brokertest.StartAtLevel(t, brokertest.File(n.file(), nil), n.firstLevel)
}

// end stops the broker before the end of the test.
func (n *realNode) end(t *testing.T) {
	if err := n.running.Stop(); err != nil {
		t.Error(n.name, err)
	}
}

// newRealNode writes the configuration of a broker that listens on free ports.
func newRealNode(t *testing.T, i int, settings ...string) *realNode {
	t.Helper()
	dir, err := os.MkdirTemp("", "mq") // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	n := &realNode{dir: dir, name: fmt.Sprintf("n%d@127.0.0.1", i)}
	lines := append([]string{
		"nodename = " + n.name, "data_dir = " + dir + "/data", "run_dir = " + dir + "/run", "log_dir = " + dir + "/log", "admin.socket = " + n.socket(),
		"distributed_cookie = a-cookie-of-some-length", "listener.tcp.default = 127.0.0.1:0", "listener.vmq.clustering = 127.0.0.1:0",
		"listener.http.default = 127.0.0.1:0", "allow_anonymous = on", "plugins.vmq_passwd = off", "vmq_acl.acl_file = " + dir + "/acl",
		"metadata.leader_timeout = 10s", // on a busy machine, the default would cost a healthy cluster its leader
	}, settings...)
	for name, text := range map[string]string{n.file(): strings.Join(lines, "\n") + "\n", dir + "/acl": "topic #\n"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return n
}

// TestRealScript runs scripts against a cluster of three real brokers, which
// they share: each leaves it as it was. Scripts of files that begin with join_
// make the cluster; those with stop_ come later, because they end brokers, and
// those with alone_ last, when one is left of two.
func TestRealScript(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	ca, certs := certtest.NewCA(), t.TempDir()
	caFile, _ := ca.FilesIn(t, certs, "ca")
	for _, role := range []string{"viewer", "operator"} {
		ca.Issue(role, certtest.Unit(role)).FilesIn(t, certs, role)
	}
	ca.Issue("nobody").FilesIn(t, certs, "nobody")
	certFile, keyFile := ca.Issue("broker").Files(t)
	address, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	const grace = "netsplit_grace = 500ms"
	nodes := []*realNode{
		newRealNode(t, 1, grace, "admin.listener = "+address, "admin.certfile = "+certFile, "admin.keyfile = "+keyFile, "admin.cafile = "+caFile,
			"listener.http.default.http_modules = [console]"),
		newRealNode(t, 2, grace), newRealNode(t, 3, grace),
	}
	old := (&vernemqtest.VerneMQ{
		Retained: map[string]string{"old/1": "one", "old/2": "two"}, Username: "admin", Password: "secret", APIKey: "key",
		Sessions: []vernemqtest.Session{
			{ClientID: "old-1", Waiting: 3, Subscriptions: []message.Subscription{{Filter: "old/#", QoS: 1}}},
			{ClientID: "too-deep", Subscriptions: []message.Subscription{{Filter: strings.Repeat("a/", 20) + "#"}}},
		},
	}).Start(t)
	env := map[string]string{"ADMIN": address, "CERTS": certs, "VERNEMQ": old.Address, "VERNEMQ_API": old.API}
	if env["CLOSED"], err = machine.FreeAddress(); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		n.start(t)
	}
	env["CLUSTER"] = regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(run(t, nodes[0], "cluster", "show", "--wide"))
	for _, group := range []string{"join_", "", "stop_", "alone_"} {
		t.Run("scripts "+group, func(t *testing.T) { scripts(t, nodes, env, files(t, group)) })
	}
}

func scripts(t *testing.T, nodes []*realNode, vars map[string]string, list []string) {
	var mu sync.Mutex // one script at a time
	testscript.Run(t, testscript.Params{
		Files: list, RequireExplicitExec: true, RequireUniqueNames: true, UpdateScripts: os.Getenv("UPDATE_GOLDEN") != "",
		Setup: func(env *testscript.Env) error {
			mu.Lock()
			env.Defer(mu.Unlock)
			for i, n := range nodes {
				id := fmt.Sprint(i + 1)
				env.Setenv("NODE"+id, n.name)
				env.Setenv("SOCKET"+id, n.socket())
				env.Setenv("DIR"+id, n.dir)
			}
			for name, value := range vars {
				env.Setenv(name, value)
			}
			env.Setenv("GORACE", quickEnd)
			env.Setenv("MQADMIN_COMPLETION_TIMEOUT", "10s")
			env.Setenv("MQADMIN_SOCKET", nodes[0].socket())
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"code": exitCode, "makecert": makeCertificate,
			"until": repeatUntil, "worker": startWorker, "request": publishRequest,
			"ended": func(ts *testscript.TestScript, _ bool, args []string) { // waits until a broker has stopped
				for _, n := range nodes {
					if n.name == args[0] {
						ts.Check(n.running.Wait())
						return
					}
				}
				ts.Fatalf("no node %s", args[0])
			},
		},
	})
}

// repeatUntil runs a command until it succeeds, with -stdout=PATTERN until its output matches as well.
func repeatUntil(ts *testscript.TestScript, _ bool, args []string) {
	pattern, matched := strings.CutPrefix(args[0], "-stdout=")
	if matched {
		args = args[1:]
	}
	ts.Check(poll.Within(time.Minute, func() error {
		if err := ts.Exec(args[0], args[1:]...); err != nil || !matched {
			return err
		}
		if out := ts.ReadFile("stdout"); !regexp.MustCompile("(?m)" + pattern).MatchString(out) {
			return fmt.Errorf("%q does not match %s", out, pattern)
		}
		return nil
	}))
}

// files returns the scripts whose names begin with group, or for "" those without a group.
func files(t *testing.T, group string) []string {
	all, err := filepath.Glob(filepath.Join("testdata", "real", "*.txtar"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(all, func(f string) bool {
		before, _, grouped := strings.Cut(filepath.Base(f), "_")
		return grouped != (group != "") || grouped && before+"_" != group
	})
}

// run runs one command line against a node and returns its output.
func run(t *testing.T, n *realNode, words ...string) string {
	t.Helper()
	var out strings.Builder
	if code := Run(t.Context(), append([]string{"mqadmin", "--socket", n.socket()}, words...), System{
		In: strings.NewReader(""), Out: &out, Err: &out, Getenv: func(string) string { return "" },
	}); code != 0 {
		t.Fatalf("%v: exit %d: %s", words, code, &out)
	}
	return out.String()
}

// makeCertificate writes a certificate for 127.0.0.1 and its key: makecert
// cert.pem key.pem.
func makeCertificate(ts *testscript.TestScript, _ bool, args []string) {
	c := certtest.SelfSigned("test", certtest.Hosts("localhost", "127.0.0.1"), certtest.ValidFor(100*365*24*time.Hour))
	ts.Check(c.Save(ts.MkAbs(args[0]), ts.MkAbs(args[1])))
}
