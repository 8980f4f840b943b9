package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

// TestSystemRollingUpgrade upgrades the nodes of the former release one after the other, goes back, upgrades them again, and finalizes.
// Stored users send QoS 1 and 2 to single subscribers, shared groups, retries, by_topic backlogs, a history and sinks. No message may be lost
// or refused, none of QoS 2 may arrive twice, none may overtake another, and no login may be denied.
func TestSystemRollingUpgrade(t *testing.T) {
	programs, s, results := findFormerRelease(t), chooseSeed(t), map[topology]outcome{}
	database := databasetest.Postgres(t)
	for _, top := range upgradeCases {
		var sum outcome
		for i := range repeat(max(*labRuns, 1)) {
			t.Run(string(top), func(t *testing.T) {
				ctx, r := t.Context(), top.form(t, s+uint64(i), programs, top.listProductionSettings()...)
				archive := r.startArchive(ctx, database)
				r.checkUpgradeAdvice(ctx)
				sum.add(r.expectNoRefusal(r.upgradeUnderLoad(ctx, archive.traffic)))
				archive.check(ctx)
			})
		}
		results[top] = sum
	}
	upgradeTable(results).write(t)
}

// formMixedRing starts a node for each directory with programs.
func formMixedRing(t *testing.T, seed uint64, programs ...string) *ring {
	t.Helper()
	configs := make([]clustertest.Config, len(programs))
	for i, bin := range programs {
		configs[i] = clustertest.Config{Bin: bin, Name: fmt.Sprintf("n%d@127.0.0.1", i+1), Settings: []string{spreadsJobs}}
	}
	r := formRing(t.Context(), t, seed, configs)
	r.awaitCopies(t.Context())
	return r
}

// upgradeUnderLoad has subscribers and a group that keep changing nodes, and others that are offline until the end. It also
// ends and checks the given loads.
func (r *ring) upgradeUnderLoad(ctx context.Context, loads ...*traffic) (sum outcome) {
	hopping, settle := context.WithCancel(ctx)
	defer settle()
	for _, isShared := range []bool{false, true} {
		loads = append(loads, r.startUpgradeLoad(ctx, hopping, isShared, true), r.startUpgradeLoad(ctx, hopping, isShared, false))
	}
	work, slow, waiting := r.startRetryLoad(ctx), r.startTopicBacklog(ctx), r.startTopicBacklog(ctx)
	slow.receive(ctx) // the workers of the other backlog connect after the last step
	loads = append(loads, work.traffic, slow.traffic, waiting.traffic)
	time.Sleep(calmTime)
	for _, programs := range []string{clustertest.Bin(), r.nodes[0].Bin, clustertest.Bin()} {
		for _, n := range r.others(nil) {
			r.install(ctx, n, programs)
		}
	}
	mustRun(ctx, r.t, r.anyNode(), "cluster", "finalize", "--must-change")
	time.Sleep(calmTime)
	r.install(ctx, r.nodes[r.rng.IntN(2)], clustertest.Bin()) // the first restart with the new formats
	settle()
	for _, f := range loads {
		f.stopSending()
	}
	slow.catchUp(ctx)
	waiting.expectAllWaiting(ctx)
	waiting.receive(ctx)
	waiting.catchUp(ctx)
	r.awaitEmpty(ctx, work.name)
	defer work.checkSink(ctx)
	for _, f := range loads {
		o := f.finish(ctx)
		r.t.Logf("%s (shared group: %v): %d acknowledged, %d lost, %d twice", f.name, f.shared, o.Acked, o.Lost, o.Twice+o.Forgotten)
		if o.Forgotten > 0 {
			r.t.Errorf("a session was reset, and QoS 2 messages arrived again: %+v", o)
		}
		sum.add(r.expectOrdered(o))
	}
	return sum
}

// expectNoRefusal fails the test if a message or a login was refused.
func (r *ring) expectNoRefusal(o outcome) outcome {
	if o.Refused > 0 || o.Acked != o.Sent {
		r.t.Errorf("a message was refused: %+v", o)
	}
	r.h.refusedLogins.Range(func(reason, id any) bool {
		if reason != packet.ServerUnavailable { // the answer of a node that is starting or stopping
			r.t.Errorf("the login of %s was refused: %v", id, reason)
		}
		return true
	})
	return o
}

// listProductionSettings returns what a pair in production has besides the files of "broker init".
func (top topology) listProductionSettings() []string {
	if top == threeNodes {
		return nil
	}
	return append(clustertest.PairTuning(), "allow_anonymous = on")
}

// checkUpgradeAdvice runs the new mqadmin against each node of the former release.
func (r *ring) checkUpgradeAdvice(ctx context.Context) {
	for i, n := range r.nodes {
		args := []string{"--socket", n.Socket(), "cluster", "check-upgrade", "--jq", ".changes[].change"}
		if i == 1 {
			args = append(args, "--node", r.nodes[0].Name)
		}
		result := clustertest.Run(ctx, filepath.Join(clustertest.Bin(), "mqadmin"), args...)
		if result.Code != 0 || !strings.Contains(result.Stdout, "clean_sessions") {
			r.t.Fatalf("on %s, want exit code 0 and the change that affects all default settings: %+v", n.Name, result)
		}
	}
}

