package chaos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// The former release opens what a single node has written, also after a crash, and restores its backup.
func TestRollBackOfASingleNode(t *testing.T) {
	old, ctx := findFormerRelease(t), t.Context()
	newSingle := func() *ring { return formRing(ctx, t, 1, []clustertest.Config{{Bin: old, Name: "n1@127.0.0.1"}}) }
	r, backup := newSingle(), filepath.Join(t.TempDir(), "backup")
	n := r.nodes[0]
	r.stopToInstall(n, clustertest.Bin())
	r.start(ctx, n)
	loads := r.queueOnEachNode(ctx)
	mustRun(ctx, t, n, "set", "delayed_publish=on", "max_session_expiry=30d", "--all")
	mustRun(ctx, t, n, "pub", "topic=$delayed/3600/later", "message=x")
	mustRun(ctx, t, n, "pub", "topic=kept", "message=x", "--retain")
	mustRun(ctx, t, n, "backup", backup)

	r.kill(n)
	n.Bin = old
	r.start(ctx, n)
	restored := newSingle().nodes[0]
	mustRun(ctx, t, restored, "restore", backup, "--yes")
	for _, each := range []*clustertest.Node{n, restored} {
		r.awaitText(ctx, each, "later", "delayed", "show")
		r.awaitText(ctx, each, "kept", "retain", "show")
		r.awaitText(ctx, each, `"delayed_publish":"on"`, "show", "delayed_publish", "--format", "json")
	}
	r.receiveAll(ctx, loads)

	r.stopToInstall(n, clustertest.Bin())
	r.start(ctx, n)
	mustRun(ctx, t, n, "cluster", "finalize", "--must-change")
	loads = r.queueOnEachNode(ctx)
	r.kill(n) // the messages are then only in the journal, which the former release must leave alone
	n.Bin = old
	if err := n.Start(ctx); !strings.Contains(fmt.Sprint(err), "message store has an unknown format") {
		t.Fatalf("the former release starts after the upgrade is final: %v", err)
	}
	n.Bin = clustertest.Bin()
	r.start(ctx, n)
	r.receiveAll(ctx, loads)
}

// A node that this release has created takes the formats of the cluster that it joins, or in which it replaces a member.
func TestRollBackOfNewNodes(t *testing.T) {
	old := findFormerRelease(t)
	ctx, r := t.Context(), formMixedRing(t, 1, old, clustertest.Bin())
	replaced, joined := r.nodes[0], r.nodes[1]
	loads := r.queueOnEachNode(ctx)
	r.awaitText(ctx, joined, replaced.Name+" runs version "+peer.PreviousRelease, "cluster", "finalize")

	r.stopToInstall(replaced, clustertest.Bin())
	if err := os.RemoveAll(replaced.DataDir()); err != nil {
		t.Fatal(err)
	}
	started := make(chan error, 1)
	go func() { started <- replaced.Start(ctx) }() // with seeds, an empty node serves only when it is a member again
	r.awaitText(ctx, joined, "Replaced", "cluster", "replace", "node="+replaced.Name, "--yes")
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	for _, n := range r.nodes {
		r.install(ctx, n, old)
	}
	r.receiveAll(ctx, loads)
}

// awaitText repeats a command until its result or its error has a text.
func (r *ring) awaitText(ctx context.Context, n *clustertest.Node, want string, args ...string) {
	r.t.Helper()
	r.await(ctx, func(ctx context.Context) error {
		if result := n.Admin(ctx, args...); !strings.Contains(result.Stdout+result.Stderr, want) {
			return fmt.Errorf("%v does not say %q: %+v", args, want, result)
		}
		return nil
	})
}

// receiveAll connects the subscribers, and expects each of their messages once.
func (r *ring) receiveAll(ctx context.Context, loads []*traffic) {
	r.t.Helper()
	for _, f := range loads {
		f.receive(ctx)
		r.expectExact(f.finish(ctx))
	}
}
