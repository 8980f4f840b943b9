package clustertest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// releasedCalls has the calls and their recorded results. Its first lines describe the format.
const releasedCalls = "testdata/released/calls.txt"

// callResult is what a script can see of a call.
type callResult struct {
	Code int `json:"code"` // the exit code or HTTP status
	// IsSilent says that a command has written nothing to stderr.
	IsSilent bool `json:"silent,omitempty"`
	Output   any  `json:"output,omitempty"`
	Error    any  `json:"error,omitempty"` // a command's error object
}

// TestReleasedCalls compares exit codes, machine-readable output and HTTP statuses with those of the last release.
func TestReleasedCalls(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(releasedCalls)
	if err != nil {
		t.Fatal(err)
	}
	n, isRecording := startReleasedScene(t), os.Getenv("RECORD_RELEASED") != ""
	var record strings.Builder
	lines := strings.Split(string(text), "\n")
	for i, line := range lines[:len(lines)-1] {
		if strings.HasPrefix(line, "\t") {
			continue
		}
		if fmt.Fprintln(&record, line); line == "" || line[0] == '#' {
			continue
		}
		call, isShape := strings.CutPrefix(line, "~ ")
		result := runReleasedCall(t, n, call)
		result.Output, result.Error = generalize(result.Output, isShape), generalize(result.Error, false)
		got, _ := json.Marshal(result)
		fmt.Fprintf(&record, "\t%s\n", got)
		if !isRecording && !isCompatible(decodeOutput(lines[i+1]), decodeOutput(string(got)), isShape) {
			t.Errorf("%s:%d: %s\nreleased:%s\nnow:\t%s", releasedCalls, i+1, call, lines[i+1], got)
		}
	}
	if isRecording {
		if err := os.WriteFile(releasedCalls, []byte(record.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// startReleasedScene returns the first of two nodes. The second has the client "online" and the offline session "away".
func startReleasedScene(t *testing.T) *clustertest.Node {
	nodes := startCluster(t, 2, "plugins.vmq_webhooks = on", "plugins.vmq_diversity = on", "systree_enabled = off",
		"listener.http.default.http_modules = [vmq_health_http,vmq_metrics_http,vmq_status_http,vmq_http_mgmt_api,rest_api,console]")
	away := connect(t, who{Addr: nodes[1].MQTT, ID: "away", Version: 5, Durable: true, User: "ann"})
	away.subscribe(t, "jobs/#", 2)
	away.close()
	awaitSession(t, nodes[0], "away", offline(nodes[1], 0))
	connect(t, who{Addr: nodes[1].MQTT, ID: "online", Version: 5, Durable: true, User: "bob"}).subscribe(t, "$share/g/work", 2)
	awaitCurrentCopies(t, nodes[0])
	return nodes[0]
}

func runReleasedCall(t *testing.T, n *clustertest.Node, call string) callResult {
	words := strings.Fields(strings.ReplaceAll(call, "$DIR", n.Dir))
	if words[0] == "mqadmin" {
		r := n.Admin(t.Context(), words[1:]...)
		result := callResult{Code: r.Code, IsSilent: r.Stderr == "", Output: decodeOutput(r.Stdout)}
		if object, ok := decodeOutput(r.Stderr).(map[string]any); ok {
			result.Error = object["error"]
		}
		return result
	}
	code, body, err := callHTTP(t.Context(), words[1], "http://"+n.HTTP+words[2], words[0]+"-0123456789abcdef", strings.Join(words[3:], " "))
	if err != nil {
		t.Fatalf("%s: %v", call, err)
	}
	return callResult{Code: code, Output: decodeOutput(body)}
}

// callHTTP makes a request without following redirects.
func callHTTP(ctx context.Context, method, address, key, body string) (int, string, error) {
	req, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	req.Header, req.Close = http.Header{"X-Api-Key": {key}}, true
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

// decodeOutput returns the value of a JSON text, and any other text as it is.
func decodeOutput(text string) (value any) {
	if json.Unmarshal([]byte(text), &value) != nil {
		return text
	}
	return value
}

// generalize removes the wording of errors and warnings. With isShape, it also replaces values with their types and merges equal list items.
func generalize(value any, isShape bool) any {
	switch v := value.(type) {
	case map[string]any:
		delete(v, "hint")
		if _, ok := v["warnings"].([]any); ok {
			v["warnings"] = []any{}
		}
		for key := range v {
			v[key] = generalize(v[key], isShape || key == "message" || key == "alert")
		}
		return v
	case []any:
		items := []any{}
		for _, item := range v {
			item = generalize(item, isShape)
			if !isShape || !slices.ContainsFunc(items, func(other any) bool { return isCompatible(item, other, true) }) {
				items = append(items, item)
			}
		}
		return items
	}
	if isShape && value != nil {
		return fmt.Sprintf("%T", value)
	}
	return value
}

// isCompatible reports whether got has all that was released. Objects may gain keys, and shapes may also gain list items and values.
func isCompatible(released, got any, isShape bool) bool {
	switch want := released.(type) {
	case map[string]any:
		object, ok := got.(map[string]any)
		for key := range want {
			value, has := object[key]
			ok = ok && has && isCompatible(want[key], value, isShape)
		}
		return ok
	case []any:
		items, ok := got.([]any)
		if !isShape {
			return ok && slices.EqualFunc(want, items, func(a, b any) bool { return isCompatible(a, b, false) })
		}
		for _, item := range want {
			ok = ok && slices.ContainsFunc(items, func(other any) bool { return isCompatible(item, other, true) })
		}
		return ok
	}
	return released == got || isShape && released == nil
}
