package clustertest_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

const monitorFiles = "../../../docs/guides/monitor/"

// These stand for the figures of a panel that depend on the machine or on timing.
const (
	isPositive = -1
	hasValue   = -2
)

// panelFigures has, for the title of each panel, the sum over the series of each of its queries.
type panelFigures map[string][]float64

func TestSystemDashboardAndAlertsInPrometheus(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("prometheus"); err != nil {
		t.Skip("needs Debian's package prometheus")
	}
	nodes := startCluster(t, 2, clustertest.PairSettings()...)
	runAdminLine(t, nodes[0], "group add name=g topic=jobs")
	p := startPrometheus(t, nodes)
	for id, filter := range map[string]string{"reader": "news", "absent": "news", "worker": "$share/g/jobs"} {
		c := connect(t, who{Addr: nodes[0].MQTT, ID: id, Version: 5, Durable: true})
		c.subscribe(t, filter, 2)
		c.close()
	}
	want := panelFigures{
		"Nodes up": {2}, "Connections": {0}, "Sessions": {3}, "Retained messages": {0}, "Subscriptions": {3}, "Nodes without a majority": {0},
		"Messages from clients": {0}, "Messages to clients": {0}, "Logins and refused ones": {hasValue, 0},
		"Messages that wait in queues": {0}, "Messages lost to limits": {0, 0, 0}, "Wait for the disk, 99th percentile": {hasValue, hasValue},
		"Between nodes": {hasValue}, "Kept for nodes that are away": {0}, "Memory": {isPositive}, "Processor": {hasValue},
		"Disk space of messages": {isPositive}, "Incoming and completed jobs": {0, 0}, "Backlog": {0, 0, 0}, "Age of the oldest job": {0},
		"Members": {0, 0}, "Refused and dropped jobs": {0, 0}, "Dead letters": {0},
		"Waiting time of jobs": {hasValue, hasValue}, "Running time of jobs": {hasValue, hasValue}, "Failed attempts": {0},
	}
	set := func(title string, figures ...float64) { want[title] = figures }
	p.expect(t, "at first", want)

	publisher := connect(t, who{Addr: nodes[0].MQTT, ID: "publisher", Version: 5})
	for range 20 {
		publisher.publish(t, "news", "m", 2, true)
		publisher.publish(t, "jobs", "m", 2, false)
	}
	publisher.close()
	set("Retained messages", 1)
	set("Messages from clients", isPositive)
	set("Logins and refused ones", isPositive, 0)
	set("Between nodes", isPositive)
	set("Messages that wait in queues", 60)
	set("Incoming and completed jobs", isPositive, 0)
	set("Backlog", 20, 0, 0)
	set("Age of the oldest job", isPositive)
	p.expect(t, "with a backlog", want, "GroupWithoutMembers")

	connect(t, who{Addr: nodes[1].MQTT, ID: "reader", Version: 5, Durable: true}).take(t, 20)
	set("Connections", 1)
	set("Messages to clients", isPositive)
	set("Messages that wait in queues", 40)
	p.expect(t, "after a move", want, "GroupWithoutMembers")

	if err := nodes[0].Stop(patience); err != nil {
		t.Fatal(err)
	}
	await(t, func() error { return p.checkFigure(`ALERTS{alertname="BrokerDown"}`, 1) })
	start(t, nodes[0])
	p.expect(t, "after a restart", want, "GroupWithoutMembers")

	connect(t, who{Addr: nodes[1].MQTT, ID: "worker", Version: 5, Durable: true}).take(t, 20)
	set("Connections", 2)
	set("Messages that wait in queues", 20)
	set("Incoming and completed jobs", isPositive, isPositive)
	set("Backlog", 0, 0, 0)
	set("Age of the oldest job", 0)
	set("Members", 1, 0)
	set("Waiting time of jobs", isPositive, isPositive)
	set("Running time of jobs", isPositive, isPositive)
	p.expect(t, "after the work", want)
}

type prometheusServer struct {
	address string
	Panels  []struct {
		Title   string
		Targets []struct{ Expr string }
	}
}

func startPrometheus(t *testing.T, nodes []*clustertest.Node) *prometheusServer {
	dir := t.TempDir()
	address, addressErr := machine.FreeAddress()
	rules, rulesErr := filepath.Abs(monitorFiles + "alerts.yaml")
	dashboard, dashboardErr := os.ReadFile(monitorFiles + "dashboard.json")
	config := fmt.Appendf(nil, "global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%q]\n"+
		"scrape_configs: [{job_name: mqadmin, static_configs: [{targets: [%q, %q]}]}]\n", rules, nodes[0].HTTP, nodes[1].HTTP)
	p, file := &prometheusServer{address: address}, filepath.Join(dir, "prometheus.yml")
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file="+file, "--storage.tsdb.path="+dir, "--web.listen-address="+address)
	if err := errors.Join(addressErr, rulesErr, dashboardErr, json.Unmarshal(dashboard, p), os.WriteFile(file, config, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	return p
}

// expect waits until all panels show their figures, and only the given alerts are pending or firing.
func (p *prometheusServer) expect(t *testing.T, stage string, want panelFigures, alerts ...string) {
	t.Helper()
	variables := strings.NewReplacer("$node", ".*", "$__rate_interval", "1h")
	await(t, func() error {
		err := p.checkAlerts(alerts)
		for _, panel := range p.Panels {
			if len(want[panel.Title]) != len(panel.Targets) {
				t.Fatalf("the test needs one figure for each query of the panel %q", panel.Title)
			}
			for i, target := range panel.Targets {
				err = errors.Join(err, p.checkFigure(variables.Replace(target.Expr), want[panel.Title][i]))
			}
		}
		if err != nil {
			return fmt.Errorf("%s: %w", stage, err)
		}
		return nil
	})
}

func (p *prometheusServer) checkFigure(query string, want float64) error {
	var data struct{ Result []struct{ Value [2]any } }
	if err := p.callAPI("query?query="+url.QueryEscape(query), &data); err != nil {
		return err
	}
	sum, lowest := 0.0, 0.0
	for _, series := range data.Result {
		value, _ := strconv.ParseFloat(series.Value[1].(string), 64)
		if !math.IsNaN(value) { // a histogram without recent samples has no quantile
			sum, lowest = sum+value, math.Min(lowest, value)
		}
	}
	isRight := sum == want || want == hasValue || want == isPositive && sum > 0
	if len(data.Result) == 0 || lowest < 0 || !isRight {
		return fmt.Errorf("%s gives %v, want %v", query, data.Result, want)
	}
	return nil
}

func (p *prometheusServer) checkAlerts(want []string) error {
	var data struct {
		Groups []struct {
			Rules []struct{ Name, State, Health string }
		}
	}
	err := p.callAPI("rules", &data)
	dependOnMachine := []string{"DiskSpaceLow", "DiskSlow", "MemoryShort", "GroupBacklogGrows"}
	for _, g := range data.Groups {
		for _, r := range g.Rules {
			isRight := (r.State != "inactive") == slices.Contains(want, r.Name) || slices.Contains(dependOnMachine, r.Name)
			if r.Health != "ok" || !isRight {
				err = errors.Join(err, fmt.Errorf("alert %+v", r))
			}
		}
	}
	return err
}

func (p *prometheusServer) callAPI(path string, data any) error {
	resp, err := http.Get("http://" + p.address + "/api/v1/" + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return json.NewDecoder(resp.Body).Decode(&struct{ Data any }{data})
}
