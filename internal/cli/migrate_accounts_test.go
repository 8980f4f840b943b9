package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/vernemqtest"
)

// queueMigration moves the queues of members of one group.
type queueMigration struct {
	t    *testing.T
	node *realNode
	old  *vernemqtest.VerneMQ
}

func startQueueMigration(t *testing.T, old *vernemqtest.VerneMQ, settings ...string) queueMigration {
	t.Parallel()
	for i := range old.Sessions {
		s := &old.Sessions[i]
		s.Waiting, s.Subscriptions = s.Messages+s.Pubrels+s.Expired, []message.Subscription{{Filter: "$share/g/jobs", QoS: 2}}
	}
	n := newRealNode(t, 1, settings...)
	n.start(t)
	t.Cleanup(func() { n.end(t) })
	return queueMigration{t, n, old.Start(t)}
}

func (m queueMigration) expect(code int, flag string, texts ...string) {
	m.t.Helper()
	_, notes := runMigrateFor(m.t, code, m.node, m.old, "--queues", flag)
	for _, want := range texts {
		if !strings.Contains(notes, want) {
			m.t.Errorf("%s: expected %q in:\n%s", flag, want, notes)
		}
	}
}

func TestMigrationReadsEachQueueOnItsNode(t *testing.T) {
	skipShort(t)
	m := startQueueMigration(t, &vernemqtest.VerneMQ{Sessions: []vernemqtest.Session{
		{ClientID: "near", Messages: 3}, {ClientID: "far", Node: 1, Messages: 5, Pubrels: 2},
	}}, "max_offline_messages = 4")
	m.expect(command.ExitPartial, "--dry-run", `"far": the queue is on node1`, "7 would remain", "has 10 messages, and its limit in this cluster is 8")
	m.expect(command.ExitPartial, "--yes", "10 found, 3 moved, 7 remain, 0 vanished")
	some := filepath.Join(t.TempDir(), "clients.csv")
	if err := os.WriteFile(some, []byte("client_id\nnear\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.expect(0, "--clients="+some, "0 remain")
	m.old.Address += "," + m.old.SecondAddress
	m.expect(0, "--yes", "7 found, 7 moved, 0 remain, 0 vanished")
}

func TestMigrationFailsIfMessagesVanish(t *testing.T) {
	skipShort(t)
	m := startQueueMigration(t, &vernemqtest.VerneMQ{Sessions: []vernemqtest.Session{{ClientID: "worker", Messages: 3, Expired: 2}}})
	m.expect(command.ExitPartial, "--yes", "5 found, 3 moved, 0 remain, 2 vanished", `of "worker" have vanished`)
}

func TestMigrationFromVerneMQ13(t *testing.T) {
	skipShort(t)
	m := startQueueMigration(t, &vernemqtest.VerneMQ{
		Old: true, Is13: true, RetryInterval: 10, Retained: map[string]string{"a": "x"},
		Sessions: []vernemqtest.Session{{ClientID: "worker", Messages: 30, Pubrels: 4}},
	})
	m.expect(command.ExitPartial, "--only=sessions", "vmq-admin set retry_interval=", "34 found, 0 moved, 34 remain")
	m.old.Lock()
	m.old.RetryInterval = 86400
	m.old.Unlock()
	m.expect(0, "--yes", "retained messages: 1", "34 found, 34 moved, 0 remain, 0 vanished")
}

func TestMigrationOfLargeRetainedMessage(t *testing.T) {
	skipShort(t)
	old := &vernemqtest.VerneMQ{Retained: map[string]string{"large": strings.Repeat("x", 2<<20)}}
	startQueueMigration(t, old, "max_retained_message_size = 8MB").expect(0, "--yes", "retained messages: 1 of 1")
}
