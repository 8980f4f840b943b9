package simulation_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func (q *workQueue) newClientOf(user, id string, isDurable bool) *simulation.Client {
	cl := q.Client(id, packet.V5, isDurable)
	cl.User = user
	return cl
}

func (q *workQueue) expectAdmitted(cl *simulation.Client, n *simulation.Node) *simulation.Client {
	q.T.Helper()
	_, err := cl.Connect(n)
	q.must(err)
	time.Sleep(time.Second)
	return cl
}

func (q *workQueue) expectOverQuota(cl *simulation.Client, n *simulation.Node) {
	q.T.Helper()
	_, err := cl.Connect(n)
	if refused, ok := errors.AsType[*simulation.RefusedError](err); !ok || refused.Reason != packet.QuotaExceeded {
		q.T.Fatalf("%s got %v, want a refusal with 0x97", cl.ID, err)
	}
}

func (q *workQueue) setLimit(key, value string) {
	for _, n := range q.Nodes {
		_, _, err := n.Parts().Settings.Set([]config.Override{{Key: key, Value: value}}, false)
		q.must(err)
	}
}

func TestQuotasCountTheWholeCluster(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		first, second, third := q.newClientOf("ann", "1", true), q.newClientOf("ann", "2", true), q.newClientOf("ann", "3", false)
		q.expectAdmitted(first, a)
		q.expectAdmitted(second, b)
		q.expectOverQuota(third, a)
		q.expectAdmitted(q.newClientOf("bob", "bob", true), a)
		q.expectOverQuota(q.newClientOf("ann", "bob", true), b) // the session of another user is not her own
		_, err := first.TakeOver(b)
		q.must(err)

		second.Disconnect()
		q.expectAdmitted(third, a)
		q.expectOverQuota(second, b)
		third.Disconnect()
		q.expectAdmitted(q.newClientOf("ann", "4", true), a).Disconnect()
		q.expectOverQuota(third, b) // a connection is free, but no session
		q.expectAdmitted(second, a)

		a.Kill()
		time.Sleep(10 * time.Second)
		q.expectOverQuota(third, b)
		q.expectAdmitted(second, b)
	}, "user_quota.max_connections", "2", "user_quota.max_sessions", "3", "reserve_sessions", "off")
}

func TestQuotaHoldsForConcurrentClients(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		var admitted atomic.Int32
		var wg sync.WaitGroup
		for i := range 40 {
			cl := q.newClientOf("ann", fmt.Sprint(i), i%4 < 2)
			wg.Go(func() {
				if _, err := cl.Connect(q.Nodes[i%2]); err == nil {
					admitted.Add(1)
				}
			})
		}
		wg.Wait()
		time.Sleep(time.Second)
		if u := a.Parts().Meta.Usage("ann"); admitted.Load() != 5 || u.Connections != 5 || u.Sessions != 5 {
			q.T.Errorf("%d clients were admitted, and the user has %+v", admitted.Load(), u)
		}
	}, "user_quota.max_connections", "5")
}

func TestQuotaOfMessagesIsSharedByTheNodes(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		clients := []*simulation.Client{q.expectAdmitted(q.newClientOf("ann", "1", true), a), q.expectAdmitted(q.newClientOf("ann", "2", true), b)}
		for _, active := range []int{1, 2} {
			time.Sleep(5 * time.Second)
			began := time.Now()
			var wg sync.WaitGroup
			for _, cl := range clients[:active] {
				wg.Go(func() {
					for i := range 100 / active {
						<-cl.Publish("t", fmt.Sprint(cl.ID, "/", active, i), 2, false).Done()
					}
				})
			}
			wg.Wait()
			if took := time.Since(began); took < 8*time.Second || took > 11*time.Second {
				q.T.Errorf("100 messages on %d nodes took %v of virtual time", active, took)
			}
		}
	}, "user_quota.max_message_rate", "10")
}

func TestLimitOfSessionMemory(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		device := q.expectAdmitted(q.newClientOf("", "device", true), a)
		subscribe(q.Cluster, device, "old", 1)
		q.setLimit("max_session_memory", "1KB")
		q.expectOverQuota(q.newClientOf("", "new", true), b)
		subscribe(q.Cluster, q.expectAdmitted(q.newClientOf("", "clean", false), b), "new", 1)
		device.Disconnect()
		subscribe(q.Cluster, q.expectAdmitted(device, b), "old", 1)
		if device.Subscribe("new", 1) == nil {
			q.T.Error("a durable session has got a further subscription")
		}
		device.End()
		time.Sleep(time.Second)
		if left := a.Parts().Meta.SessionMemory(); left != 0 {
			q.T.Errorf("%d bytes are counted without a durable session", left)
		}
	})
}

func TestLimitOfSessionExpiry(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		connect(q.Cluster, "v3", 4, true, a).Disconnect()
		connect(q.Cluster, "v5", 5, true, b).Drop()
		for _, want := range []bool{true, false} {
			time.Sleep(20 * time.Second)
			for _, id := range []string{"v3", "v5"} {
				if _, exists := a.Parts().Meta.Session(message.SessionID{ClientID: id}); exists != want {
					q.T.Errorf("%s exists: %t, want %t", id, exists, want)
				}
			}
		}
	}, "max_session_expiry", "30s")
}

func TestLimitOfRetainedRefusesTheValueAndKeepsTheFormerOne(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		device := connect(q.Cluster, "door", 5, false, a)
		for _, setting := range []string{"max_retained_message_size", "max_retained_bytes", "max_retained_memory"} {
			update := func(payload, want string) {
				isRefused := q.awaitAnswers([]*simulation.Sending{device.Publish("door", payload, 1, true)}) > 0
				reader := connect(q.Cluster, fmt.Sprint(setting, len(payload)), 5, false, b)
				defer reader.Disconnect()
				subscribe(q.Cluster, reader, "door", 0)
				time.Sleep(time.Second)
				if got := payloads(reader); !slices.Equal(got, []string{want}) || isRefused != (payload != want) {
					q.T.Errorf("%s: a new subscriber got %q, want %q; refused: %v", setting, got, want, isRefused)
				}
			}
			update("open", "open")
			q.setLimit(setting, "100")
			update("closed", "closed")
			update(strings.Repeat("x", 500), "closed")
			q.setLimit(setting, "1MB")
		}
	})
}

func TestQuotasOmitTheClientsOfASilentNode(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		q.expectAdmitted(q.newClientOf("ann", "stays", false), a)
		q.expectAdmitted(q.newClientOf("ann", "before", false), b)
		q.Split(q.Nodes[:1], q.Nodes[1:])
		time.Sleep(10 * time.Second)
		q.expectAdmitted(q.newClientOf("ann", "after", false), a)
		q.expectOverQuota(q.newClientOf("ann", "too many", false), a)
	}, "user_quota.max_connections", "2", "user_quota.max_sessions", "2")
}
