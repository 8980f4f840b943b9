package broker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/logging"
	"github.com/mqadmin/mqadmin/internal/message"
	"github.com/mqadmin/mqadmin/internal/packet"
)

// loginToScript connects a client and returns the reason code of its CONNACK.
func loginToScript(t *testing.T, b *Broker, version byte, id, user, password string) (*client, packet.Reason) {
	t.Helper()
	c := dialClient(t, "tcp", b.mqttAddresses())
	c.v = version
	c.write(&packet.Connect{
		Version: version, ClientID: id, CleanStart: true, KeepAlive: 60, HasUsername: true, Username: user,
		HasPassword: true, Password: []byte(password),
	})
	ack, ok := c.read().(*packet.Connack)
	if !ok {
		t.Fatal("no CONNACK")
	}
	return c, ack.Reason
}

// TestScriptOfManual: clients of both versions log in by the example of the manual, once the
// script with a mistake that precedes it has been removed.
func TestScriptOfManual(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "lua"), 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "lua", "broken.lua"), "hooks = {\n")
	writeFile(t, filepath.Join(dir, "lua", "notes.txt"), "no script")
	writeFile(t, filepath.Join(dir, "lua", "rename.lua"), `hooks = {auth_on_publish = function(p) if p.topic == "old" then return {topic = "home/anna/new"} end end}`)
	log := filepath.Join(dir, "console.log")
	lines := []string{
		"allow_anonymous = off", "plugins.vmq_diversity = on", "vmq_diversity.script_dir = " + filepath.Join(dir, "lua"),
		"vmq_diversity.users.file = ../../docs/access/users.lua",
	}
	b := runBroker(t, testBrokerWith(t, logging.Options{Console: "file", ConsoleFile: logging.File{Path: log}}, func() []string { return lines }, dir))
	if _, reason := loginToScript(t, b, 5, "laptop", "anna", "secret-of-anna"); reason != packet.ServerUnavailable {
		t.Errorf("with a script that is not loaded: %v", reason)
	}
	if err := findRunning[*scriptPlugin](b).engine.Unload(filepath.Join(dir, "lua", "broken.lua")); err != nil {
		t.Fatal(err)
	}
	for _, version := range []byte{4, 5} {
		login := func(id, user, password string) (*client, packet.Reason) {
			return loginToScript(t, b, version, id, user, password)
		}
		if _, reason := login("x", "anna", "wrong"); reason != 4 && reason != packet.BadUserNameOrPassword {
			t.Errorf("wrong password: %v", reason)
		}
		anna, reason := login("laptop", "anna", "secret-of-anna")
		meter, other := login("m7", "meter", "secret-of-meters")
		if reason != 0 || other != 0 {
			t.Fatalf("refused: %v, %v", reason, other)
		}
		anna.write(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "meters/#", QoS: 1}, {Filter: "other", QoS: 1}}})
		if ack, ok := anna.read().(*packet.Suback); !ok || len(ack.Reasons) != 2 || ack.Reasons[0] != 1 || !ack.Reasons[1].Failed() {
			t.Errorf("SUBACK: %+v", ack)
		}
		meter.write(&packet.Publish{Topic: "meters/m7", Payload: []byte("21"), QoS: 1, PacketID: 1})
		if p, ok := anna.read().(*packet.Publish); !ok || p.Topic != "meters/m7" || string(p.Payload) != "21" {
			t.Errorf("delivered: %+v", p)
		}
	}
	data, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	if text := string(data); !strings.Contains(text, "broken.lua:2: ") || strings.Count(text, "a script is not loaded") != 1 {
		t.Errorf("log: %s", text)
	}
}
