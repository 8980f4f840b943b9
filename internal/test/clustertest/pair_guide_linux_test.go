package clustertest_test

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/kit/manualtest"
)

// TestTwoNodesGuide runs the restart script of the guide under load, on two nodes with the guide's settings.
func TestTwoNodesGuide(t *testing.T) {
	t.Parallel()
	skipShort(t)
	guide := manualtest.Read(t, repository+"/docs/guides/clustering.md#set-up-a-pair") + manualtest.Read(t, repository+"/docs/guides/operate.md#restart-a-node")
	parts := regexp.MustCompile("(?s)```ini\n(.*?)```.*```bash\n(.*?)```.*node logs `(.*?)`").FindStringSubmatch(guide)
	if parts == nil {
		t.Fatal("the guide lacks its settings, its script or the log line of an exact stop")
	}
	settings, script, sealed := parts[1], parts[2], parts[3]
	dir := t.TempDir()
	nodes := startRecipeHosts(t, dir, 2, settings)
	if err := nodes[1].Join(t.Context(), nodes[0]); err != nil {
		t.Fatal(err)
	}
	awaitMembers(t, nodes...)
	runScript := func(timeout string, wantCode, wantSeals int) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "bash", "-c", recipeShell+strings.ReplaceAll(script, "30m", timeout))
		cmd.Env = append(os.Environ(), "BIN="+bin(), "DIR="+dir, "RECONNECT_SECONDS=0")
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != wantCode {
			t.Errorf("want exit code %d, got %v:\n%s", wantCode, err, out)
		}
		for _, n := range nodes {
			if log, err := os.ReadFile(n.Dir + "/log/console.log"); err != nil || strings.Count(string(log), sealed) != wantSeals {
				t.Errorf("want %d exact stops of %s: %v\n%s", wantSeals, n.Name, err, log)
			}
		}
	}

	finish := startLoad(t, nodes)
	const checkFailed = 8
	mustAdmin(t, nodes[1], "node", "cordon") // the script must not stop the only node that accepts clients
	runScript("3s", checkFailed, 0)
	mustAdmin(t, nodes[1], "node", "uncordon")

	watching, stopWatching := context.WithCancel(t.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() { watchMajority(watching, t, nodes) })
	runScript(patience.String(), 0, 1)
	stopWatching()
	watcher.Wait()
	finish()
}