// install restarts a node with the programs in a directory, and lets the load run for a while.
func (r *ring) install(ctx context.Context, n *clustertest.Node, programs string) {
	r.t.Helper()
	mustRun(ctx, r.t, n, "node", "safe-to-stop", "--wait")
	r.h.add("FAULT %s stops to install %s", n.Name, programs)
	r.stopToInstall(n, programs)
	time.Sleep(calmTime) // its clients continue from its second copy
	r.start(ctx, n)
	r.whole(ctx)
	r.awaitCopies(ctx)
	time.Sleep(2 * calmTime)
}

// startUpgradeLoad adds publishers and a subscriber on each node. The subscribers stay connected once hopping has ended.
func (r *ring) startUpgradeLoad(ctx, hopping context.Context, isShared, isOnline bool) *traffic {
	f := r.ownTraffic(isShared)
	online, leave := context.WithCancel(ctx)
	f.leave = leave
	for _, n := range r.listDataNodes() {
		s, rng := f.subscriber(ctx, n), rand.New(rand.NewPCG(r.rng.Uint64(), 0))
		f.receiving.Go(func() {
			if isOnline {
				f.hop(hopping, s, rng)
			}
			<-hopping.Done()
			f.report(s.run(online, 0))
		})
	}
	f.pacedPublishers(8*paceInterval, r.listDataNodes()...)
	f.send(ctx)
	return f
}

// Without a fault, clean workers on both versions get every job once, whichever version has accepted it.
func TestMixedClusterWithCleanWorkers(t *testing.T) {
	programs := findFormerRelease(t)
	ctx, r := t.Context(), formMixedRing(t, 1, programs, clustertest.Bin())
	for _, n := range r.nodes {
		f := r.ownTraffic(true)
		f.startCleanWorker(ctx, n)
		f.pacedPublishers(paceInterval, r.nodes...)
		f.send(ctx)
		f.advance(ctx, 100)
		r.expectExact(f.finish(ctx))
	}
	r.await(ctx, func(ctx context.Context) error {
		if n := r.sumCounter(ctx, "router_shared_copies", r.nodes...); n > 0 {
			return fmt.Errorf("%d jobs are not settled", n)
		}
		return nil
	})
}

func (f *traffic) startCleanWorker(ctx context.Context, n *clustertest.Node) {
	s := newSubscriber(f.name+"-clean", packet.V5, f.h, f.beat.beat)
	c, _, err := f.h.connect(ctx, n.MQTT, &packet.Connect{Version: packet.V5, ClientID: s.id, CleanStart: true, ReceiveMaximum: maxInFlight})
	if err != nil {
		f.t.Fatal(err)
	}
	f.subs, f.leave = append(f.subs, s), func() { c.nc.Close() }
	f.t.Cleanup(f.leave)
	f.report(c.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "$share/g/" + f.root + "/+", QoS: 2}}}))
	_, err = c.recv()
	f.report(err)
	f.receiving.Go(func() { f.report(s.receive(c, 0)) })
}

// A node that leaves gives its waiting jobs and its queues to a node of the former release.
func TestLeaveOfTheUpgradedNode(t *testing.T) {
	programs := findFormerRelease(t)
	ctx, r := t.Context(), formMixedRing(t, 1, programs, clustertest.Bin())
	upgraded, loads := r.nodes[1], []*traffic{r.ownTraffic(true), r.ownTraffic(false)}
	for _, f := range loads {
		f.subscriber(ctx, upgraded)
		f.publishers(upgraded)
		f.send(ctx)
		f.advance(ctx, queue.PageEntries)
		f.stopSending()
	}
	if result := upgraded.Admin(ctx, "cluster", "leave", "node="+upgraded.Name, "-k"); result.Code != 0 {
		t.Fatalf("%+v", result)
	}
	for _, f := range loads {
		f.subs[0].addrs = addresses{r.nodes[0].MQTT}
		f.receive(ctx)
		r.expectExact(f.finish(ctx))
	}
}

// findFormerRelease returns the directory with the programs of the release from which a rolling upgrade works.
func findFormerRelease(t *testing.T) string {
	t.Helper()
	return findRelease(t, peer.PreviousRelease, *oldBin)
}

// findRelease returns the directory with the programs of a release. It builds them if bin is empty.
func findRelease(t *testing.T, release, bin string) string {
	t.Helper()
	if bin != "" {
		return bin
	}
	if *labRuns == 0 {
		t.Skipf("needs release %s: run make chaos", release)
	}
	commit := findCommit(t, release)
	if r := clustertest.Run(t.Context(), "git", "cat-file", "-e", commit); r.Code != 0 {
		t.Skipf("needs the commit %s in the git history: %s", commit, r.Stderr)
	}
	source := t.TempDir()
	shell(t, `git -C "$(git rev-parse --show-toplevel)" archive %s | tar -x -C '%s'`, commit, source)
	shell(t, "go build -C '%s' -o bin/ ./cmd/broker ./cmd/mqadmin", source)
	return filepath.Join(source, "bin")
}

// findCommit returns the commit that the changelog gives for a release.
func findCommit(t *testing.T, release string) string {
	t.Helper()
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`\n## ` + regexp.QuoteMeta(release) + ` .*\s+Commit ([0-9a-f]+)`).FindSubmatch(changelog)
	if m == nil {
		t.Fatalf("CHANGELOG.md gives no commit for release %s", release)
	}
	return string(m[1])
}
