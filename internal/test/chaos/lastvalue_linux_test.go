package chaos

import (
	"context"
	"flag"
	"os/exec"
	"regexp"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

var lastValueCases = flag.String("last-values", "", "check the last values of devices after the events whose names match this regular expression")

// plantEvent disturbs a plant that has a backlog, and repairs it. Each event runs once for each data node.
type plantEvent struct {
	name         string
	needsWitness bool
	run          func(*plant, context.Context, *clustertest.Node)
}

var plantEvents = []plantEvent{
	{name: "drain", run: (*plant).drain},
	{name: "rolling restart", run: (*plant).restartAll},
	{name: "crash", run: (*plant).crash},
	{name: "database outage", run: (*plant).killDatabase},
	{name: "cut", run: (*plant).cutOff, needsWitness: true},
}

// TestSystemLastValues checks that each consumer ends with the last value of each device, through any node and after each single fault.
func TestSystemLastValues(t *testing.T) {
	if *lastValueCases == "" {
		t.Skip("takes minutes: run make chaos, or set -last-values and -lab-runs")
	}
	requireLab(t)
	if _, err := exec.LookPath("haproxy"); err != nil {
		t.Skip("needs the program haproxy")
	}
	if !isInLab() {
		databasetest.Postgres(t) // skips the test if it is not installed
		runInLab(t)
		return
	}
	createBridge(t)
	shell(t, "mount -t proc proc /proc") // package databasetest looks its processes up
	seed, selected := chooseSeed(t), regexp.MustCompile(*lastValueCases)
	for _, top := range []topology{plainPair, pairWithWitness} {
		t.Run(string(top), func(t *testing.T) {
			var p *plant
			for _, event := range plantEvents {
				if !selected.MatchString(string(top)+": "+event.name) || event.needsWitness && top == plainPair {
					continue
				}
				if p == nil {
					p = newPlant(t, seed, top)
				}
				for _, n := range p.listDataNodes() {
					p.buildBacklog(t.Context())
					p.h.add("FAULT %s, %s", event.name, n.Name)
					event.run(p, t.Context(), n)
					p.checkLastValues(t.Context(), event.name+", "+n.Name)
				}
			}
		})
	}
}

func (p *plant) drain(ctx context.Context, n *clustertest.Node) {
	defer n.Disturb()()
	p.sendDuring(ctx, func() { mustRun(ctx, p.t, n, "node", "drain") })
	p.sendDuring(ctx, func() { mustRun(ctx, p.t, n, "node", "uncordon") })
}

func (p *plant) restartAll(ctx context.Context, first *clustertest.Node) {
	for _, n := range append([]*clustertest.Node{first}, p.others(first)...) {
		p.awaitSafety(ctx, n)
		p.sendDuring(ctx, func() { p.report(n.Stop(patience)) })
		p.sendDuring(ctx, func() { p.start(ctx, n) })
	}
}

func (p *plant) crash(ctx context.Context, n *clustertest.Node) {
	p.sendDuring(ctx, func() { p.kill(n) })
	p.sendDuring(ctx, func() { time.Sleep(maxBacklogWait) })
	p.sendDuring(ctx, func() { p.start(ctx, n) })
}

func (p *plant) killDatabase(ctx context.Context, _ *clustertest.Node) {
	p.sendDuring(ctx, func() { p.database.Kill(p.t) })
	p.sendDuring(ctx, func() { p.database.Start(p.t) })
}

// cutOff separates a node from the others, but not from its clients or the database. The first cut ends before the majority takes
// over, and the second one after that.
func (p *plant) cutOff(ctx context.Context, n *clustertest.Node) {
	for _, length := range []time.Duration{3 * time.Second, faultTime} {
		p.awaitSafety(ctx, n)
		p.sendDuring(ctx, func() {
			defer p.lab.dropPackets(n, "iifname eth0 ip saddr != "+bridgeAddress)()
			for _, other := range p.others(n) {
				defer p.lab.cut(n, other)()
			}
			time.Sleep(length)
		})
	}
}

// awaitSafety waits until the failure of a node would be a single fault.
func (p *plant) awaitSafety(ctx context.Context, n *clustertest.Node) {
	p.t.Helper()
	p.whole(ctx)
	p.awaitCopies(ctx)
	mustRun(ctx, p.t, n, "node", "safe-to-stop", "--wait", "--timeout", patience.String())
}
