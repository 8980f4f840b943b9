package simulation_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/backup/backupfile"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var backupSeeds = flag.Uint64("backup-seeds", 2, "how often a cluster is saved under load and restored")

func trySave(n *simulation.Node, partial bool) (file []byte, contents *pb.BackupContents, err error) {
	err = n.Parts().Backups.Create(context.Background(), &pb.CreateBackupRequest{Partial: partial}, func(r *pb.CreateBackupResponse) error {
		file, contents = append(file, r.GetData()...), r.GetContents()
		return nil
	})
	return file, contents, err
}

func mustSave(c *simulation.Cluster, n *simulation.Node, partial bool) ([]byte, *pb.BackupContents) {
	c.T.Helper()
	file, contents, err := trySave(n, partial)
	if err != nil {
		c.T.Fatalf("backup on %s: %v\n%s", n.Name, err, c.History.About(50))
	}
	return file, contents
}

func tryRestore(n *simulation.Node, file []byte, dryRun bool) (*pb.RestoreBackupResponse, error) {
	return n.Parts().Backups.Restore(context.Background(), bytes.NewReader(file), dryRun)
}

// restoreIntoNew returns a new cluster with the content of a backup.
func restoreIntoNew(t *testing.T, file []byte, o simulation.Options) *simulation.Cluster {
	t.Helper()
	c := simulation.New(t, o)
	if _, err := tryRestore(c.Nodes[0], file, false); err != nil {
		t.Fatalf("restore: %v\n%s", err, c.History.About(50))
	}
	return c
}

func expectReason(t *testing.T, err error, want pb.ErrorReason, text string) {
	t.Helper()
	if apierror.ReasonOf(err) != want || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v (%v), want %v with %q", err, apierror.ReasonOf(err), want, text)
	}
}

// startHoppers starts durable clients that move from node to node and acknowledge no message.
func startHoppers(ctx context.Context, c *simulation.Cluster, wg *sync.WaitGroup, filters map[string]string) {
	for id, filter := range filters {
		cl := c.Client(id, 5, true)
		cl.AckOnly = -1
		if _, err := cl.Connect(c.Nodes[c.Number(3)]); err != nil {
			c.T.Fatal(err)
		}
		subscribe(c, cl, filter, 2)
		wg.Go(func() {
			for ctx.Err() == nil {
				time.Sleep(time.Duration(c.Number(40)) * time.Millisecond)
				cl.Drop()
				time.Sleep(time.Duration(c.Number(20)) * time.Millisecond)
				_, _ = cl.Connect(c.Nodes[c.Number(3)])
			}
		})
	}
}

// In every second run two followers cannot reach each other, so their spools fill and hand-overs between them stay unfinished.
func TestBackupWhileSessionsMove(t *testing.T) {
	t.Parallel()
	filters := map[string]string{"a": "t", "b": "t", "c": "t", "g1": "$share/g/t", "g2": "$share/g/t", "g3": "$share/g/t"}
	for seed := uint64(1); seed <= *backupSeeds; seed++ {
		settings := map[string]string{"max_offline_messages": "-1", "max_online_messages": "-1"}
		if seed%2 == 0 { // a follower that uses the other's second copy would make it restart, which ends the backup
			settings["message_store.copies"] = "1"
		}
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			bubble(t, simulation.Options{Seed: seed, Nodes: 3, Settings: settings}, func(c *simulation.Cluster) {
				leader, followers := splitRoles(c)
				leaveSession(c, "parked", followers[0])
				ctx, stop := context.WithCancel(context.Background())
				var wg sync.WaitGroup
				defer wg.Wait()
				defer stop()
				startHoppers(ctx, c, &wg, filters)
				var mu sync.Mutex
				var acknowledged []string
				for i := range 6 {
					pub, qos := connect(c, fmt.Sprint("pub", i), 5, false, c.Nodes[i/2]), byte(1+i%2)
					wg.Go(func() {
						for n := 0; n < 150 && ctx.Err() == nil; n++ {
							s := pub.Publish("t", fmt.Sprintf("q%d %s %04d", qos, pub.ID, n), qos, false)
							select {
							case <-s.Done():
							case <-ctx.Done():
								return
							}
							if mu.Lock(); s.Kept {
								acknowledged = append(acknowledged, s.Payload)
							}
							mu.Unlock()
							time.Sleep(10 * time.Millisecond)
						}
					})
				}
				time.Sleep(time.Duration(400+c.Number(600)) * time.Millisecond)
				if seed%2 == 0 {
					c.Split(followers[:1], followers[1:])
					c.Await("a spool", func() error {
						if metric(c, "cluster_spool_bytes") < 2000 {
							return fmt.Errorf("it has %d bytes", metric(c, "cluster_spool_bytes"))
						}
						return nil
					})
				}
				mu.Lock()
				want := slices.Clone(acknowledged)
				mu.Unlock()
				file, contents := mustSave(c, leader, false)
				c.T.Logf("%d messages were acknowledged, and the file has %d", len(want), contents.GetMessages())
				checkSavedOnce(c.T, file)
				stop()
				c.Heal()
				wg.Wait()
				for _, n := range c.Nodes {
					n.Stop()
				}
				for _, size := range []int{1, 5} {
					target := restoreIntoNew(c.T, file, simulation.Options{Seed: seed, Nodes: size, Settings: settings})
					checkRestoredQueues(target, want, int(contents.GetMessages()))
				}
			})
		})
	}
}

