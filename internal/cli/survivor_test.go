package cli

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"testing"
)

// TestSurvivorScript operates a cluster of two real brokers, of which one stops.
func TestSurvivorScript(t *testing.T) { runPairScript(t, "survivor.txtar") }

func TestGroupScript(t *testing.T) { runPairScript(t, "group.txtar") }

func TestJobsScript(t *testing.T) { runPairScript(t, "jobs.txtar") }

func TestPipelineScript(t *testing.T) { runPairScript(t, "pipeline.txtar") }

func TestDelayedScript(t *testing.T) { runPairScript(t, "delayed.txtar") }

func TestGuessesScript(t *testing.T) { runPairScript(t, "guesses.txtar") }

func runPairScript(t *testing.T, file string) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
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
