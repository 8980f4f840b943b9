package clustertest_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"unicode"

	"github.com/rogpeppe/go-internal/testscript"
	"google.golang.org/grpc/metadata"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// TestAdminScripts runs mqadmin's lines about sessions, subscriptions and retained messages against
// a cluster of three, which all scripts share, and then against the rest of it without a majority.
func TestAdminScripts(t *testing.T) {
	t.Parallel()
	skipShort(t)
	// With a short netsplit_grace, a node that is slow on a busy machine would count as down and lose its clean sessions.
	nodes := startCluster(t, 3, "max_client_id_size = 65535", "allow_register_during_netsplit = on", "allow_subscribe_during_netsplit = on")
	s := &adminScripts{nodes: nodes, clients: map[string]*client{}}
	t.Cleanup(s.close)
	t.Run("together", func(t *testing.T) { s.run(t, "testdata/script") })
	t.Run("crowd", func(t *testing.T) { crowd(t, nodes) })
	t.Run("trace", func(t *testing.T) { followed(t, nodes) })
	far := connect(t, who{Addr: nodes[2].MQTT, ID: "far", Version: 5, Durable: true})
	far.publish(t, "kept/x", "y", 1, true)
	await(t, func() error { return hasRetained(t.Context(), nodes[0], "kept/x") })
	far.subscribe(t, "far/#", 1)
	far.close()
	nodes[2].Kill()
	t.Run("one away", func(t *testing.T) { s.run(t, "testdata/away") })
	nodes[1].Kill()
	t.Run("alone", func(t *testing.T) { s.run(t, "testdata/alone") })
}

// hasRetained returns nil once a node has the retained message of a topic. Publishers do not wait
// for a node that was unreachable for longer than netsplit_grace, as on a busy machine; it catches
// up only while the others are there.
func hasRetained(ctx context.Context, n *clustertest.Node, topic string) error {
	if r := n.Admin(ctx, "retain", "show", "--topic="+topic); !strings.Contains(r.Stdout, topic) {
		return fmt.Errorf("%s has no message of %s: %+v", n.Name, topic, r)
	}
	return nil
}

// crowd makes 10,000 calls at once, of which every third is for another member
// and every hundredth asks all of them. Each is answered, and clients go on.
func crowd(t *testing.T, nodes []*clustertest.Node) {
	conn, err := nodes[0].DialAdmin()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var wg sync.WaitGroup
	for i := range 10_000 {
		wg.Go(func() {
			var err error
			switch n := pb.NewNodeServiceClient(conn); {
			case i%100 == 0:
				_, err = pb.NewClusterServiceClient(conn).ShowCluster(t.Context(), &pb.ShowClusterRequest{})
			case i%3 == 0:
				_, err = n.PingNode(metadata.AppendToOutgoingContext(t.Context(), "mqadmin-node", nodes[1].Name), &pb.PingNodeRequest{})
			default:
				_, err = n.PingNode(t.Context(), &pb.PingNodeRequest{})
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	c, err := tryConnect(who{Addr: nodes[0].MQTT, ID: "in-the-crowd", Version: 5})
	if err != nil {
		t.Error(err)
	} else {
		c.drop()
	}
	wg.Wait()
}

// adminScripts has the cluster and clients of the scripts.
type adminScripts struct {
	nodes   []*clustertest.Node
	mu      sync.Mutex // guards clients
	clients map[string]*client
}

func (s *adminScripts) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.clients {
		c.drop()
	}
}

func (s *adminScripts) run(t *testing.T, dir string) {
	t.Helper()
	testscript.Run(t, testscript.Params{
		Dir:                 dir,
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("PATH", bin()+string(os.PathListSeparator)+env.Getenv("PATH"))
			env.Setenv("MQADMIN_SOCKET", s.nodes[0].Socket())
			env.Setenv("MQADMIN_COMPLETION_TIMEOUT", "10s")
			for i, n := range s.nodes {
				env.Setenv(fmt.Sprintf("SOCKET%d", i+1), n.Socket())
			}
			for i, word := range []string{strings.Repeat("\x1b[2J\n\u202e", 8180), strings.Repeat("\x1b[2J\u202e\t", 8180)} {
				env.Setenv([]string{"HOSTILE_TOPIC", "HOSTILE_ID"}[i], word)
			}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"code": exitCode, "client": s.client, "publish": s.publish, "ended": s.ended, "await": s.await, "lines": countLines, "clean": clean,
		},
	})
}

// exitCode runs a command and checks its exit code: code 2 mqadmin cluster join.
func exitCode(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: code n command [args]")
	}
	got := "0"
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		e, ok := err.(interface{ ExitCode() int })
		if !ok {
			ts.Fatalf("%v", err)
		}
		got = strconv.Itoa(e.ExitCode())
	}
	if got != args[0] {
		ts.Fatalf("exit code %s, want %s", got, args[0])
	}
}

