package meta

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// TestPitfalls has one test for each known way in which a cluster on hashicorp/raft loses its
// leader or its data, or diverges.
func TestPitfalls(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	for _, p := range []struct {
		name string
		test func(*testing.T)
	}{
		{"a leader that removes itself leaves a gap", leaderRemoved},
		{"a removed follower is not told", removedFollower},
		{"one of two cannot remove the other", oneOfTwo},
		{"a wiped disk under the same id votes again", wipedDisk},
		{"a member comes back at another address", addressTaken},
		{"a voter that cannot be reached costs the majority", unreachableMember},
		{"a member that was away for long is left waiting", longAway},
		{"a leader whose disk hangs is never replaced", hungLeader},
		{"a pipeline that has stopped is not noticed (612)", noPipeline},
		{"a snapshot is fetched for ever after a conflict (697)", divergentFollower},
		{"a follower waits for ever for the rest of a snapshot", stuckSnapshot},
		{"followers hear of a commit with the next heartbeat (28)", visibleAtOnce},
		{"a new leader answers from before its time (603)", newLeaderIsCurrent},
		{"a new leader forgets the leases of the former one", formerLeases},
		{"a command whose answer was lost is applied twice", appliedOnce},
		{"no snapshot after a change of members", snapshotWhenIdle},
		{"more than five vote", votersAreBounded},
	} {
		t.Run(p.name, func(t *testing.T) { synctest.Test(t, p.test) })
	}
}

// except returns all nodes but one.
func except(nodes []*testNode, out *testNode) (rest []*testNode) {
	for _, n := range nodes {
		if n != out {
			rest = append(rest, n)
		}
	}
	return rest
}

// longestGap writes through n while change runs, and returns the longest time between two answers.
func longestGap(t *testing.T, n *testNode, change func()) (gap time.Duration) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		last := time.Now()
		for i := 0; ctx.Err() == nil; i++ {
			if _, err := n.store.Register(t.Context(), durable(fmt.Sprint("gap", i%10)), Options{}); err != nil {
				t.Errorf("register during a change of leaders: %v", err)
				return
			}
			gap, last = max(gap, time.Since(last)), time.Now()
			time.Sleep(time.Millisecond)
		}
	})
	time.Sleep(100 * time.Millisecond)
	change()
	time.Sleep(2 * time.Second)
	cancel()
	wg.Wait()
	return gap
}

func leaderRemoved(t *testing.T) {
	nodes := cluster(t, 3)
	lead := leaderOf(t, nodes)
	rest := except(nodes, lead)
	gap := longestGap(t, rest[0], func() {
		if err := rest[1].store.RemoveMember(t.Context(), lead.id); err != nil {
			t.Error(err)
		}
	})
	if gap > 100*time.Millisecond {
		t.Errorf("nothing was written for %v", gap)
	}
	<-lead.removed
}

func removedFollower(t *testing.T) {
	nodes := cluster(t, 3)
	rest := except(nodes, leaderOf(t, nodes))
	if err := rest[0].store.RemoveMember(t.Context(), rest[1].id); err != nil {
		t.Fatal(err)
	}
	<-rest[1].removed

	// A removed node that was away learns of it too, by a probe. Until then it stands for election.
	nodes = except(nodes, rest[1])
	away := rest[0]
	lead := leaderOf(t, nodes)
	nodes[0].net.node(7).start().join(t, lead) // so that a majority remains
	away.crash()
	if err := lead.store.RemoveMember(t.Context(), away.id); err != nil {
		t.Fatal(err)
	}
	term := lead.store.raftNode.raft.CurrentTerm()
	time.Sleep(10 * time.Second) // the leader sends it nothing any more
	away.start()
	<-away.removed
	if now := lead.store.raftNode.raft.CurrentTerm(); now != term || !lead.store.Status().Leads {
		t.Errorf("a removed node disturbed the leader: term %d became %d", term, now)
	}
}

func oneOfTwo(t *testing.T) {
	nodes := cluster(t, 2)
	nodes[1].crash()
	poll.Until(t, "it is cut off", func() bool { return !nodes[0].store.Status().NetsplitSince.IsZero() })
	if err := nodes[0].store.RemoveMember(t.Context(), 2); !errors.Is(err, ErrNoQuorum) {
		t.Errorf("removing the dead one of two: %v", err)
	}
	mustRegister(t, nodes[0], durable("c"), Options{WithoutQuorum: true})
}

