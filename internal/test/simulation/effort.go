package simulation

import (
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Effort is the work of the clients and of the brokers since the start of a simulation. It includes the processes that have ended.
type Effort struct {
	// Requests are the packets that clients have sent. ClientBytes are those that they have sent or received.
	Requests, ClientBytes int64
	Starts                int64

	Transactions, TimerCalls, StoredBytes int64
	// LinkWrites and LinkBytes cover all connections between nodes. A write has one frame, or several that were ready together.
	LinkWrites, LinkBytes int64
}

// Effort returns the counts so far.
func (c *Cluster) Effort() Effort {
	t := &c.Net.traffic
	e := Effort{Requests: t.requests.Load(), ClientBytes: t.clientBytes.Load(), LinkWrites: t.linkWrites.Load(), LinkBytes: t.linkBytes.Load()}
	for _, n := range c.Nodes {
		n.meter.addTo(&e)
	}
	return e
}

// clientHost is the host of all clients.
const clientHost = "client"

// traffic counts the writes on a Network.
type traffic struct{ requests, clientBytes, linkWrites, linkBytes atomic.Int64 }

func (t *traffic) countWrite(from, to *endpoint, bytes int) {
	switch clientHost {
	case from.host:
		t.requests.Add(1)
		t.clientBytes.Add(int64(bytes))
	case to.host:
		t.clientBytes.Add(int64(bytes))
	default:
		t.linkWrites.Add(1)
		t.linkBytes.Add(int64(bytes))
	}
}

// meter adds up the work of the processes of one node.
type meter struct {
	mu    sync.Mutex
	ended Effort
	// These belong to the latest process.
	txns   *txn.Manager
	stored *metrics.Counter
}

func (m *meter) beginProcess(p broker.Parts) {
	var ended Effort
	m.addTo(&ended)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ended, m.txns, m.stored = ended, p.Txns, p.Metrics.Counter("message_store_written_bytes", "")
}

func (m *meter) addTo(e *Effort) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.txns == nil {
		return
	}
	e.Starts += m.ended.Starts + 1
	e.Transactions += m.ended.Transactions + m.txns.CountBegun()
	e.TimerCalls += m.ended.TimerCalls + m.txns.CountTimerCalls()
	e.StoredBytes += m.ended.StoredBytes + int64(m.stored.Value())
}