func checkSavedOnce(t *testing.T, file []byte) {
	t.Helper()
	seen := map[string]bool{}
	if _, err := backupfile.Read(bytes.NewReader(file), backupfile.Visitor{OnQueued: func(q backupfile.Queued) error {
		key := q.Message.ID.String() + " for " + q.Entry.Group
		if q.Entry.Group == "" {
			key += q.Session.ClientID
		}
		if seen[key] {
			t.Errorf("the file has %s twice", key)
		}
		seen[key] = true
		return nil
	}}); err != nil {
		t.Fatal(err)
	}
}

func checkRestoredQueues(c *simulation.Cluster, want []string, total int) {
	c.T.Helper()
	var clients []*simulation.Client
	for i, id := range []string{"parked", "a", "b", "c", "g1", "g2", "g3"} {
		clients = append(clients, connect(c, id, 5, true, c.Nodes[i%len(c.Nodes)]))
	}
	c.Await("the restored messages", func() error {
		got := 0
		for _, cl := range clients {
			got += len(cl.Got())
		}
		if got != total {
			return fmt.Errorf("%d of %d have arrived", got, total)
		}
		return nil
	})
	for _, members := range [][]*simulation.Client{clients[0:1], clients[1:2], clients[2:3], clients[3:4], clients[4:]} {
		copies, last := map[string]int{}, map[string]string{}
		for _, cl := range members {
			for _, p := range payloads(cl) {
				publisher := strings.Fields(p)[1]
				if copies[p]++; copies[p] > 1 {
					c.T.Errorf("%s got %q twice", cl.ID, p)
				}
				if len(members) == 1 && p < last[publisher] {
					c.T.Errorf("%s got %q after %q", cl.ID, p, last[publisher])
				}
				last[publisher] = p
			}
		}
		for _, p := range want {
			if copies[p] == 0 {
				c.T.Errorf("%s lacks %q in a cluster of %d", members[0].ID, p, len(c.Nodes))
			}
		}
	}
}

