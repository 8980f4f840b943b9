package broker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// joinBilling connects a durable MQTT 5 worker to the group billing.
func joinBilling(t *testing.T, b *Broker, receiveMaximum uint16, qos byte) *mqtttest.Conn {
	t.Helper()
	c, ack, err := mqtttest.Join(t.Context(), addressOf(t, b, "listener.tcp.default"), &packet.Connect{
		Version: packet.V5, ClientID: "worker", SessionExpiry: 60, HasSessionExpiry: true, ReceiveMaximum: receiveMaximum,
	})
	failIf(t, err)
	t.Cleanup(func() { c.Close() })
	if c.Timeout = poll.Patience; !ack.SessionPresent {
		failIf(t, c.Subscribe("$share/billing/jobs", qos))
	}
	return c
}

func runLine(t *testing.T, b *Broker, line string) string {
	t.Helper()
	stdout, _ := runAdmin(t, b, "", strings.Fields(line)...)
	return strings.TrimSpace(stdout)
}

// Like MQTT.js, the worker counts each job without a PUBREL against its Receive Maximum, also those of earlier connections.
func TestLostPubrecsDoNotJamAWorker(t *testing.T) {
	for _, receiveMaximum := range []uint16{1, 2, 5} {
		t.Run(fmt.Sprint(receiveMaximum), func(t *testing.T) {
			b := serveBroker(t, openACL(t)...)
			runLine(t, b, "group add name=billing topic=jobs window=5")
			unreleased := map[uint16]bool{}
			for breaks := 1; breaks <= 4; breaks++ {
				c := joinBilling(t, b, receiveMaximum, 2)
				runLine(t, b, "pub topic=jobs message=job --qos 2")
				for hasJob := false; !hasJob; {
					p, err := c.Receive()
					failIf(t, err)
					if job, ok := p.(*packet.Publish); ok {
						unreleased[job.PacketID], hasJob = true, true
					} else if release, ok := p.(*packet.Ack); ok {
						delete(unreleased, release.PacketID)
						failIf(t, c.Send(&packet.Ack{Kind: packet.TypePubcomp, PacketID: release.PacketID}))
					}
				}
				if len(unreleased) > int(receiveMaximum) {
					t.Fatalf("the worker has %d jobs", len(unreleased))
				}
				c.Close()
				poll.Until(t, "the dead letter", func() bool {
					return runLine(t, b, "dead-letter show outcome=unknown --jq .dead_letters|length") == fmt.Sprint(breaks)
				})
			}
		})
	}
}

func TestMQTTWorkerNamesAJobByItsID(t *testing.T) {
	for delay, want := range map[string]string{"86400": "retrying", "soon": "with_worker"} {
		t.Run(delay, func(t *testing.T) {
			b := serveBroker(t, openACL(t)...)
			runLine(t, b, "group add name=billing topic=jobs retry-delay=0s")
			c := joinBilling(t, b, 1, 1)
			runLine(t, b, "pub topic=jobs message=job --qos 1")
			job, err := mqtttest.Expect[*packet.Publish](c)
			failIf(t, err)
			id := job.Properties.User[1].Value
			find := func() string {
				return runLine(t, b, "group find id="+id+` --jq [.places[]|.state,.attempts]|join("/")`)
			}
			if got := find(); got != "with_worker/0" {
				t.Errorf("job %s is %s", id, got)
			}
			failIf(t, c.Send(&packet.Publish{Topic: "$job/retry/" + id + "/" + delay}, &packet.Ack{Kind: packet.TypePuback, PacketID: job.PacketID}))
			poll.Until(t, "the state "+want, func() bool { return find() == want+"/1" })
		})
	}
}
