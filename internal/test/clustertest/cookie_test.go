package clustertest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

const (
	firstCookie  = "clustertest-cookie-of-some-length"
	secondCookie = "second-cookie-of-some-length"
	thirdCookie  = "third-cookie-of-some-length"
)

// listPairSettings returns the settings of a production pair, with the cookie of all test nodes.
func listPairSettings() []string {
	return slices.DeleteFunc(clustertest.PairSettings(), func(line string) bool { return strings.HasPrefix(line, "distributed_cookie") })
}

// editConfig replaces a text in the configuration file of a node.
func editConfig(t *testing.T, n *clustertest.Node, from, to string) {
	t.Helper()
	text, err := os.ReadFile(n.ConfigFile())
	if err != nil || !strings.Contains(string(text), from) {
		t.Fatalf("the file of %s lacks %q (%v)", n.Name, from, err)
	}
	if err := os.WriteFile(n.ConfigFile(), []byte(strings.Replace(string(text), from, to, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
}

// awaitNote repeats "cluster show" until one of its notes contains a text.
func awaitNote(t *testing.T, n *clustertest.Node, text string) {
	t.Helper()
	await(t, func() error {
		if r := n.Admin(t.Context(), "cluster", "show"); !strings.Contains(r.Stderr, text) {
			return fmt.Errorf("%s: want %q, got %+v", n.Name, text, r)
		}
		return nil
	})
}

// readLogs returns the content of all log files of a node, including the audit log.
func readLogs(t *testing.T, n *clustertest.Node) (text string) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(n.Dir, "log", "*.log"))
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text += string(content)
	}
	return text
}

// TestCookieAndRestarts changes the cookie of a pair, restarts both nodes, and then makes the mistakes that split a pair.
func TestCookieAndRestarts(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, append(listPairSettings(), "log.console = both")...)
	n1, n2 := nodes[0], nodes[1]
	// A rotation derives a secret from the cookie, which takes long on a busy machine.
	const safeToStop, rotate = "node safe-to-stop", "cookie rotate --timeout 2m"
	expectJob(t, n1, rotate, 0, "The cookie is unchanged")

	for _, mistake := range []struct{ from, to, want string }{
		{firstCookie, secondCookie, "is not the cookie in use"},
		{"nodename = n2@", "nodename = n1@", "is the name of another member"},
		{"plugins.vmq_passwd = off", "plugins.vmq_passwd = perhaps", "it would not start again"},
		{"listener.vmq.clustering", "listener.vmqs.certfile = /none\nlistener.vmqs.clustering", "it would not start again"},
	} {
		editConfig(t, n2, mistake.from, mistake.to)
		expectJob(t, n2, safeToStop+" --wait --timeout 1h", 8, mistake.want) // waiting cannot cure it
		editConfig(t, n2, mistake.to, mistake.from)
	}

	editConfig(t, n1, firstCookie, "short")
	expectJob(t, n1, rotate, 1, "n2@127.0.0.1: its distributed_cookie")
	editConfig(t, n2, firstCookie, "short")
	expectJob(t, n1, rotate, 2, "is too short")
	editConfig(t, n1, "= short", "= "+secondCookie)
	editConfig(t, n2, "= short", "= "+secondCookie)
	expectJob(t, n1, rotate+" --dry-run", 0, "2 cookies")
	expectJob(t, n1, rotate, 0, "All nodes use the new cookie")
	expectJob(t, n2, "config diff", 0, "")

	stranger := newNode(t, "n3")
	start(t, stranger)
	for _, n := range nodes {
		expectJob(t, stranger, "cluster join "+n.Discovery(), 1, "distributed_cookie")
	}
	stranger.Kill()

	for _, n := range nodes {
		expectJob(t, n, safeToStop+" --wait", 0, "It is safe to stop")
		stop(t, n)
		start(t, n)
		awaitMembers(t, nodes...)
	}
	for _, n := range nodes {
		text := readLogs(t, n)
		if !strings.Contains(text, "this node uses the new cookie") || regexp.MustCompile("level=error|cookie-of-some-length").MatchString(text) {
			t.Fatalf("the logs of %s lack the rotation, or have an error or a cookie:\n%s", n.Name, text)
		}
	}

	// A node restarts after the files were changed, and before the rotation.
	editConfig(t, n1, secondCookie, thirdCookie)
	editConfig(t, n2, secondCookie, thirdCookie)
	n2.Kill()
	awaitNote(t, n1, "no program listens at "+n2.Cluster)
	expectJob(t, n1, rotate, 5, "cannot be reached")
	await(t, func() error {
		if !strings.Contains(readLogs(t, n1), `level=error msg="a node has failed`) {
			return fmt.Errorf("%s has logged no error", n1.Name)
		}
		return nil
	})
	start(t, n2)
	for _, n := range nodes {
		awaitNote(t, n, "its broker is running with another cookie")
	}
	expectJob(t, n2, rotate, 1, "run the command there")
	expectJob(t, n1, rotate, 0, "All nodes use the new cookie")
	awaitMembers(t, nodes...)
}
