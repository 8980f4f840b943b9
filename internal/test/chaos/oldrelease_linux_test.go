package chaos

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/broker/setup"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// refusedRelease is the latest release from which no rolling upgrade is possible.
const refusedRelease = "0.8.0"

var refusedBin = flag.String("refused-bin", "", "directory with the programs of "+refusedRelease+"; without it they are built from git")

// TestUpgradeFromARefusedRelease takes a pair with queued messages through each mistake that an operator can make, and then
// upgrades it as the messages advise.
func TestUpgradeFromARefusedRelease(t *testing.T) {
	old := findRelease(t, refusedRelease, *refusedBin)
	ctx, r := t.Context(), formPlainRing(t, 1, 2, old, spreadsJobs)
	first, second := r.nodes[0], r.nodes[1]
	loads := r.queueOnEachNode(ctx)

	t.Log("an upgraded node does not start next to an old one, and can go back")
	r.stopToInstall(first, clustertest.Bin())
	expectAdvice(t, "the start", fmt.Sprint(first.Start(ctx)), second)
	first.Bin = old
	r.start(ctx, first)
	r.whole(ctx)
	r.awaitCopies(ctx)

	t.Log("a join fails in both directions")
	r.expectJoinsRefused(ctx, second)

	t.Log("an old node that starts later is refused")
	r.stopToInstall(first, clustertest.Bin())
	r.stopToInstall(second, old)
	started := make(chan error, 1)
	go func() { started <- first.Start(ctx) }() // it serves only when the other member is upgraded too
	r.awaitText(ctx, first, "waits for "+second.Name, "cluster", "show")
	r.start(ctx, second)
	r.awaitAdvice(ctx, "the log", second, first.Tail)
	r.awaitAdvice(ctx, "the log of the old node", first, second.Tail)
	for _, command := range [][]string{{"cluster", "show"}, {"doctor"}} {
		r.awaitAdvice(ctx, command[0], second, func() string {
			result := first.Admin(ctx, command...)
			return result.Stdout + result.Stderr
		})
	}

	t.Log("all messages arrive once when the old node is upgraded too")
	r.stopToInstall(second, clustertest.Bin())
	r.start(ctx, second)
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	r.whole(ctx)
	r.awaitCopies(ctx)
	r.receiveAll(ctx, loads)
}

// A pair that runs the former release with the formats of the one before changes its level in the middle of the rolling upgrade.
func TestUpgradeOfAClusterThatWasNeverFinalized(t *testing.T) {
	old, former := findRelease(t, refusedRelease, *refusedBin), findFormerRelease(t)
	ctx, r := t.Context(), formPlainRing(t, chooseSeed(t), 2, old, spreadsJobs)
	for _, n := range r.nodes {
		r.install(ctx, n, former)
	}
	if result := r.nodes[0].Admin(ctx, "cluster", "show", "--jq", ".finalize_pending"); strings.TrimSpace(result.Stdout) != "true" {
		t.Fatalf("want a cluster that is not finalized, got %+v", result)
	}
	r.upgradeUnderLoad(ctx)
}

// A member that has never run the former release keeps the level too low for a rolling upgrade. Once it has, one upgraded follower
// is enough to raise the level.
func TestUpgradeOfAClusterWithALaggingMember(t *testing.T) {
	old, former := findRelease(t, refusedRelease, *refusedBin), findFormerRelease(t)
	ctx, r := t.Context(), formPlainRing(t, 1, 3, old, spreadsJobs)
	first, lagging := r.nodes[0], r.nodes[2]
	loads := r.queueOnEachNode(ctx)
	for _, n := range r.others(lagging) {
		r.install(ctx, n, former)
	}
	r.stopToInstall(lagging, former)

	t.Log("the upgraded node does not start, and can go back")
	r.stopToInstall(first, clustertest.Bin())
	refusal := fmt.Sprint(first.Start(ctx))
	if !strings.Contains(refusal, lagging.Name+" has not finished") || !strings.Contains(refusal, "cluster finalize") {
		t.Fatalf("the start does not name the member and the remedy: %s", refusal)
	}
	first.Bin = former
	r.start(ctx, first)
	r.start(ctx, lagging)
	r.whole(ctx)
	r.awaitCopies(ctx)

	t.Log("an upgraded follower gives the cluster the formats of the former release, and can go back")
	leader := r.leader(ctx)
	follower := r.others(leader)[0]
	isPending := []string{"cluster", "show", "--jq", ".finalize_pending"}
	r.awaitText(ctx, leader, "true", isPending...)
	r.install(ctx, follower, clustertest.Bin())
	r.awaitText(ctx, leader, "false", isPending...)
	r.install(ctx, follower, former)
	r.receiveAll(ctx, loads)
}