// countLines checks how many lines a file, stdout or stderr has: lines 5 stdout.
func countLines(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: lines n file")
	}
	if got := strings.Count(ts.ReadFile(args[1]), "\n"); strconv.Itoa(got) != args[0] {
		ts.Fatalf("%s has %d lines, want %s", args[1], got, args[0])
	}
}

// clean runs a command in every format. Nothing that it prints may steer a
// terminal, and where rows are counted each is one line: clean {rows|-} command.
func clean(ts *testscript.TestScript, _ bool, args []string) {
	// Number of lines besides the rows of a table.
	for format, frame := range map[string]int{"human": 4, "csv": 1, "json": 0, "jsonl": 0, "yaml": -1} {
		ts.Check(ts.Exec(args[1], append(slices.Clone(args[2:]), "-o", format)...))
		out := ts.ReadFile("stdout")
		if format == "csv" {
			out = strings.ReplaceAll(out, "\r\n", "\n")
		}
		for _, r := range out + ts.ReadFile("stderr") {
			if r != '\n' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) || r == unicode.ReplacementChar) {
				ts.Fatalf("%s: %q is printed", format, r)
			}
		}
		rows, err := strconv.Atoi(args[0])
		if err == nil && frame >= 0 && strings.Count(out, "\n") != rows+frame {
			ts.Fatalf("%s: %d lines for %d rows", format, strings.Count(out, "\n"), rows)
		}
	}
}

// client connects a client and subscribes: client id node {clean|durable}
// [filter]...
func (s *adminScripts) client(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 3 {
		ts.Fatalf("usage: client id node {clean|durable} [filter]...")
	}
	n, err := strconv.Atoi(args[1])
	ts.Check(err)
	c, err := tryConnect(who{Addr: s.nodes[n-1].MQTT, ID: args[0], User: args[0], Version: 5, Durable: args[2] == "durable"})
	if neg {
		if err == nil {
			ts.Fatalf("%.40q was let in", args[0])
		}
		return
	}
	ts.Check(err)
	s.mu.Lock()
	s.clients[args[0]] = c
	s.mu.Unlock()
	for _, filter := range args[3:] {
		ts.Check(c.trySubscribe(filter, 1))
	}
}

// publish retains a message by a client: publish id topic payload.
func (s *adminScripts) publish(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: publish id topic payload")
	}
	ts.Check(s.named(args[0]).tryPublish(args[1], args[2], 1, true))
}

// ended waits until clients have been disconnected with 0x98.
func (s *adminScripts) ended(ts *testscript.TestScript, neg bool, args []string) {
	for _, id := range args {
		c := s.named(id)
		ts.Check(poll.Within(patience, func() error {
			select {
			case <-c.ended:
				return nil
			default:
				return fmt.Errorf("%s is still connected", id)
			}
		}))
		if c.mu.Lock(); c.reason != 0x98 || neg {
			ts.Fatalf("%s was ended with 0x%02X", id, c.reason)
		}
		c.mu.Unlock()
	}
}

func (s *adminScripts) named(id string) *client {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.clients[id]
}

// await repeats an mqadmin line until its output contains a text: await text
// command [args].
func (s *adminScripts) await(ts *testscript.TestScript, neg bool, args []string) {
	ts.Check(poll.Within(patience, func() error {
		if err := ts.Exec(args[1], args[2:]...); err != nil {
			return err
		}
		if strings.Contains(ts.ReadFile("stdout"), args[0]) == neg {
			return fmt.Errorf("%q is in the output: %v", args[0], neg)
		}
		return nil
	}))
}
