package clustertest_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// documented returns the block behind the comment that says that a test runs it.
func documented(t *testing.T, name string) string {
	t.Helper()
	doc, err := os.ReadFile("../../../docs/guides/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, ok := strings.Cut(string(doc), "<!-- run by internal/test/clustertest: "+name+" -->\n```text\n")
	block, _, ok2 := strings.Cut(rest, "```")
	if !ok || !ok2 {
		t.Fatalf("docs/guides/troubleshooting.md has no example %q", name)
	}
	return block
}

var moments = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)

// asDocumented runs the commands of an example on a node and expects each line of it, in its
// order. The document has the users' addresses.
func asDocumented(t *testing.T, n *clustertest.Node, name string, nodes ...*clustertest.Node) {
	t.Helper()
	var got []string
	for line := range strings.Lines(documented(t, name)) {
		line = strings.TrimSpace(line)
		if command, ok := strings.CutPrefix(line, "$ mqadmin "); ok {
			args := append([]string{"--socket", n.Socket()}, strings.Fields(command)...)
			for i := range args {
				for _, o := range nodes {
					args[i] = strings.ReplaceAll(args[i], "discovery-node="+o.Name, "discovery-node="+discovery(o))
				}
			}
			out, err := exec.CommandContext(t.Context(), filepath.Join(n.Bin, "mqadmin"), args...).CombinedOutput()
			if err != nil {
				t.Errorf("%s: %v\n%s", command, err, out)
			}
			text := string(out)
			for _, o := range nodes {
				text = strings.ReplaceAll(text, discovery(o), o.Name)
			}
			got = strings.Split(moments.ReplaceAllString(text, "T"), "\n")
			continue
		}
		want := moments.ReplaceAllString(line, "T")
		for len(got) > 0 && got[0] != want {
			got = got[1:]
		}
		if len(got) == 0 {
			t.Errorf("example %q: %s does not print %q", name, n.Name, line)
		}
	}
}

// discovery returns the address of a node in this test, whatever its name is.
func discovery(n *clustertest.Node) string { return "broker@" + n.Cluster }

// TestLostMajorityAsDocumented follows docs/guides/troubleshooting.md with two nodes.
func TestLostMajorityAsDocumented(t *testing.T) {
	t.Parallel()
	skipShort(t)
	var nodes []*clustertest.Node
	for _, host := range []string{"123", "124"} {
		n, err := clustertest.New(clustertest.Config{Bin: bin(), Dir: filepath.Join(t.TempDir(), host), Name: "broker@192.168.100." + host})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
		start(t, n)
		nodes = append(nodes, n)
	}
	a, b := nodes[0], nodes[1]
	if r := b.Admin(t.Context(), "cluster", "join", "discovery-node="+discovery(a)); r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	awaitMembers(t, nodes...)
	c := connect(t, who{Addr: b.MQTT, ID: "kept", Version: 5, Durable: true})
	c.subscribe(t, "kept", 1)
	c.publish(t, "kept", "on its disk", 1, false)
	c.expect(t, "on its disk")
	c.close()
	awaitSession(t, a, "kept", offline(b, 0))
	c = connect(t, who{Addr: b.MQTT, ID: "sender", Version: 5})
	c.publish(t, "kept", "queued", 1, false)
	c.close()
	await(t, func() error {
		if r := a.Admin(t.Context(), "cluster", "show", "--format", "csv"); strings.Count(r.Stdout, ",current") != len(nodes) {
			return fmt.Errorf("the second copies are not current: %s", r.Stdout)
		}
		return nil
	})

	b.Kill()
	awaitQuorum(t, a, false)
	asDocumented(t, a, "survivor", nodes...)
	awaitMembers(t, a)
	start(t, b)
	await(t, func() error {
		if r := a.Admin(t.Context(), "cluster", "show"); !strings.Contains(r.Stderr, b.Name) {
			return fmt.Errorf("%s has not noticed that the other is back: %s", a.Name, r.Stderr)
		}
		return nil
	})
	again := connect(t, who{Addr: a.MQTT, ID: "kept", Version: 5, Durable: true})
	again.expect(t, "queued")
	again.close()
	asDocumented(t, b, "returned", nodes...)
	awaitMembers(t, nodes...)

	for _, pair := range [][2]*clustertest.Node{{a, b}, {b, a}} {
		pair[1].Kill()
		if !pair[0].Running() {
			start(t, pair[0])
		}
		awaitQuorum(t, pair[0], false)
		if r := pair[0].Admin(t.Context(), "cluster", "leave", "node="+pair[1].Name, "--accept-risk=quorum-loss"); r.Code != 0 {
			t.Fatalf("%+v", r)
		}
	}
	start(t, a)
	await(t, func() error {
		if r := a.Admin(t.Context(), "cluster", "show"); !strings.Contains(r.Stderr, b.Name) {
			return fmt.Errorf("%s has not met the other: %s", a.Name, r.Stderr)
		}
		return nil
	})
	asDocumented(t, a, "diverged", nodes...)
	if r := b.Admin(t.Context(), "cluster", "join", "discovery-node="+discovery(a)); r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	awaitMembers(t, nodes...)
}

// awaitQuorum waits until a node has a leader with a majority, or has none.
func awaitQuorum(t *testing.T, n *clustertest.Node, want bool) {
	t.Helper()
	await(t, func() error {
		alone := strings.Contains(n.Admin(t.Context(), "cluster", "show").Stderr, "cannot reach a majority")
		if alone == want {
			return fmt.Errorf("%s has a majority: %v", n.Name, !alone)
		}
		return nil
	})
}
