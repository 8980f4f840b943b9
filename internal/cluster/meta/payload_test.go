package meta

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

const largeMessages = 8

func largePayload(i int) []byte { return bytes.Repeat([]byte{byte(i)}, message.MinStoredPayload+i) }

func retainLargeMessages(t *testing.T, n *testNode) {
	t.Helper()
	for i := range largeMessages {
		if _, err := n.store.SetRetained(t.Context(), &message.Message{Topic: fmt.Sprint(i), Payload: largePayload(i), Retain: true}, Options{}); err != nil {
			t.Fatal(err)
		}
	}
}

func checkLargeMessages(t *testing.T, n *testNode) {
	t.Helper()
	for i := range largeMessages {
		p, ok := n.store.View().Retained("", fmt.Sprint(i))
		if !ok {
			t.Fatalf("node %d lacks message %d", n.id, i)
		}
		if m, err := p.Unpack(); err != nil || !bytes.Equal(m.Payload, largePayload(i)) {
			t.Errorf("node %d has another message %d: %v", n.id, i, err)
		}
	}
	if info, err := os.Stat(n.store.path(payloadFile)); err != nil || info.Size() < largeMessages*message.MinStoredPayload {
		t.Errorf("node %d does not keep the payloads on disk: %v, %v", n.id, info, err)
	}
}

func TestLargeRetainedMessagesSurviveJoinAndRestart(t *testing.T) {
	net := newNetwork(t)
	first, second := net.node(1).start(), net.node(2).start()
	retainLargeMessages(t, second)
	second.join(t, first)
	poll.Until(t, "the merged messages", func() bool { return first.store.Applied() >= second.store.Applied() })
	checkLargeMessages(t, first)
	second.crash()
	checkLargeMessages(t, second.start())
	first.stop()
	checkLargeMessages(t, first.start())
}

// The snapshot of a stopping node would replace the log, which has the only good copy.
func TestDamagedPayloadDoesNotReachTheSnapshot(t *testing.T) {
	n := newNetwork(t).node(1).start()
	retainLargeMessages(t, n)
	if err := os.WriteFile(n.store.path(payloadFile), make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	if err := n.store.raftNode.raft.Snapshot().Error(); err == nil {
		t.Error("a snapshot was written from damaged payloads")
	}
	n.stop()
	checkLargeMessages(t, n.start())
}