// wipedDisk: two of three nodes acknowledge a registration. One of them dies, and the other returns
// with its id and an empty disk. The third node, which never had the registration, stands for
// election.
func wipedDisk(t *testing.T) {
	nodes := cluster(t, 3)
	lead := leaderOf(t, nodes)
	rest := except(nodes, lead)
	wiped, behind := rest[0], rest[1]
	behind.crash()
	mustRegister(t, lead, durable("x"), Options{})
	lead.crash()
	wiped.crash()
	wiped.dir = filepath.Join(t.TempDir(), "new")
	wiped.start()
	behind.start()
	time.Sleep(10 * time.Second)
	if st := behind.store.Status(); st.Quorum {
		t.Fatalf("elected with the vote of a disk that has forgotten: %+v", st)
	}
	wiped.stop()
	lead.start()
	poll.Until(t, "the two that have a disk agree", func() bool { return behind.store.Status().Quorum })
	if _, ok := behind.store.Session(sid("x")); !ok {
		t.Error("what was acknowledged is lost")
	}
}

func addressTaken(t *testing.T) {
	nodes := cluster(t, 2)
	_, err := nodes[0].store.AddMember(t.Context(), state.Member{ID: 9, Name: "n9", Address: nodes[1].address(), Level: state.Level})
	if !errors.Is(err, ErrAddressTaken) {
		t.Errorf("another id at a member's address: %v", err)
	}
	b := nodes[1]
	time.Sleep(time.Second) // both have the same log by now; otherwise b could not be elected, and a cannot reach it
	b.crash()
	b.moved = "elsewhere:1"
	b.start()
	poll.Until(t, "the member is known at its new address", func() bool {
		m, ok := nodes[0].store.Member(2)
		return ok && m.Address == "elsewhere:1" && b.store.Status().Quorum
	})
	if n := len(nodes[0].store.Status().Voters); n != 2 {
		t.Errorf("%d voters", n)
	}
}

func unreachableMember(t *testing.T) {
	nodes := cluster(t, 3)
	lead := leaderOf(t, nodes)
	if _, err := lead.store.AddMember(t.Context(), state.Member{ID: 9, Name: "n9", Address: "nowhere:1", Level: state.Level}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(5 * time.Second)
	if n := len(lead.store.Status().Voters); n != 3 {
		t.Errorf("%d voters with one that was never reached", n)
	}
	except(nodes, lead)[0].crash()
	mustRegister(t, lead, durable("c"), Options{})
}

// stallDisk is a disk whose log can be made to hang.
type stallDisk struct {
	Disk
	stall chan struct{} // once closed, writes hang until free is closed
	free  chan struct{}
}

// FS implements Disk.
func (d stallDisk) FS() vfs.FS {
	return faultfs.Wrap(d.Disk.FS(), func(op errorfs.Op) error {
		select {
		case <-d.stall:
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				<-d.free
			}
		default:
		}
		return nil
	})
}

// longAway: Raft contacts an unreachable member only every ten seconds in the end, and continues so
// when the member is back.
func longAway(t *testing.T) {
	nodes := cluster(t, 3)
	lead := leaderOf(t, nodes)
	away := except(nodes, lead)[0]
	for range 5 { // one attempt could succeed by chance
		away.crash()
		time.Sleep(17 * time.Second)
		index := mustRegister(t, lead, durable("c"), Options{}).Index
		away.start()
		began := time.Now()
		if err := away.store.WaitApplied(t.Context(), index); err != nil {
			t.Fatal(err)
		}
		if d := time.Since(began); d > 2*time.Second { // checkEvery, and the time of the answer
			t.Errorf("the member had caught up after %v", d)
		}
	}
}

func hungLeader(t *testing.T) {
	disks := map[string]stallDisk{}
	nodes := cluster(t, 3, func(c *Config) {
		d := stallDisk{SystemDisk(), make(chan struct{}), make(chan struct{})}
		disks[c.Name], c.Disk = d, d
	})
	lead := leaderOf(t, nodes)
	rest := except(nodes, lead)
	disk := disks[lead.store.cfg.Name]
	close(disk.stall)
	begin := time.Now()
	answered := make(chan error, 1)
	go func() {
		_, err := rest[0].store.Register(t.Context(), durable("c"), Options{})
		answered <- err
	}()
	const hungAfter = 4 * time.Second
	time.Sleep(hungAfter)
	lead.net.disconnect(lead) // as the broker does
	if err := <-answered; err != nil {
		t.Error(err)
	}
	if d := time.Since(begin) - hungAfter; d > 3*time.Second {
		t.Errorf("the others went on %v later", d)
	}
	close(disk.free)
}

