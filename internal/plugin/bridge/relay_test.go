package bridge

import (
	"log/slog"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// thisBroker is a Broker of which a relay needs the cluster only.
type thisBroker struct{ Broker }

func (thisBroker) Cluster() string { return "0123456789abcdef" }

// BenchmarkRelay measures a message of QoS 1 and its acknowledgement between the two connections of
// a bridge.
func BenchmarkRelay(b *testing.B) {
	c := &Config{Name: "b", Version: packet.V5, Rules: []Rule{{Pattern: "#", Out: true, QoS: 1}}}
	one := &bridge{cfg: c, broker: thisBroker{}, log: slog.New(slog.DiscardHandler), count: newCounters(metrics.New(), c.Name), memory: newMemory(c)}
	local := &end{version: packet.V5, ack: &packet.Connack{}}
	remote := &end{version: packet.V5, ack: &packet.Connack{User: []message.UserProperty{{Name: Marker, Value: "fedcba9876543210"}}}}
	r := newRelay(one, local, remote, 20)
	p, ack := &packet.Publish{Topic: "bench/topic/17", Payload: make([]byte, 64), QoS: 1, PacketID: 7}, &packet.Ack{Kind: packet.TypePuback, PacketID: 7}
	b.ReportAllocs()
	for b.Loop() {
		now := time.Now()
		_ = r.handle(local, p, now)
		r.out.send(now)
		_ = r.handle(remote, ack, now)
		local.unsent, remote.unsent = local.unsent[:0], remote.unsent[:0]
	}
}
