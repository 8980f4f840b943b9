package loadgen

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func TestHistogram(t *testing.T) {
	var h, sum Histogram
	for i := range 1000 {
		h.Add(time.Duration(i+1) * time.Microsecond)
	}
	sum.merge(&h)
	for q, want := range map[float64]time.Duration{0.5: 500 * time.Microsecond, 0.99: 990 * time.Microsecond, 1: time.Millisecond} {
		got := sum.Quantile(q)
		if diff := (got - want).Abs(); diff > want/50 {
			t.Errorf("quantile %v is %v instead of %v", q, got, want)
		}
	}
	for _, ns := range []uint64{0, 1, 63, 64, 65, 1 << 20, 1<<63 + 1} {
		m := middle(bucket(ns))
		if diff := int64(m - ns); diff > int64(ns/32) || diff < -int64(ns/32) {
			t.Errorf("%d is counted as %d", ns, m)
		}
	}
}

func TestParseFrameReadsWhatPacketWrites(t *testing.T) {
	for _, v := range []byte{packet.V311, packet.V5} {
		for qos := range byte(3) {
			b := packet.AppendPublish(nil, v, &packet.Publish{
				QoS: qos, PacketID: 513, Topic: "t", Payload: []byte("job"), Properties: &message.Properties{ContentType: strings.Repeat("c", 200)},
			})
			for cut := range b {
				if f, err := parseFrame(b[:cut], v); f.raw != nil || err != nil {
					t.Fatalf("v%d QoS %d, %d of %d bytes: %+v, %v", v, qos, cut, len(b), f, err)
				}
			}
			f, err := parseFrame(b, v)
			if err != nil || len(f.raw) != len(b) || f.qos != qos || string(f.Payload) != "job" || qos > 0 && f.PacketID != 513 {
				t.Errorf("v%d QoS %d: %+v, %v", v, qos, f, err)
			}
		}
	}
	for _, b := range [][]byte{{0x30, 0xFF, 0xFF, 0xFF, 0xFF, 1}, {0x30, 1, 0}, {0x32, 2, 0, 0}, {0x30, 2, 0, 0}, {0x30, 3, 0, 0, 9}, {0x40, 1, 0}} {
		if _, err := parseFrame(b, packet.V5); !errors.Is(err, ErrMisbehaved) {
			t.Errorf("%x: %v", b, err)
		}
	}
}

func TestPayloadsAreJSONThatCompressesModerately(t *testing.T) {
	for _, size := range []int{MinPayload, 256, 1 << 10, 16 << 10} {
		var packed bytes.Buffer
		w, _ := flate.NewWriter(&packed, flate.BestSpeed)
		const count = 50
		p := newPayloads(size)
		for i := range count {
			want := label{publisher: i % 3, seq: int64(i), sentAt: time.Duration(i) * time.Hour}
			b := p.appendPayload(nil, want)
			if got, isIntact := p.parsePayload(b); got != want || !isIntact || len(b) != size || !json.Valid(b) {
				t.Fatalf("size %d: label %+v of %s", size, got, b)
			}
			w.Write(b)
		}
		if w.Close(); packed.Len() < count*size/6 || packed.Len() > count*size/2 {
			t.Errorf("payloads of %d bytes shrink to %d", size, packed.Len()/count)
		}
	}
}

func TestUnacknowledgedArrivalHidesNoLoss(t *testing.T) {
	var l ledger
	for seq := range int64(1000) {
		if seq != 900 {
			l.recordReceived(seq)
		}
		if seq != 950 {
			l.recordAccepted(seq)
		}
	}
	if l.countMissing() != 1 || l.recordReceived(3) || len(l.received.words) > 2 {
		t.Errorf("%d missing, received %+v", l.countMissing(), l.received)
	}
}

// newUnconnectedFlow has one publisher and two workers, to which the test passes packets itself.
func newUnconnectedFlow() *Flow {
	f := New(Config{
		PublishAt: []Endpoint{{}}, SubscribeAt: []Endpoint{{}}, Login: Login{Version: packet.V311}, Topic: "t", Shape: Shared, QoS: 2,
		Publishers: 1, Subscribers: 2, PayloadBytes: MinPayload, Rate: 10, Window: 4, Backlog: 1 << 20, ToleratesFaults: true,
	})
	f.began = time.Now()
	p := f.pubs[0]
	p.conn = &Conn{connack: &packet.Connack{}}
	p.ready = p.conn
	return f
}

func TestOnlyRepeatsThatAnApplicationSeesCount(t *testing.T) {
	f := newUnconnectedFlow()
	f.pubs[0].sent.Store(100)
	job := Frame{kind: packet.TypePublish, qos: 2, PacketID: 1, Payload: f.payloads.appendPayload(nil, label{seq: 70})}
	for i, step := range []struct {
		worker   int
		frame    Frame
		repeated int64
	}{{0, job, 0}, {0, job, 0}, {0, Frame{kind: packet.TypePubrel, PacketID: 1}, 0}, {0, job, 1}, {1, job, 2}} {
		if err := f.subs[step.worker].handleFrame(t.Context(), step.frame); err != nil || f.Counts().Repeated != step.repeated {
			t.Errorf("step %d: %+v, %v", i, f.Counts(), err)
		}
	}
	f.cfg.ToleratesFaults = false
	for _, seq := range []int64{70, 100} {
		if err := f.subs[0].recordMessage(f.payloads.appendPayload(nil, label{seq: seq})); !errors.Is(err, ErrMisbehaved) {
			t.Errorf("message %d: %v", seq, err)
		}
	}
}

func TestPublisherResumesItsExchangesWithTheirPlannedTimes(t *testing.T) {
	f := newUnconnectedFlow()
	p := f.pubs[0]
	p.oldest = packetIDs - 2 // the packet identifiers are 65534, 65535, 1 and 2
	p.sent.Store(p.oldest)
	p.due.Store(p.oldest + 9)
	p.appendBurst(nil)
	in := AppendAck(AppendAck(nil, packet.TypePubrec, 65534), packet.TypePubcomp, 65534)
	in = AppendAck(AppendAck(in, packet.TypePubrec, 65535), packet.TypePubrec, 65535)
	p.conn.in = packet.AppendAck(in, packet.V5, packet.TypePubrec, 2, packet.QuotaExceeded)
	if _, err := p.handleAcks(nil); err != nil || p.accepted != 2 || p.refused != 1 {
		t.Errorf("%+v, %v", f.Counts(), err)
	}
	want := packet.AppendPublish(AppendAck(nil, packet.TypePubrel, 65535), packet.V311, &packet.Publish{
		Dup: true, QoS: 2, PacketID: 1, Topic: "t/0", Payload: f.payloads.appendPayload(nil, label{seq: packetIDs, sentAt: packetIDs * time.Second / 10}),
	})
	if diff := cmp.Diff(want, p.encodeUnfinished()); diff != "" {
		t.Error(diff)
	}
}
