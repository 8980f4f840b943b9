package embedded_test

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// logTo returns options whose log is a journal.
func logTo(log *journal) *mqtt.Options {
	o := quiet()
	o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	return o
}

func (j *journal) awaitText(t *testing.T, text string) {
	t.Helper()
	poll.Until(t, text+" in the log", func() bool {
		return slices.ContainsFunc(j.list(""), func(line string) bool { return strings.Contains(line, text) })
	})
}

func TestUnsupportedChangeRefusesTheMessageByName(t *testing.T) {
	changes := map[string]func(*packets.Packet){
		"Origin":          func(pk *packets.Packet) { pk.Origin = "other" },
		"Created":         func(pk *packets.Packet) { pk.Created -= 60 },
		"Mods":            func(pk *packets.Packet) { pk.Mods.MaxSize = 1 },
		"PacketID":        func(pk *packets.Packet) { pk.PacketID++ },
		"ProtocolVersion": func(pk *packets.Packet) { pk.ProtocolVersion++ },
	}
	var log journal
	s := newServer(t, logTo(&log))
	address := serve(t, s, allow(), &funcs{publish: func(_ *mqtt.Client, pk packets.Packet) (packets.Packet, error) {
		pk = pk.Copy(true)
		if change := changes[pk.TopicName]; change != nil {
			change(&pk)
		}
		return pk, nil
	}})
	for name := range changes {
		for version, refusal := range map[byte]string{packet.V311: "closed", packet.V5: "PUBACK 2 0x83"} {
			c := join(t, address, hello(version, name+refusal))
			must(t, c.Send(pub("unchanged", 1, 1)))
			expect(t, c, "PUBACK 1")
			must(t, c.Send(pub(name, 1, 2)))
			expect(t, c, refusal)
		}
		if name != "PacketID" {
			expectNames(t, s.Publish(name, nil, false, 1), name)
		}
	}
	log.awaitText(t, "a hook has changed Packet.")
}

func TestLateChangeOfAClientEndsItsConnectionByName(t *testing.T) {
	var log journal
	s := newServer(t, logTo(&log))
	address := serve(t, s, allow(), &funcs{
		publish: func(cl *mqtt.Client, pk packets.Packet) (packets.Packet, error) {
			if pk.TopicName == "Will" {
				cl.Properties.Will.Payload[0]++
			}
			return pk, nil
		},
		published: func(cl *mqtt.Client, pk packets.Packet) {
			switch pk.TopicName {
			case "Keepalive":
				cl.State.Keepalive++
			case "ID":
				cl.ID = "other"
			case "Username":
				cl.Properties.Username = []byte("other")
			}
		},
	})
	for _, field := range []string{"Will", "Keepalive", "ID"} {
		connect := hello(packet.V5, field)
		connect.Will = &packet.Will{Topic: "gone", Payload: []byte("x")}
		c := join(t, address, connect)
		must(t, c.Send(pub("Username", 1, 1)))
		expect(t, c, "PUBACK 1")
		must(t, c.Send(pub(field, 0, 0)))
		expect(t, c, "DISCONNECT 0x83")
		log.awaitText(t, "field="+field+" client="+field)
	}
	poll.Until(t, "only the inline client", func() bool { return s.Clients.Len() == 1 })
}

func TestStopInOnPublishedIsLogged(t *testing.T) {
	var log journal
	address := serve(t, newServer(t, logTo(&log)), allow(), &funcs{published: func(cl *mqtt.Client, _ packets.Packet) { cl.Stop(errors.New("enough")) }})
	c := join(t, address, hello(packet.V311, "c"))
	must(t, c.Send(pub("a", 1, 1)))
	expect(t, c, "closed")
	log.awaitText(t, "use DisconnectClient")
}