func TestRestoreBringsBackTheMetadata(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 1}, func(c *simulation.Cluster) {
		t, source := c.T, c.Nodes[0]
		if _, err := source.Parts().Meta.Provision(t.Context(), &metapb.Provision{
			PutAccounts: []*metapb.Account{{Name: "ann", Hash: "h"}}, Rules: []*metapb.Rule{{User: "ann", Topic: "#", Access: 3}},
			PutBans:  []*metapb.Ban{{Target: &metapb.BanTarget{Kind: 1, Name: "banned"}}},
			PutKeys:  []*metapb.Key{{Hash: make([]byte, 32), Scope: "mgmt", Role: "admin"}},
			Settings: &metapb.ChangeSettings{Set: []*metapb.Setting{{Key: "max_inflight_messages", Value: "7"}}},
		}); err != nil {
			t.Fatal(err)
		}
		leaveSession(c, "sub", source)
		brief := c.Client("brief", 5, true)
		brief.Expiry = 30
		if _, err := brief.Connect(source); err != nil {
			t.Fatal(err)
		}
		brief.Disconnect()
		publish(c, connect(c, "clean", 5, false, source), "t", "kept", 1, true)
		file, saved := mustSave(c, source, false)
		_, err := tryRestore(source, file, false)
		expectReason(t, err, pb.ErrorReason_ERROR_REASON_HAS_SESSIONS, "has 3")
		time.Sleep(time.Minute)

		target := simulation.New(t, simulation.Options{Seed: 2, Nodes: 2})
		_, empty := mustSave(target, target.Nodes[0], false)
		_, err = tryRestore(target.Nodes[0], file[:len(file)-1], false)
		expectReason(t, err, pb.ErrorReason_ERROR_REASON_INVALID_FILE, "backup file")
		if plan, err := tryRestore(target.Nodes[0], file, true); err != nil || plan.GetContents().GetSessions() != 2 || plan.GetExpiredSessions() != 1 {
			t.Fatalf("dry run: %v, %v", plan, err)
		}
		expectSameCounts(target, empty)

		if _, err := tryRestore(target.Nodes[0], file, false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		for _, n := range target.Nodes { // everything has to be on disk
			n.PowerOff()
		}
		startApart(target, 0, 0)
		target.AwaitSettled()
		if again, err := tryRestore(target.Nodes[1], file, false); err != nil || again.GetChanged() {
			t.Fatalf("a repeated restore must change nothing: %v, %v", again, err)
		}
		other, _ := mustSave(target, target.Nodes[0], false)
		_, err = tryRestore(target.Nodes[1], other, false)
		expectReason(t, err, pb.ErrorReason_ERROR_REASON_HAS_SESSIONS, "has 1")
		saved.Sessions-- // brief has expired
		expectSameCounts(target, saved)
		if got := target.Nodes[1].Parts().Settings.Config().Int("max_inflight_messages"); got != 7 {
			t.Errorf("max_inflight_messages is %d", got)
		}
		sub := target.Client("sub", 5, true)
		if present, err := sub.Connect(target.Nodes[1]); err != nil || present {
			t.Fatalf("the first CONNACK must make the client discard its packet identifiers: present %v, %v", present, err)
		}
		publish(target, connect(target, "clean", 5, false, target.Nodes[0]), "t", "new", 1, false)
		expectOnly(target, sub, "kept", "new")
		sub.Disconnect()
		mustResume(target, sub, target.Nodes[0])
	})
}

// expectSameCounts compares a backup of the cluster with an earlier one.
func expectSameCounts(c *simulation.Cluster, want *pb.BackupContents) {
	c.T.Helper()
	_, got := mustSave(c, c.Nodes[0], false)
	if d := cmp.Diff(want, got, protocmp.Transform(), protocmp.IgnoreFields(got, "created", "cluster", "nodes", "file_bytes")); d != "" {
		c.T.Fatalf("contents (-want +got):\n%s", d)
	}
}

func TestBackupWithMissingNodes(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		leaveSession(c, "sub", followers[0])
		followers[0].Stop()
		spooled := publishSeries(c, leader, 3, 0)
		_, _, err := trySave(leader, false)
		expectReason(c.T, err, pb.ErrorReason_ERROR_REASON_BACKUP_INCOMPLETE, followers[0].FullName())
		for i, down := range followers { // the second one takes the quorum with it
			down.Stop()
			time.Sleep(30 * time.Second)
			file, contents := mustSave(c, leader, true)
			if len(contents.GetMissingNodes()) != i+1 || contents.GetWithoutQuorum() != (i == 1) {
				c.T.Errorf("%d nodes are down, and the file has %v", i+1, contents)
			}
			target := restoreIntoNew(c.T, file, simulation.Options{Seed: 1, Nodes: 1})
			expectOnly(target, connect(target, "sub", 5, true, target.Nodes[0]), spooled...)
		}
	})
}

