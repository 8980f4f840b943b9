package session

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func TestSlowUpload(t *testing.T) {
	for name, c := range map[string]struct {
		minRate, rate int           // bytes per second
		sent          int           // of about 5,000 bytes; 0 for all
		closedAfter   time.Duration // 0 if the message is acknowledged
	}{
		"at the minimum":    {minRate: 100, rate: 100},
		"without a minimum": {rate: 5},
		"too slow":          {minRate: 100, rate: 50, sent: 250, closedAfter: 15 * time.Second},
		"stalls":            {minRate: 100, rate: 100, sent: 1500, closedAfter: 24500*time.Millisecond + 15*time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, with(func(s *Settings) { s.MinUploadRate = c.minRate }))
			defer n.stop()
			camera := n.join(5, &packet.Connect{ClientID: "camera", KeepAlive: 10})
			start := time.Now()
			data := packet.Append(nil, 5, &packet.Publish{Topic: "picture", QoS: 1, PacketID: 1, Payload: make([]byte, 5000)})
			if c.sent > 0 {
				data = data[:c.sent]
			}
			time.Sleep(9500 * time.Millisecond) // it begins when a PINGREQ is due
			for part := range slices.Chunk(data, c.rate) {
				time.Sleep(time.Second)
				if _, err := camera.nc.Write(part); err != nil {
					t.Fatalf("%s: after %v: %v", name, time.Since(start), err)
				}
			}
			if c.closedAfter == 0 {
				expect[*packet.Ack](camera)
			} else if d := expect[*packet.Disconnect](camera); d.Reason != packet.KeepAliveTimeout || time.Since(start) != c.closedAfter {
				t.Errorf("%s: %v after %v", name, d.Reason, time.Since(start))
			}
		})
	}
}
