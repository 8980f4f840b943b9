package simulation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// persistent_client_expiration, when it is set or shortened, also ends the sessions that are offline
// already, one period later and regardless of restarts. MQTT 5 sessions keep their own expiry.
func TestExpirationSetLater(t *testing.T) {
	t.Parallel()
	const key = "persistent_client_expiration"
	for _, before := range []string{"never", "1y"} {
		for _, how := range []string{"restart", "set"} {
			t.Run(before+"/"+how, func(t *testing.T) {
				settings := map[string]string{key: before}
				bubble(t, simulation.Options{Seed: 1, Nodes: 1, Settings: settings}, func(c *simulation.Cluster) {
					n := c.Nodes[0]
					restart := func() {
						n.Stop()
						if err := n.Start(); err != nil {
							c.T.Fatal(err)
						}
					}
					expect := func(id string, want bool) {
						c.T.Helper()
						_, isRegistered := n.Parts().Meta.Session(message.SessionID{ClientID: id})
						if hasQueue := n.Parts().Queues.Get(message.SessionID{ClientID: id}) != nil; isRegistered != want || hasQueue != want {
							c.T.Errorf("%s: registered %t, queue %t, want %t", id, isRegistered, hasQueue, want)
						}
					}
					connect(c, "old", 4, true, n).Disconnect()
					connect(c, "for ever", 5, true, n).Disconnect()
					connected := connect(c, "connected", 4, true, n)
					time.Sleep(2 * time.Minute)

					if settings[key] = "60s"; how == "restart" {
						restart()
					} else if _, _, err := n.Parts().Settings.Set([]config.Override{{Key: key, Value: "60s"}}, false); err != nil {
						c.T.Fatal(err)
					}
					connected.Drop()
					time.Sleep(40 * time.Second)
					restart()
					expect("old", true)
					expect("connected", true)
					time.Sleep(30 * time.Second)
					expect("old", false)
					expect("connected", false)
					expect("for ever", true)
				})
			})
		}
	}
}

// The session expires while the registration of its returning client is on its way to the leader.
func TestClientThatReturnsAtItsExpiryGetsAllOrNothing(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		q.Net.SetRoundTrip(80 * time.Millisecond)
		pub := connect(q.Cluster, "pub", 5, true, a)
		for i := range 40 {
			id := fmt.Sprint("client", i)
			cl := subscribeExpiring(q.Cluster, id, 2, q.Nodes[i%2], id)
			cl.Disconnect()
			returns := time.Now().Add(2*time.Second - time.Duration(i/4-1)*20*time.Millisecond)
			time.Sleep(time.Second)
			publish(q.Cluster, pub, id, "waiting", 2, false)
			time.Sleep(time.Until(returns))
			isPresent, err := cl.Connect(q.Nodes[i/2%2])
			q.must(err)
			time.Sleep(time.Second)
			if got := payloads(cl); isPresent != (len(got) == 1) {
				q.T.Errorf("%s: the session is present: %t, but the client got %q", id, isPresent, got)
			}
		}
	})
}

// The worker misses the CONNACK that reports the end of its session, and so keeps the identifier of its last job.
func TestWorkerThatMissesItsExpiryGetsTheNextJob(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.declare(groupRules{})
		worker := q.newWorker("w", true, -1)
		worker.Expiry = 5
		q.join(worker, a)
		q.produce(b, 2, "first")
		expect(q.Cluster, worker, "first")
		worker.Drop()
		time.Sleep(time.Minute)
		connect(q.Cluster, worker.ID, 5, true, a).Drop()
		q.join(worker, a)
		q.produce(b, 2, "second")
		expect(q.Cluster, worker, "first", "second")
	})
}
