package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

const monitorDir = "../../docs/guides/monitor"

// known returns the names of all metrics in the form of Prometheus: those of a scrape, and those of
// docs/reference/metrics.md for metrics whose labels have not been used yet.
func known(t *testing.T) map[string]bool {
	b := metricsBroker(t)
	_, text := curl(t, "http://"+addressOf(t, b, "listener.http.default")+"/metrics")
	names := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^(vernemq_\w+)[ {]`).FindAllStringSubmatch(text, -1) {
		names[m[1]] = true
	}
	if !names["vernemq_message_store_sync_microseconds_bucket"] || !names["vernemq_netsplit_detected"] {
		t.Fatalf("the scrape has %d names, and not those that it must have", len(names))
	}
	list, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (counter|gauge) ").FindAllStringSubmatch(string(list), -1) {
		names["vernemq_"+m[1]] = true
	}
	return names
}

// The examples of docs/guides/monitor work: alerts and dashboard are valid PromQL about existing metrics.
func TestSystemMonitoring(t *testing.T) {
	expressions := append(alerts(t), panels(t)...)
	names := known(t)
	for _, e := range expressions {
		for _, name := range regexp.MustCompile(`\bvernemq_\w+`).FindAllString(e, -1) {
			if !names[name] {
				t.Errorf("there is no metric %s: %s", name, e)
			}
		}
	}
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("needs promtool, of Debian's package prometheus")
	}
	check := func(what, file string) {
		t.Helper()
		if out, err := exec.CommandContext(t.Context(), promtool, "check", what, file).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	}
	dir := t.TempDir()
	err = errors.Join(os.CopyFS(dir, os.DirFS(monitorDir)), os.WriteFile(dir+"/ca.crt", nil, 0o600), os.WriteFile(dir+"/metrics.key", nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	check("config", filepath.Join(dir, "prometheus.yaml")) // with the rules that it names
	rules := "groups:\n- name: dashboard\n  rules:\n"
	for i, e := range panels(t) {
		e = strings.NewReplacer("$__rate_interval", "5m", "$node", ".*").Replace(e)
		quoted, err := json.Marshal(e)
		if err != nil {
			t.Fatal(err)
		}
		rules += "  - record: panel\n    expr: " + string(quoted) + fmt.Sprintf("\n    labels: {n: %q}\n", fmt.Sprint(i))
	}
	file := filepath.Join(t.TempDir(), "panels.yaml")
	writeFile(t, file, rules)
	check("rules", file)
}

// alerts returns the expressions of alerts.yaml.
func alerts(t *testing.T) (list []string) {
	text, err := os.ReadFile(filepath.Join(monitorDir, "alerts.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct{ Rules []struct{ Expr string } }
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			list = append(list, r.Expr)
		}
	}
	return list
}

// panels returns the expressions of the dashboard.
func panels(t *testing.T) (list []string) {
	text, err := os.ReadFile(filepath.Join(monitorDir, "dashboard.json"))
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			list = append(list, target.Expr)
		}
	}
	return list
}
