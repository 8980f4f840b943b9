package simulation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func leaveBackupWorker(c *simulation.Cluster, id string, n *simulation.Node) *simulation.Client {
	worker := connect(c, id, 5, true, n)
	subscribe(c, worker, "$share/g/t", 2)
	worker.Disconnect()
	time.Sleep(time.Second)
	return worker
}

// The copy keeps the jobs that the survivor has dispatched from it.
func TestBackupSkipsJobsTakenFromACopy(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		awaitCopies(c)
		worker := leaveBackupWorker(c, "worker", c.Nodes[0])
		sent := publishSeries(c, c.Nodes[0], 40, 0)
		survivor := killFirst(c)
		worker.AckOnly = 5
		mustResume(c, worker, survivor)
		time.Sleep(time.Minute)
		file, _ := mustSave(c, survivor, true)
		target := restoreIntoNew(c.T, file, pairWith())
		late := connect(target, "late", 5, true, target.Nodes[0])
		subscribe(target, late, "$share/g/t", 2)
		expectOnly(target, late, sent[5:]...)
	})
}

func TestRestoreOfAGroupWithoutSessions(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		d := &groupinfo.Declaration{Key: groupinfo.Key{Name: "g", Filter: "t"}, Overflow: "refuse", Window: 1}
		if err := c.Nodes[0].Parts().Meta.PutGroup(c.T.Context(), nil, d); err != nil {
			c.T.Fatal(err)
		}
		sent := publishSeries(c, c.Nodes[0], 5, 0)
		for _, id := range []string{"ended", "hung"} { // the first job becomes a dead letter, and the second one stays with its member
			worker := c.Client(id, 5, false)
			worker.AckOnly = -1
			if _, err := worker.Connect(c.Nodes[1]); err != nil {
				c.T.Fatal(err)
			}
			subscribe(c, worker, "$share/g/t", 2)
			if time.Sleep(3 * time.Second); id == "ended" {
				worker.Disconnect()
			}
		}
		file, _ := mustSave(c, c.Nodes[1], false)
		target := restoreIntoNew(c.T, file, pairWith())
		if _, err := tryRestore(target.Nodes[1], file, false); err != nil { // it must not add the jobs again
			c.T.Fatal(err)
		}
		var dead []groupinfo.DeadLetter
		for _, n := range target.Nodes {
			if err := n.Parts().Groups.DeadLetters(d.Key, groupinfo.Selection{}, "", func(l groupinfo.DeadLetter) bool {
				dead = append(dead, l)
				return true
			}); err != nil {
				c.T.Fatal(err)
			}
		}
		if len(dead) != 1 || dead[0].Member != "ended" || dead[0].Reason != "session_ended" {
			c.T.Errorf("dead letters: %+v", dead)
		}
		worker := connect(target, "worker", 5, false, target.Nodes[0])
		subscribe(target, worker, "$share/g/t", 2)
		expectOnly(target, worker, sent[1:]...)
	})
}

// The file has the jobs of the worker first, and then those of one node after the other.
func TestRestoreKeepsTheOrderOfATopic(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		d := &groupinfo.Declaration{Key: groupinfo.Key{Name: "g", Filter: "t"}, Overflow: "refuse", Policy: "by_topic", Window: 3}
		if err := c.Nodes[0].Parts().Meta.PutGroup(c.T.Context(), nil, d); err != nil {
			c.T.Fatal(err)
		}
		hung := connect(c, "hung", 5, true, c.Nodes[1])
		hung.AckOnly = -1
		subscribe(c, hung, "$share/g/t", 2)
		publishers := []*simulation.Client{connect(c, "first", 5, false, c.Nodes[0]), connect(c, "second", 5, false, c.Nodes[1])}
		var sent []string
		for i := range 600 {
			sent = append(sent, fmt.Sprint(i))
			publish(c, publishers[i%2], "t", sent[i], 2, false)
			time.Sleep(10 * time.Millisecond)
		}
		file, _ := mustSave(c, c.Nodes[0], false)
		target := restoreIntoNew(c.T, file, pairWith("shared_subscription_look_ahead", "100")) // the index would sort a shorter backlog
		worker := connect(target, "worker", 5, true, target.Nodes[0])
		subscribe(target, worker, "$share/g/t", 2)
		time.Sleep(time.Minute)
		var got []string
		for _, r := range worker.Got() {
			got = append(got, r.Payload)
		}
		if diff := cmp.Diff(sent, got); diff != "" {
			c.T.Errorf("the restored jobs (-want +got):\n%s", diff)
		}
	})
}
