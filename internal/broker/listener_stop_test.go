package broker

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Nothing reads from an idle socket, so its session would not notice that the listener has closed it.
func TestStoppedListenerEndsItsIdleSessions(t *testing.T) {
	key := listener.Key{Type: listener.TCP, Name: "devices"}
	for name, stop := range map[string]func(*listener.Manager) error{
		"stop":   func(m *listener.Manager) error { return m.Stop(key, true) },
		"delete": func(m *listener.Manager) error { return m.Delete(key) },
	} {
		t.Run(name, func(t *testing.T) {
			b := serveRuledBroker(t, key.String()+" = 127.0.0.1:0")
			watcher, _ := b.join("watcher", "ann", 0, "open")
			device := dialClient(t, "tcp", addressOf(t, b.Broker, key.String()))
			device.write(&packet.Connect{Version: 5, ClientID: "device", Will: &packet.Will{Topic: "open", QoS: 1}})
			device.read()
			before := b.sessions.Connections()
			if err := stop(b.listeners); err != nil {
				t.Fatal(err)
			}
			if open := b.sessions.Connections(); open != before-1 {
				t.Errorf("%d of %d connections are open, want one less", open, before)
			}
			if d, ok := device.read().(*packet.Disconnect); !ok || d.Reason != packet.AdministrativeAction {
				t.Errorf("the device got %+v", d)
			}
			watcher.consume("open")
		})
	}
}
