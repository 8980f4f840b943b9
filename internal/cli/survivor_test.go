package cli

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"testing"
)

// TestSurvivorScript operates a cluster of two real brokers, of which one stops.
func TestSurvivorScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "survivor.txtar")
}

func TestGroupScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "group.txtar")
}

func TestJobsScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "jobs.txtar")
}

func TestReceiptScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "receipt.txtar")
}

func TestKeysScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "keys.txtar")
}

func TestSingleJobsScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "single_jobs.txtar")
}

func TestHistoryScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "history.txtar")
}

func TestPipelineScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "pipeline.txtar")
}

func TestDelayedScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "delayed.txtar")
}

func TestGuessesScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "guesses.txtar")
}

func TestSinkSessionsScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "sink_sessions.txtar")
}

func TestLastOpenNodeScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "last_open_node.txtar")
}

func TestReloadScript(t *testing.T) {
	skipShort(t)
	runPairScript(t, "reload.txtar")
}

func skipShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
}

func runPairScript(t *testing.T, file string) {
	settings := []string{"netsplit_grace = 500ms"}
	for _, operation := range []string{"register", "publish", "subscribe", "unsubscribe"} {
		settings = append(settings, "allow_"+operation+"_during_netsplit = on")
	}
	nodes := []*realNode{newRealNode(t, 1, settings...), newRealNode(t, 2, settings...)}
	for _, n := range nodes {
		n.start(t)
	}
	address := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(run(t, nodes[0], "cluster", "show", "--wide"))
	run(t, nodes[1], "cluster", "join", "discovery-node=n1@"+address)
	web := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(web.Close)
	scripts(t, nodes, map[string]string{"TARGET": web.Listener.Addr().String()}, []string{filepath.Join("testdata", "pair", file)})
}
