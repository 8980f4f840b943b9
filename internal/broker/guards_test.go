package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// These tests check that a guard stops only what the operator has forbidden.

func TestDollarTopicIsOrdinaryUnlessTheBrokerUsesIt(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t, "delayed_publish = on")
		b.setRule("ann", "$aws/#", "readwrite")
		b.setRule("ann", "$SYS/#", "readwrite")
		ann, _ := b.join("ann", "ann", 0)
		for name, isAllowed := range map[string]bool{
			"$aws/things/oven": true, "$delayed/5/$aws/x": true, "$SYS/broker/connection/edge/state": true,
			"$iothub/twin": false, "$SYS/x": false, "$delayed/5/$SYS/x": false, "$share/g/jobs": false, "$job/x": false,
		} {
			check := b.run("", "acl check user=ann access=write topic="+name)
			if ann.publish(name).Failed() == isAllowed || strings.HasPrefix(check, "Allowed") != isAllowed {
				t.Errorf("%s: the client's answer is wrong, or that of acl check: %s", name, check)
			}
		}
	})
}

func TestFullQueueRefusesOnlyWhatItsClientMayRead(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t, "max_offline_messages = 2", "queue_overflow = refuse", "overflow_wait = 0")
		b.leaveOffline("jobs", "open")
		b.produce("open", "open")
		b.setRule("ann", "jobs", "write")
		b.produce("jobs", "jobs")
		b.awaitWaiting(2)
		b.producer.write(&packet.Publish{Topic: "open", QoS: 1, PacketID: 1})
		if ack, _ := b.producer.read().(*packet.Ack); ack.Reason != packet.QuotaExceeded || strings.Contains(ack.ReasonString, "ann") {
			t.Errorf("the publisher got %+v", ack)
		}
		for _, line := range []string{"events type=client_slowed", "pub topic=open message=x --qos=1"} {
			if out := b.run("", line); !strings.Contains(out, "client-id=ann") {
				t.Errorf("%s does not name the session: %s", line, out)
			}
		}
	})
}

func TestSessionOfACheckedUserCanBeHandedOver(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t, "plugins.vmq_passwd = on", "vmq_passwd.password_file = "+passwordFile(t, "ann", "one"))
		connect := func(user, password string) packet.Reason {
			c := dialClient(t, "tcp", addressOf(t, b.Broker, "listener.tcp.default"))
			return c.connect(5, "ann", user, password)
		}
		b.run("one", "user add name=bob --password-stdin")
		b.setRule("bob", "jobs", "read")
		c, _ := b.join("ann", "eve", 600, "jobs") // nobody checks this name
		b.leave(c)
		c, isPresent := b.join("ann", "bob", 600)
		b.leave(c)
		b.produce("jobs")
		if !isPresent || connect("eve", "one") != packet.ClientIdentifierNotValid {
			t.Fatal("an unchecked name has reserved the session, or a checked one has not")
		}
		if out := b.run("", "session hand-over client-id=ann user=ann --yes"); out != "Done\n" {
			t.Errorf("got %q", out)
		}
		if connect("bob", "one") != packet.ClientIdentifierNotValid || connect("ann", "wrong") != packet.ClientIdentifierNotValid {
			t.Error("the former user, or the new one without its password, has got the session")
		}
		c, _ = b.join("ann", "ann", 600)
		c.consume("jobs")
	})
}

func TestMQTT3PublisherThatIsNotReadGetsPingResponses(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t, "max_offline_messages = 1", "queue_overflow = refuse")
		b.leaveOffline("open")
		b.produce("open")
		c := dialClient(t, "tcp", addressOf(t, b.Broker, "listener.tcp.default"))
		c.write(&packet.Connect{Version: packet.V311, ClientID: "camera", CleanStart: true, KeepAlive: 4})
		c.read()
		for id := range uint16(10) { // one more than the broker reads
			c.write(&packet.Publish{Topic: "open", QoS: 1, PacketID: id + 1, Payload: make([]byte, 1<<20)})
		}
		poll.Until(t, "the waiting messages no longer slow other publishers down", func() bool { return b.budget.Incoming.Used() == 0 })
		for began := time.Now(); time.Since(began) < time.Minute; {
			_ = c.nc.SetDeadline(time.Now().Add(4 * time.Second))
			if p, ok := c.read().(*packet.Pingresp); !ok {
				t.Fatalf("after %v, it got %+v", time.Since(began), p)
			}
		}
		b.run("", "session disconnect client-id=ann --cleanup --yes")
		if p, ok := c.read().(*packet.Ack); !ok || p.PacketID != 1 {
			t.Errorf("it got %+v", p)
		}
	})
}

func TestWaitingMQTT3PublisherCanLeaveWithoutItsWill(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t, "max_offline_messages = 1", "queue_overflow = refuse")
		b.leaveOffline("open")
		b.produce("open")
		c := dialClient(t, "tcp", addressOf(t, b.Broker, "listener.tcp.default"))
		c.write(&packet.Connect{Version: packet.V311, ClientID: "camera", CleanStart: true, Will: &packet.Will{Topic: "open"}})
		c.read()
		for id := range uint16(20) {
			c.write(&packet.Publish{Topic: "open", QoS: 1, PacketID: id + 1, Payload: make([]byte, 100<<10)})
		}
		c.write(&packet.Disconnect{})
		time.Sleep(time.Minute)
		if out := b.run("", "events client-id=camera type=client_disconnected"); !strings.Contains(out, "the client sent DISCONNECT") {
			t.Errorf("the events are: %s", out)
		}
	})
}