// interruptRestore kills a node as soon as a restore has created a session, and starts the node again.
func interruptRestore(c *simulation.Cluster, file []byte, coordinator, victim *simulation.Node) {
	c.T.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	parts, result := coordinator.Parts(), make(chan error, 1)
	go func() {
		_, err := parts.Backups.Restore(ctx, bytes.NewReader(file), false)
		result <- err
	}()
	for parts.Meta.View().SessionCount() == 0 && len(result) == 0 {
		time.Sleep(10 * time.Microsecond)
	}
	if victim == coordinator {
		cancel()
	}
	victim.Kill()
	expectReason(c.T, <-result, pb.ErrorReason_ERROR_REASON_RESTORE_UNFINISHED, "interrupted")
	mustStart(c, victim)
	c.AwaitSettled()
	if _, err := c.Client("early", 5, false).Connect(victim); err == nil {
		c.T.Error("a client was accepted during an unfinished restore")
	}
	_, _, err := trySave(victim, false)
	expectReason(c.T, err, pb.ErrorReason_ERROR_REASON_RESTORE_UNFINISHED, "restore has finished")
}

func TestInterruptedRestore(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 1}, func(c *simulation.Cluster) {
		for i := range 30 {
			leaveSession(c, fmt.Sprint("sub", i), c.Nodes[0])
		}
		leaveBackupWorker(c, "worker", c.Nodes[0])
		sent := publishSeries(c, c.Nodes[0], 3, 0)
		file, saved := mustSave(c, c.Nodes[0], false)

		target := simulation.New(c.T, simulation.Options{Seed: 2, Nodes: 3})
		target.Net.SetDelay(2 * time.Millisecond)
		interruptRestore(target, file, target.Nodes[0], target.Nodes[0])
		for _, want := range []bool{true, false} {
			resp, err := target.Nodes[1].Parts().Backups.CancelRestore(context.Background(), false)
			if err != nil || resp.GetChanged() != want || (resp.GetDeletedSessions() > 0) != want {
				c.T.Fatalf("cancel: %v, %v", resp, err)
			}
		}
		connect(target, "clean", 5, false, target.Nodes[2]).Disconnect()
		time.Sleep(time.Second)

		interruptRestore(target, file, target.Nodes[0], target.Nodes[1])
		if _, err := tryRestore(target.Nodes[2], file, false); err != nil {
			c.T.Fatal(err)
		}
		expectSameCounts(target, saved)
		owners := map[message.NodeID]bool{}
		for s := range target.Nodes[0].Parts().Meta.Sessions {
			owners[s.Owner] = true
		}
		if len(owners) < 2 {
			c.T.Errorf("one node has all sessions")
		}
		expectOnly(target, connect(target, "sub7", 5, true, target.Nodes[1]), sent...)
	})
}

// The session is on a node that cannot reach its source, so both nodes have a part of its queue.
func TestBackupKeepsTheOrderOfAMovingSession(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"message_store.copies": "1", "netsplit_disconnect_after": "0"}
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, Settings: settings}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		for i, id := range []string{"sub", "other"} { // both directions, so that the order of the nodes does not decide
			sub, pub := connect(c, id, 5, true, followers[i]), connect(c, "pub", 5, false, leader)
			subscribe(c, sub, id, 2)
			sub.Disconnect()
			publish(c, pub, id, "old", 2, false)
		}
		c.Split(followers[:1], followers[1:])
		for i, id := range []string{"other", "sub"} {
			connect(c, id, 5, true, followers[i]).Disconnect()
			publish(c, connect(c, "pub", 5, false, leader), id, "new", 2, false)
		}
		file, _ := mustSave(c, leader, false)
		target := restoreIntoNew(c.T, file, simulation.Options{Seed: 1, Nodes: 1})
		for _, id := range []string{"sub", "other"} {
			expectOnly(target, connect(target, id, 5, true, target.Nodes[0]), "old", "new")
		}
	})
}