func noPipeline(t *testing.T) {
	_, trans := raft.NewInmemTransport("a:1")
	l, err := newTransport(trans)
	if err != nil {
		t.Fatal(err)
	}
	defer l.wg.Wait()
	defer close(l.stopping)
	if _, err := l.AppendEntriesPipeline("b", "b:1"); !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
		t.Errorf("entries are pipelined: %v", err)
	}
}

// divergentFollower: a leader that was isolated has entries that no other node has. When it is
// back, the log of the other nodes begins behind these entries, so it gets a snapshot.
func divergentFollower(t *testing.T) {
	nodes := cluster(t, 3, func(c *Config) { c.trailingLogs, c.SnapshotBytes = 4, 4<<10 })
	old := leaderOf(t, nodes)
	rest := except(nodes, old)
	old.net.disconnect(old)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	for i := range 20 { // its lease has not ended yet, so its log gets the entries
		go func() { _, _ = old.store.Register(ctx, durable(fmt.Sprint("lost", i)), Options{}) }()
	}
	<-ctx.Done()
	cancel()
	lead := leaderOf(t, rest)
	for i := range 200 {
		mustRegister(t, lead, durable(fmt.Sprint("c", i)), Options{})
	}
	time.Sleep(2 * checkEvery)
	mustRegister(t, lead, durable("last"), Options{})
	time.Sleep(2 * checkEvery)
	if err := lead.store.raftNode.log.GetLog(50, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
		t.Fatalf("the log still has an entry that a snapshot has replaced: %v", err)
	}
	old.net.rejoin(old)
	poll.Until(t, "the former leader has all", func() bool {
		_, ok := old.store.Session(sid("last"))
		return ok && old.store.Status().Quorum
	})
	mustRegister(t, old, durable("again"), Options{})
	for _, n := range nodes {
		n.stop()
	}
}

func visibleAtOnce(t *testing.T) {
	nodes := cluster(t, 3)
	lead := leaderOf(t, nodes)
	follower := except(nodes, lead)[0]
	for i := range 10 {
		time.Sleep(time.Duration(i) * 7 * time.Millisecond)
		last := lead.store.raftNode.raft.LastIndex()
		reg := mustRegister(t, lead, durable(fmt.Sprint("c", i)), Options{})
		begin := time.Now()
		if err := follower.store.indexes.applied.wait(t.Context(), nil, reg.Index); err != nil {
			t.Fatal(err)
		}
		if d := time.Since(begin); d > time.Millisecond {
			t.Errorf("a follower applied it %v later", d)
		}
		if n := lead.store.raftNode.raft.LastIndex() - last; n != 1 { // each entry is a write on every disk
			t.Errorf("%d log entries for one command", n)
		}
	}
}

// registerMany registers sessions through n until end. They are so many that followers get most
// commit indexes with the next entry. It returns the sessions whose registration was answered.
func registerMany(t *testing.T, n *testNode) (answered <-chan message.SessionID, end func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ids := make(chan message.SessionID)
	var wg sync.WaitGroup
	for w := range 50 {
		wg.Go(func() {
			for k := 0; ctx.Err() == nil; k++ {
				id := sid(fmt.Sprint(n.incarnation, "-", w, "-", k))
				if _, err := n.store.Register(ctx, RegisterRequest{ID: id, Durable: true}, Options{}); err != nil {
					continue
				}
				select {
				case ids <- id:
				case <-ctx.Done():
				}
			}
		})
	}
	return ids, func() {
		cancel()
		wg.Wait()
	}
}

func newLeaderIsCurrent(t *testing.T) {
	nodes := cluster(t, 3)
	for range 5 {
		lead := leaderOf(t, nodes)
		answered, end := registerMany(t, lead)
		var ids []message.SessionID
		for range 500 {
			ids = append(ids, <-answered)
		}
		lead.net.disconnect(lead)
		end()
		lead.crash()
		view := leaderOf(t, except(nodes, lead)).store.View()
		for _, id := range ids {
			if _, ok := view.Session(id); !ok {
				t.Fatalf("the new leader does not know %v, which was answered", id)
			}
		}
		lead.start()
		poll.Until(t, "three again", func() bool { return lead.store.Status().Quorum && !lead.store.Status().Provisional })
	}
}

