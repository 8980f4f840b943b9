package broker

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/plugin/lua"
)

// loginToScript connects a client and returns the reason code of its CONNACK.
func loginToScript(t *testing.T, b *Broker, version byte, id, user, password string) (*client, packet.Reason) {
	t.Helper()
	c := dialClient(t, "tcp", b.listenerSet.mqttAddresses())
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
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "lua"), 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "lua", "broken.lua"), "hooks = {\n")
	writeFile(t, filepath.Join(dir, "lua", "notes.txt"), "no script")
	writeFile(t, filepath.Join(dir, "lua", "rename.lua"),
		`hooks = {auth_on_publish = function(p) if p.topic == "old" then return {topic = "home/anna/new"} end end}`)
	log := filepath.Join(dir, "console.log")
	lines := []string{
		"allow_anonymous = off", "plugins.vmq_diversity = on", "vmq_diversity.script_dir = " + filepath.Join(dir, "lua"),
		"vmq_diversity.users.file = ../../docs/guides/access/users.lua",
	}
	b := runBroker(t, testBrokerWith(t, logging.Options{Console: "file", ConsoleFile: logging.File{Path: log}}, func() []string { return lines }, dir))
	if _, reason := loginToScript(t, b, 5, "laptop", "anna", "secret-of-anna"); reason != packet.ServerUnavailable {
		t.Errorf("with a script that is not loaded: %v", reason)
	}
	if err := findRunning[*lua.Engine](b.plugins).Unload(filepath.Join(dir, "lua", "broken.lua")); err != nil {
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
	if text := string(data); !strings.Contains(text, "broken.lua:2: ") || strings.Count(text, "a script failed to load") != 1 {
		t.Errorf("log: %s", text)
	}
}

// runScripts starts a broker whose script_dir has the files, by their relative paths.
func runScripts(t *testing.T, files map[string]string, settings ...string) *Broker {
	t.Helper()
	dir := t.TempDir()
	folder := filepath.Join(dir, "lua")
	if err := os.MkdirAll(filepath.Join(folder, "auth"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, source := range files {
		writeFile(t, filepath.Join(folder, name), source)
	}
	lines := append([]string{"allow_anonymous = off", "plugins.vmq_diversity = on", "vmq_diversity.script_dir = " + folder}, settings...)
	return runBroker(t, testBrokerWith(t, logging.Options{Console: "off"}, func() []string { return lines }, dir))
}

func TestEditedLoginScript(t *testing.T) {
	b := runScripts(t, map[string]string{
		"auth/redis.lua": `require "auth/auth_commons"
			function auth_on_register(reg) return reg.client_id == "meter" end
			hooks = {auth_on_register_m5 = auth_on_register_m5}`,
	}, "vmq_diversity.auth_redis.enabled = on", "vmq_diversity.redis.host = 127.0.0.1", "vmq_diversity.redis.port = 1")
	for id, want := range map[string]packet.Reason{"meter": packet.Success, "other": packet.BadUserNameOrPassword} {
		if _, reason := loginToScript(t, b, 5, id, "ann", "pw"); reason != want {
			t.Errorf("%s: %v, want %v", id, reason, want)
		}
	}
}

func TestCheckScripts(t *testing.T) {
	b := runScripts(t, map[string]string{"auth/postgres_cockroach_commons.lua": "", "typo.lua": "hooks = {"},
		"vmq_diversity.auth_postgres.enabled = on", "vmq_diversity.postgres.host = 127.0.0.1", "vmq_diversity.postgres.port = 1")
	err := errors.Join(CheckPlugins(b.cfg)...)
	if !errors.Is(err, config.ErrConfig) || !strings.Contains(err.Error(), "typo.lua:1") || !strings.Contains(err.Error(), "commons.lua has no effect") {
		t.Errorf("got %v", err)
	}
}

// TestRewriteToSeveralFilters has a script without hooks for PUBLISH and SUBSCRIBE, so only its cached rights decide.
func TestRewriteToSeveralFilters(t *testing.T) {
	b := runScripts(t, map[string]string{"login.lua": `hooks = {auth_on_register_m5 = function(reg)
		assert(vmq_api.reauthorize_subscriptions("ann", {mountpoint = "", client_id = "absent"}, {}) == "ok")
		return auth_cache.insert("", reg.client_id, reg.username, {{pattern = "#"}},
			{{pattern = "feed/+", modifiers = {{"one", 1}, {"two", 0}}}, {pattern = "end"}})
	end}`})
	c, _ := loginToScript(t, b, 5, "c", "ann", "pw")
	c.write(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "feed/raw"}, {Filter: "other"}}})
	c.write(&packet.Subscribe{PacketID: 2, Subscriptions: []message.Subscription{{Filter: "end", QoS: 2}}})
	for _, want := range [][]packet.Reason{{1, packet.NotAuthorized}, {2}} {
		if ack, ok := c.read().(*packet.Suback); !ok || !slices.Equal(ack.Reasons, want) {
			t.Fatalf("SUBACK %+v, want %v", ack, want)
		}
	}
	delivered := func() (topics []string) {
		for _, topic := range []string{"feed/raw", "one", "two", "end"} {
			c.write(&packet.Publish{Topic: topic})
		}
		for !slices.Contains(topics, "end") {
			p, ok := c.read().(*packet.Publish)
			if !ok {
				t.Fatalf("no PUBLISH after %q", topics)
			}
			topics = append(topics, p.Topic)
		}
		return topics
	}
	if got := delivered(); !slices.Equal(got, []string{"one", "two", "end"}) {
		t.Errorf("delivered: %q", got)
	}
	c.write(&packet.Unsubscribe{PacketID: 3, Filters: []string{"feed/raw"}})
	if ack, ok := c.read().(*packet.Unsuback); !ok || !slices.Equal(ack.Reasons, []packet.Reason{packet.Success}) {
		t.Fatalf("UNSUBACK %+v", ack)
	}
	if got := delivered(); len(got) != 1 {
		t.Errorf("delivered after UNSUBSCRIBE: %q", got)
	}
}

