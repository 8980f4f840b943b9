package chaos

import (
	"context"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// position is the part that a node plays when a fault begins.
type position string

const (
	leader   position = "leader"
	follower position = "follower"
	witness  position = "witness"
)

type positions map[position]*clustertest.Node

func (l witnessLab) findPositions(ctx context.Context) positions {
	i := slices.Index(l.nodes[:2], l.leader(ctx))
	if i < 0 {
		l.t.Fatal("the witness has kept the leadership")
	}
	return positions{leader: l.nodes[i], follower: l.nodes[1-i], witness: l.nodes[2]}
}

// witnessFault is one fault of a pair with a witness.
type witnessFault struct {
	name string
	// loser is the node without which the other two continue. In a cut, its clients can still reach it.
	loser position
	isCut bool
	lasts time.Duration
	begin func(context.Context, positions) (repair func())
}

func (l witnessLab) listFaults() (list []witnessFault) {
	all := []position{leader, follower, witness}
	for _, kind := range []struct {
		name  string
		begin func(context.Context, *clustertest.Node) func()
	}{
		{"restart", l.stopNode},
		{"crash", l.crashNode},
		{"failed start", l.failStarts},
		{"freeze", l.freezeNode},
		{"silent death", l.killSilently},
		{"lost disk", l.loseDisk},
	} {
		for _, p := range all {
			list = append(list, witnessFault{
				name: fmt.Sprintf("%s of the %s", kind.name, p), loser: p, lasts: faultTime / 2,
				begin: func(ctx context.Context, nodes positions) func() { return kind.begin(ctx, nodes[p]) },
			})
		}
	}
	for _, verdict := range []string{"drop", "reject"} {
		for _, cut := range [][]position{
			{follower, leader}, {witness, leader}, {witness, follower}, {leader, follower, witness}, {follower, leader, witness}, {witness, leader, follower},
		} {
			list = append(list, witnessFault{
				name: fmt.Sprintf("%s between %s and %s", verdict, cut[0], cut[1:]), loser: cut[0], isCut: true, lasts: faultTime,
				begin: func(_ context.Context, nodes positions) func() {
					var peers []string
					for _, p := range cut[1:] {
						peers = append(peers, l.hostOf(nodes[p]).address)
					}
					rule := fmt.Sprintf("{ %s } meta l4proto tcp %s", strings.Join(peers, ", "), verdict)
					return l.addFirewall(nodes[cut[0]], "ip saddr "+rule, "ip daddr "+rule)
				},
			})
		}
	}
	return list
}

// addFirewall gives a host one nftables rule for each direction.
func (l witnessLab) addFirewall(n *clustertest.Node, input, output string) (remove func()) {
	enter := l.hostOf(n).enter()
	l.h.add("FAULT %s: %s", n.Name, input)
	endDisturbance := n.Disturb()
	shell(l.t, "%s nft 'add table inet fault; add chain inet fault in { type filter hook input priority 0; }; add rule inet fault in %s; "+
		"add chain inet fault out { type filter hook output priority 0; }; add rule inet fault out %s'", enter, input, output)
	return func() {
		shell(l.t, "%s nft delete table inet fault", enter)
		endDisturbance()
	}
}

func (l witnessLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l witnessLab) stopNode(ctx context.Context, n *clustertest.Node) func() {
	l.must(n.Stop(patience))
	return func() { l.start(ctx, n) }
}

func (l witnessLab) crashNode(ctx context.Context, n *clustertest.Node) func() {
	l.kill(n)
	return func() { l.start(ctx, n) }
}

// failStarts stops a node, and starts it twice while one of its ports is in use.
func (l witnessLab) failStarts(ctx context.Context, n *clustertest.Node) func() {
	start, address := l.stopNode(ctx, n), n.MQTT
	if n == l.nodes[2] {
		address = n.HTTP
	}
	ln, err := l.hostOf(n).listen(address)
	l.must(err)
	defer ln.Close()
	for range 2 {
		if n.Start(ctx) == nil {
			l.t.Fatalf("%s has started although %s is in use", n.Name, address)
		}
	}
	return start
}

// listen opens a port of the host.
func (h labHost) listen(address string) (ln net.Listener, err error) {
	namespace, err := os.Open("/run/netns/" + h.name)
	if err != nil {
		return nil, err
	}
	defer namespace.Close()
	var thread errgroup.Group
	thread.Go(func() (err error) {
		runtime.LockOSThread() // it is never unlocked, so no other goroutine runs in that namespace
		if err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err == nil {
			ln, err = net.Listen("tcp", address)
		}
		return err
	})
	err = thread.Wait()
	return ln, err
}

func (l witnessLab) freezeNode(_ context.Context, n *clustertest.Node) func() {
	l.must(n.Hang())
	return func() { l.must(n.Resume()) }
}

func (l witnessLab) killSilently(ctx context.Context, n *clustertest.Node) func() {
	reconnect := l.addFirewall(n, "drop", "drop")
	l.kill(n)
	return func() {
		reconnect()
		l.start(ctx, n)
	}
}

// loseDisk keeps the clients away until the node is replaced, as a load balancer does.
func (l witnessLab) loseDisk(ctx context.Context, n *clustertest.Node) func() {
	l.kill(n)
	l.must(os.RemoveAll(n.DataDir()))
	return func() {
		defer l.addFirewall(n, "tcp dport 8883 reject with tcp reset", "accept")()
		l.start(ctx, n)
		mustRun(ctx, l.t, l.others(n)[0], "cluster", "replace", "node="+n.Name, "--yes")
	}
}