// formerLeases: a change after the loss of the leader becomes visible when the leases of the former
// leader have ended, neither earlier nor later.
func formerLeases(t *testing.T) {
	nodes := cluster(t, 3)
	for i := range 6 {
		lead := leaderOf(t, nodes)
		rest := except(nodes, lead)
		lead.net.disconnect(lead) // the leader still runs, and serves its clients
		begin, term := time.Now(), lead.store.raftNode.raft.CurrentTerm()
		index, err := rest[0].store.SetRoutes(t.Context(), "", []string{fmt.Sprint(i)}, Options{}) // members report it at once
		if err == nil {
			err = rest[0].store.WaitVisible(t.Context(), index)
		}
		if err != nil {
			t.Fatal(err)
		}
		if lead.store.HasLease() {
			t.Errorf("visible after %v, while the former leader has a lease", time.Since(begin))
		}
		limit := 2 * time.Second
		if rest[0].store.raftNode.raft.CurrentTerm() > term+1 { // two candidates have both lost the first election
			limit = 4 * time.Second
		}
		if d := time.Since(begin); d > limit {
			t.Errorf("visible after %v", d)
		}
		lead.crash()
		lead.start()
		poll.Until(t, "three again", func() bool { return lead.store.HasLease() && !lead.store.Status().Provisional })
	}
}

func appliedOnce(t *testing.T) {
	nodes := cluster(t, 3)
	lead := leaderOf(t, nodes)
	rest := except(nodes, lead)
	answered, end := registerMany(t, rest[0])
	for i := range 2000 {
		<-answered
		if i == 1000 {
			lead.crash()
		}
	}
	end()
	mustRegister(t, rest[0], durable("behind them"), Options{})
	rest[0].rec.mu.Lock()
	defer rest[0].rec.mu.Unlock()
	seen := map[message.SessionID]int{}
	for _, e := range rest[0].rec.events {
		if c, ok := e.(state.SessionChanged); ok && c.New != nil && c.New.IsConnected() {
			if seen[c.New.ID]++; seen[c.New.ID] > 1 {
				t.Fatalf("%v was registered again", c.New.ID)
			}
		}
	}
	if len(seen) < 1000 {
		t.Errorf("%d registrations", len(seen))
	}
}

func snapshotWhenIdle(t *testing.T) {
	for _, n := range cluster(t, 3) {
		if err := n.store.raftNode.raft.Snapshot().Error(); err != nil {
			t.Errorf("node %d: %v", n.id, err)
		}
	}
}

// votersAreBounded: five of seven members vote. When a voter is removed, another member replaces
// it.
func votersAreBounded(t *testing.T) {
	nodes := cluster(t, 7)
	lead := leaderOf(t, nodes)
	voters := lead.store.Status().Voters
	if len(voters) != MaxVoters {
		t.Fatalf("%d voters of seven members", len(voters))
	}
	var gone *testNode
	for _, n := range nodes {
		if n != lead && n.id == voters[len(voters)-1] {
			gone = n
		}
	}
	if gone == nil {
		gone = nodes[voters[0]-1]
	}
	gone.crash()
	if err := lead.store.RemoveMember(t.Context(), gone.id); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "five vote again", func() bool { return len(lead.store.Status().Voters) == MaxVoters })
	for _, n := range except(nodes, gone) {
		mustRegister(t, n, durable(fmt.Sprint("c", n.id)), Options{})
	}
}

// TestRaftVersions: some versions of the Raft library are known to be broken.
func TestRaftVersions(t *testing.T) {
	mod, err := os.ReadFile(filepath.Join("..", "..", "..", "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	versions := map[string]string{}
	for line := range strings.Lines(string(mod)) {
		if f := strings.Fields(line); len(f) >= 2 {
			versions[f[0]] = f[1]
		}
	}
	for _, b := range []struct{ module, version, why string }{
		{"github.com/hashicorp/raft", "v1.7.0", "two of three may find no leader (606)"},
		{"github.com/hashicorp/raft", "v1.7.1", "two of three may find no leader (609)"},
	} {
		if v := versions[b.module]; v == "" || v == b.version {
			t.Errorf("%s %q: %s", b.module, v, b.why)
		}
	}
}