// TestModifiersOfSharedSessions checks allow_multiple_sessions and queue_deliver_mode, which hooks for VerneMQ 1 return.
func TestModifiersOfSharedSessions(t *testing.T) {
	b := runScripts(t, map[string]string{"login.lua": `local function allow() return true end
		hooks = {auth_on_publish_m5 = allow, auth_on_subscribe_m5 = allow, auth_on_register_m5 = function(reg)
			return {allow_multiple_sessions = reg.password ~= "exclusive", queue_deliver_mode = "fanout"}
		end}`})
	login := func(password string) *client {
		c, reason := loginToScript(t, b, 5, "c", "ann", password)
		if reason != packet.Success {
			t.Fatalf("%s: %v", password, reason)
		}
		return c
	}
	expectTakeover := func(clients ...*client) {
		for _, c := range clients {
			if p, ok := c.read().(*packet.Disconnect); !ok || p.Reason != packet.SessionTakenOver {
				t.Errorf("got %+v, want a DISCONNECT for a takeover", p)
			}
		}
	}
	exclusive, first := login("exclusive"), login("shared")
	expectTakeover(exclusive)
	second := login("shared")
	first.subscribe("t")
	first.write(&packet.Publish{Topic: "t"})
	for _, c := range []*client{first, second} {
		if _, ok := c.read().(*packet.Publish); !ok {
			t.Error("a connection of the shared session has not got the message")
		}
	}
	login("exclusive")
	expectTakeover(first, second)
}

func TestReauthorizeToSeveralFilters(t *testing.T) {
	b := runScripts(t, map[string]string{"login.lua": `local function allow() return true end
		hooks = {auth_on_register_m5 = allow, auth_on_publish_m5 = allow, auth_on_subscribe_m5 = function(sub)
			return sub.username == "ann" or {topics = {{"one", 0}, {"refused", 135}, {"two", 0}}}
		end}`})
	c, _ := loginToScript(t, b, 5, "c", "ann", "pw")
	c.subscribe("feed")
	if _, _, err := b.sessions.Reauthorize(t.Context(), message.SessionID{ClientID: "c"}, "bob"); err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"feed", "refused", "two", "one"} {
		c.write(&packet.Publish{Topic: topic})
	}
	for _, want := range []string{"two", "one"} {
		if p, ok := c.read().(*packet.Publish); !ok || p.Topic != want {
			t.Fatalf("got %+v, want a message on %s", p, want)
		}
	}
}