// formPlainRing joins nodes that have anonymous clients and no TLS. It is for the tests that cannot start from an installation: a
// refused release need not understand today's files and commands, and a node under Wine needs files with the paths of Windows.
func formPlainRing(t *testing.T, seed uint64, nodes int, programs string, settings ...string) *ring {
	t.Helper()
	ctx, r := t.Context(), &ring{t: t, h: newReferee(nil), rng: rand.New(rand.NewPCG(seed, 0))}
	if nodes == setup.PairSize {
		for _, key := range setup.NetsplitSettings() {
			settings = append(settings, key+" = on")
		}
	}
	for i := range nodes {
		n, err := clustertest.New(clustertest.Config{
			Bin: programs, Dir: t.TempDir(), Name: fmt.Sprintf("n%d@127.0.0.1", i+1),
			Settings: append([]string{"max_offline_messages = -1", "max_online_messages = -1"}, settings...),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if n.Kill(); t.Failed() {
				t.Logf("%s printed last:\n%s", n.Name, n.Tail())
			}
		})
		r.nodes = append(r.nodes, n)
		if r.start(ctx, n); i > 0 {
			if err := n.Join(ctx, r.nodes[0]); err != nil {
				t.Fatal(err)
			}
		}
	}
	if r.whole(ctx); nodes > 1 {
		r.awaitCopies(ctx)
	}
	return r
}

// queueOnEachNode leaves messages for an offline subscriber and for an offline member of a group on each node.
func (r *ring) queueOnEachNode(ctx context.Context) []*traffic {
	loads := []*traffic{r.ownTraffic(true), r.ownTraffic(false)}
	for _, f := range loads {
		for _, n := range r.nodes {
			f.subscriber(ctx, n)
		}
		f.publishers(r.nodes[0])
		f.send(ctx)
		f.advance(ctx, 100)
		f.stopSending()
	}
	return loads
}

// stopToInstall stops a node, whose next start uses the programs in bin.
func (r *ring) stopToInstall(n *clustertest.Node, bin string) {
	r.t.Helper()
	if err := n.Stop(patience); err != nil {
		r.t.Fatal(err)
	}
	n.Bin = bin
}

func (r *ring) expectJoinsRefused(ctx context.Context, old *clustertest.Node) {
	n, err := clustertest.New(clustertest.Config{Bin: clustertest.Bin(), Name: "new@127.0.0.1", Dir: filepath.Join(r.t.TempDir(), "new")})
	if err != nil {
		r.t.Fatal(err)
	}
	defer n.Kill()
	r.start(ctx, n)
	expectAdvice(r.t, "the join", fmt.Sprint(n.Join(ctx, old)), old)
	expectAdvice(r.t, "the join of the old node", fmt.Sprint(old.Join(ctx, n)), n)
}

func expectAdvice(t *testing.T, source, text string, about *clustertest.Node) {
	t.Helper()
	if err := checkAdvice(source, text, about); err != nil {
		t.Fatal(err)
	}
	t.Logf("%s: %s", source, text)
}

func (r *ring) awaitAdvice(ctx context.Context, source string, about *clustertest.Node, read func() string) {
	r.t.Helper()
	r.await(ctx, func(context.Context) error { return checkAdvice(source, read(), about) })
}

// checkAdvice returns nil if a text names a node and both ways to upgrade.
func checkAdvice(source, text string, about *clustertest.Node) error {
	words := strings.Join(strings.Fields(text), " ") // doctor wraps its lines
	for _, want := range []string{about.Name, "to release " + peer.PreviousRelease, "upgrade them together"} {
		if !strings.Contains(words, want) {
			return fmt.Errorf("%s does not say %q: %s", source, want, text)
		}
	}
	return nil
}
