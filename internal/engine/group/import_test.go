package group

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// importJobs runs one import for the member "worker". All jobs have the same content.
func (n *node) importJobs(packets ...queue.ImportedPacket) {
	im, err := n.cfg.Queues.OpenImport(message.SessionID{ClientID: "worker"})
	n.must(err)
	n.cfg.Txns.Do(func(tx *txn.Tx) {
		for _, p := range packets {
			n.published++
			p.Message = &message.Message{ID: message.ID{Origin: n.id, Sequence: n.published}, Topic: "job", QoS: 2, Payload: []byte("job")}
			a := &Arrival{Key: workKey, Roster: n.cfg.Cluster.FindRoster(workKey), Message: p.Message, Policy: dispatch.Random, MustStore: true, IsImported: true}
			if _, err := n.ImportJob(tx, im, p, a); err != nil {
				n.t.Error(err)
			}
		}
	})
	rest()
}

func TestImportedJobInFlightBelongsToItsGroup(t *testing.T) {
	for name, finish := range map[string]func(*testCluster, *client){
		"the session ends": func(c *testCluster, w *client) {
			w.endSession()
			c.expect(figures{dead: 1})
		},
		"the worker returns after a restart": func(c *testCluster, w *client) {
			w.n.restart()
			w.n.join("other", durable2).expect()
			w.n.join("worker", durable2).complete("job")
			c.expect(figures{completed: 1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withNode(t, func(c *testCluster, a *node) {
				w := a.join("worker", durable2)
				w.disconnect()
				for range 2 {
					a.importJobs(queue.ImportedPacket{PacketID: 7, Dup: true})
					c.expect(figures{inFlight: 1})
				}
				finish(c, w)
			})
		})
	}
}

func TestRenumberedJobsAreImportedOnce(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.join("worker", durable2).disconnect()
		resent := func(pid uint16) queue.ImportedPacket {
			return queue.ImportedPacket{PacketID: pid, Dup: true, IsRenumbered: true}
		}
		a.importJobs(resent(2), resent(9))
		c.expect(figures{waiting: 2})
		for range 2 {
			a.restart()
			a.importJobs(resent(1), resent(2), resent(3))
			c.expect(figures{waiting: 3})
		}
	})
}
