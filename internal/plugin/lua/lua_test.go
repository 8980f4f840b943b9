package lua

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	gopher "github.com/yuin/gopher-lua"
	"golang.org/x/crypto/bcrypt"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
	"github.com/mqadmin/mqadmin/internal/test/suite"
)

// update makes the tests write golden files.
var update = os.Getenv("UPDATE_GOLDEN") != ""

// TestMistakes: each has one line in the log with file and line, and refuses its client alone.
func TestMistakes(t *testing.T) {
	for name, c := range map[string]struct{ body, log string }{
		"error":        {`error("database is away")`, "mistake.lua:3: database is away"},
		"field of nil": {`return reg.user.name`, "mistake.lua:3: attempt to index"},
		"loop":         {`while true do end`, "mistake.lua:3: exceeded the time limit of 500ms"},
		"memory":       {`local t = {} while true do t[#t + 1] = ("x"):rep(100000) .. #t end`, "mistake.lua:3: exceeded the memory limit"},
		"exit":         {`os.exit(0)`, "mistake.lua:3: os.exit: a script cannot stop the broker"},
		"unknown key":  {`return {clean_start = true}`, `mistake.lua:2: \"clean_start\" is not a modifier`},
		"wrong type":   {`return {username = 7}`, "mistake.lua:2: username: expected a string, not a number"},
		"empty table":  {`return {}`, "mistake.lua:2: an empty table of modifiers changes nothing; return true"},
		"cycle":        {`local t = {} t.username = t return t`, "mistake.lua:2: a table is nested deeper"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := writeScript(t, "mistake.lua", "hooks = {}\nfunction hooks.auth_on_register(reg) if reg.client_id ~= 'bad' then return true end\n"+c.body+"\nend")
			p := start(t, Options{})
			settings := config("")
			settings.Timeout, settings.Memory = time.Hour, 4<<20
			if name == "loop" {
				settings.Timeout = 500 * time.Millisecond
			}
			p.e.Configure(settings)
			if err := p.e.Load(path); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				good, bad := client("good", "", 4), client("bad", "", 4)
				_, refused := p.connect(&bad, "")
				_, served := p.connect(&good, "")
				want(t, fmt.Sprint(refused, served), "false true")
			}
			text := p.log.String()
			if !strings.Contains(text, c.log) || strings.Count(text, "level=ERROR") != 1 || !strings.Contains(text, "plugin=vmq_diversity") {
				t.Errorf("log: %s\nwant %s", text, c.log)
			}
		})
	}
}

// TestLoad: a script with a mistake is not there, and a reload with one leaves the version before.
func TestLoad(t *testing.T) {
	p := start(t, Options{})
	want(t, p.chain.Has(hook.PointAuthOnPublish), false)
	for source, text := range map[string]string{
		"hooks = {\nauth_on_publish = function() return true end":          "bad.lua:2: '}' is missing",
		"hooks = {auth_on_pubish = print}":                                 "hooks.auth_on_pubish: unknown hook",
		"hooks = {auth_on_publish = auth_on_publish_function_typo, x = 1}": "hooks.x: unknown hook",
		"hooks = {auth_on_publish = 1}":                                    "hooks.auth_on_publish is a number: expected a function",
		"num_states = 0":                                                   "num_states = 0: expected a number from 1 to 1024",
		"num_states = 'x'":                                                 "num_states is a string",
		"error('no database')":                                             "bad.lua:1: no database",
	} {
		if err := p.e.Load(writeScript(t, "bad.lua", source)); !errors.Is(err, ErrScript) || !strings.Contains(err.Error(), text) {
			t.Errorf("%q: %v, want %q", source, err, text)
		}
	}
	path := writeScript(t, "good.lua", "hooks = {auth_on_publish = function(p) return {topic = 'one'} end}")
	if err := p.e.Load(path); err != nil {
		t.Fatal(err)
	}
	want(t, p.chain.Has(hook.PointAuthOnPublish), true)
	want(t, p.chain.Has(hook.PointOnDeliver), false)
	want(t, errors.Is(p.e.Load(path), ErrLoaded), true)
	rewrite := func(source string) error {
		if err := os.WriteFile(path, []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}
		return p.e.Reload(path)
	}
	topic := func() string { _, topic := p.publish(client("c", "", 4), "t", ""); return topic }
	want(t, errors.Is(rewrite("hooks = "), ErrScript), true)
	want(t, topic(), "one")
	want(t, rewrite("\xef\xbb\xbfhooks = {auth_on_publish = function(p) return {topic = 'two'} end,\r\n on_deliver = function() end}"), nil)
	want(t, topic(), "two")
	want(t, p.chain.Has(hook.PointOnDeliver), true)
	if got := p.e.Scripts(); len(got) != 1 || got[0].Path != path || got[0].Hooks[0].Name != "auth_on_publish" || got[0].Hooks[0].Mean <= 0 {
		t.Errorf("%+v", got)
	}
	want(t, p.e.Unload(path), nil)
	want(t, errors.Is(p.e.Unload(path), ErrNotLoaded), true)
	want(t, errors.Is(p.e.Reload(path), ErrNotLoaded), true)
	want(t, p.chain.Has(hook.PointAuthOnPublish), false)
}

// TestOrder: scripts are called in turn until one decides, and the plugin behind them last.
func TestOrder(t *testing.T) {
	say := func(name, answer string) string {
		return writeScript(t, name, "hooks = {auth_on_publish = function(p) log.info('asked "+name+"') "+answer+" end}")
	}
	for _, c := range []struct{ first, second, asked, topic string }{
		{"return nil", "return {topic = 'second'}", "12", "second"},
		{"return next", "return 7", "12", "t"},
		{"return 'text'", "error('x')", "12", ""},
		{"return true, 'more'", "return false", "1", "t"},
		{"return false", "return true", "1", ""},
	} {
		p := start(t, Options{}, say("1", c.first), say("2", c.second))
		p.e.SetBehind(hook.Permit{})
		_, topic := p.publish(client("c", "", 4), "t", "")
		asked := ""
		for _, n := range []string{"1", "2"} {
			if strings.Contains(p.log.String(), "asked "+n) {
				asked += n
			}
		}
		want(t, asked+" "+topic, c.asked+" "+c.topic)
	}
}

// TestStates: as many calls run at the same time as there are states, others wait, and beyond a
// limit they are refused at once.
func TestStates(t *testing.T) {
	release := make(chan struct{})
	var running sync.WaitGroup
	running.Add(2)
	wait := module(map[string]gopher.LGFunction{"here": func(L *gopher.LState) int { running.Done(); <-release; return 0 }})
	path := writeScript(t, "states.lua", `num_states = 2
		hooks = {auth_on_register = function(r) if r.client_id == "slow" then wait.here() end return {username = "s" .. __SCRIPT_INSTANCE_ID__} end}`)
	p := start(t, Options{Modules: map[string]gopher.LGFunction{"wait": wait}})
	settings := config("")
	settings.Waiting = 3
	p.e.Configure(settings)
	if err := p.e.Load(path); err != nil {
		t.Fatal(err)
	}
	var done sync.WaitGroup
	connect := func(id string) {
		done.Go(func() {
			c := client(id, "", 4)
			if _, ok := p.connect(&c, ""); !ok || c.Username != "s1" && c.Username != "s2" {
				t.Errorf("%s: %v as %s", id, ok, c.Username)
			}
		})
	}
	connect("slow")
	connect("slow")
	running.Wait()
	s := p.e.scripts[0]
	for range 3 {
		connect("quick")
	}
	for s.waiting.Load() < 3 {
		time.Sleep(time.Millisecond)
	}
	c := client("too many", "", 4)
	res := p.chain.AuthOnRegister(context.Background(), &hook.Register{Client: c}, false)
	want(t, res.Reason, packet.ServerBusy)
	gone, cancel := context.WithCancel(context.Background())
	cancel()
	s.waiting.Add(-1)
	want(t, p.chain.AuthOnRegister(gone, &hook.Register{Client: c}, false).Allowed(), false)
	s.waiting.Add(1)
	close(release)
	done.Wait()
}

// TestKept: a kept state that has grown too large starts anew.
func TestKept(t *testing.T) {
	path := writeScript(t, "kept.lua", `keep_state = true
		seen, n = {}, 0
		hooks = {auth_on_publish = function(p) n = n + 1 seen[n] = ("x"):rep(1000000) .. n return {topic = "n" .. n} end}`)
	p := start(t, Options{})
	settings := config("")
	settings.Memory, settings.Timeout = 8<<20, time.Hour
	p.e.Configure(settings)
	if err := p.e.Load(path); err != nil {
		t.Fatal(err)
	}
	got := ""
	for range 30 {
		_, topic := p.publish(client("c", "", 4), "t", "")
		got += topic
	}
	if strings.Count(got, "n1n2n3") < 2 || !strings.Contains(p.log.String(), "was recreated") {
		t.Errorf("%s\n%s", got, p.log)
	}
}

// describe is a script that writes the arguments of its hooks.
const describe = `
local function text(v)
  if type(v) ~= "table" then return type(v) == "string" and ("%q"):format(v) or tostring(v) end
  local keys, out = {}, {}
  for k in pairs(v) do keys[#keys + 1] = k end
  table.sort(keys, function(a, b) return tostring(a) < tostring(b) end)
  for _, k in ipairs(keys) do out[#out + 1] = (type(k) == "number" and "" or k .. " = ") .. text(v[k]) end
  return "{" .. table.concat(out, ", ") .. "}"
end
hooks = {}
for _, name in ipairs { %s } do hooks[name] = function(...) collected.add(name .. " " .. select("#", ...) .. " " .. text(...)) end end`

// TestArguments compares the argument of each hook with the golden file, which follows VerneMQ's.
func TestArguments(t *testing.T) {
	var lines []string
	collected := module(map[string]gopher.LGFunction{"add": func(L *gopher.LState) int { lines = append(lines, L.CheckString(1)); return 0 }})
	path := writeScript(t, "describe.lua", strings.Replace(describe, "%s", `"`+strings.Join(vernemq.HookNames(), `", "`)+`"`, 1))
	p := start(t, Options{Modules: map[string]gopher.LGFunction{"collected": collected}}, path)
	ctx := context.Background()
	user := []message.UserProperty{{Name: "a", Value: "1"}, {Name: "a", Value: "2"}}
	for _, version := range []byte{4, 5} {
		c := client("dev7", "", version)
		anna := client("dev7", "anna", version)
		connect := &packet.Connect{ReceiveMaximum: 10, RequestProblem: true, HasSessionExpiry: true, SessionExpiry: 60, User: user}
		p.chain.AuthOnRegister(ctx, &hook.Register{Client: anna, Password: []byte("pw"), HasPassword: true, CleanStart: true, Connect: connect}, false)
		p.chain.AuthOnRegister(ctx, &hook.Register{Client: c, Connect: &packet.Connect{ReceiveMaximum: 65535, RequestProblem: true}}, false)
		p.chain.OnRegister(&hook.Register{Client: anna, Connack: &packet.Connack{ReceiveMaximum: 65535, AssignedClientID: "dev7", NoShared: true}})
		m := &hook.Publish{Client: c, Topic: "a/b", Payload: []byte("h\x00i"), QoS: 1, Retain: true}
		d := &hook.Deliver{Client: anna, Topic: "a/b", Payload: []byte("hi"), QoS: 1}
		if version == 5 {
			m.Properties = &message.Properties{
				HasFormat: true, PayloadFormat: 1, ContentType: "text", ResponseTopic: "r",
				HasCorrelation: true, CorrelationData: []byte("id"), User: user,
			}
			m.HasExpiry, m.Expiry, m.WillDelay = true, 9, 5
			d.Properties, d.SubscriptionIDs, d.HasExpiry = m.Properties, []uint32{3, 4}, true
		}
		p.chain.AuthOnPublish(ctx, m)
		p.chain.OnPublish(m)
		p.chain.OnDeliver(ctx, d)
		s := &hook.Subscribe{Client: c, User: user, Subscriptions: []message.Subscription{
			{Filter: "a/+", QoS: 1, Identifier: 7},
			{Filter: "$share/g/b", QoS: 2, NoLocal: true, RetainHandling: 2},
		}}
		p.chain.AuthOnSubscribe(ctx, s)
		s.Reasons = []packet.Reason{1, packet.NotAuthorized}
		p.chain.OnSubscribe(s)
		p.chain.OnUnsubscribe(ctx, &hook.Unsubscribe{Client: c, Filters: []string{"a/+", "b"}, User: user})
	}
	p.chain.OnAuth(ctx, &hook.Auth{
		Client: client("dev7", "", 5), Method: "SCRAM", Data: []byte("d"),
		Connect: &packet.Connect{ReceiveMaximum: 65535, RequestProblem: true},
	})
	id := message.SessionID{Mountpoint: "m", ClientID: "dev7"}
	p.chain.OnOfflineMessage(&hook.Message{Session: id, QoS: 1, Message: &message.Message{Topic: "t", Payload: []byte("p")}})
	p.chain.OnClientWakeup(id)
	p.chain.OnClientOffline(id)
	p.chain.OnClientGone(id)
	p.chain.OnSessionExpired(id)
	const golden = "testdata/arguments.golden"
	got := strings.Join(lines, "\n") + "\n"
	if update {
		if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if data, err := os.ReadFile(golden); err != nil || string(data) != got {
		t.Errorf("%v, got\n%s", err, got)
	}
	for _, name := range vernemq.HookNames() {
		if !strings.Contains(got, "\n"+name+" 1 {") && !strings.HasPrefix(got, name+" ") {
			t.Errorf("%s was not called", name)
		}
	}
}

// TestBcrypt compares with the other implementation.
func TestBcrypt(t *testing.T) {
	for _, password := range []string{"", "pw", "ä long pässword " + strings.Repeat("x", 40)} {
		hash, err := bcrypt.GenerateFromPassword([]byte(password), 4)
		if err != nil {
			t.Fatal(err)
		}
		got, err := hashPassword(func() error { return nil }, password, string(hash))
		if got != string(hash) || err != nil {
			t.Errorf("%q: %s, %v, want %s", password, got, err, hash)
		}
	}
	for _, salt := range []string{"", "x", "$2a$", "$2a$xx$" + strings.Repeat("a", 22), "$2a$99$" + strings.Repeat("a", 22), "$2a$04$" + strings.Repeat("!", 22)} {
		if _, err := hashPassword(func() error { return nil }, "pw", salt); !errors.Is(err, errSalt) {
			t.Errorf("%q: %v", salt, err)
		}
	}
}

// TestModules runs typical uses of the modules.
func TestModules(t *testing.T) {
	path := writeScript(t, "modules.lua", `
		local function eq(a, b) if a ~= b then error(tostring(a) .. " ~= " .. tostring(b), 2) end end
		eq(json.encode({a = 1}), '{"a":1}') eq(json.encode({1, 2.5, "<&>"}), '[1,2.5,"<&>"]') eq(json.encode({}), "{}")
		eq(json.encode("x"), '"x"') eq(json.decode("{"), nil) eq(json.decode('{"a":null}').a, "null") eq(json.decode("[1,[2]]")[2][1], 2)
		eq(json.decode("1 2"), nil) eq(json.encode(print), nil)
		eq(obf.decrypt("pw"), "pw") eq(#crypto.hash("sha3_256", "x"), 32) eq(#crypto.hash("blake2b", "x"), 64)
		eq(pcall(crypto.hash, "sha999", "x"), false)
		local salt = bcrypt.gen_salt()
		eq(salt:sub(1, 7), "$2a$04$") eq(bcrypt.hashpw("pw", salt), bcrypt.hashpw("pw", bcrypt.hashpw("pw", salt)))
		for _, kind in ipairs {"set", "bag", "duplicate_bag"} do
			kv.ensure_table{name = kind, type = kind} kv.ensure_table{name = kind, type = kind}
			kv.insert(kind, {k = {x = 1}}) kv.insert(kind, {k = {x = 1}}) kv.insert(kind, {k = 2, [7] = true})
			eq(#kv.lookup(kind, "k"), ({set = 1, bag = 2, duplicate_bag = 3})[kind])
			eq(kv.lookup(kind, 7)[1], true)
			eq(kv.insert_new(kind, {k = 1, other = 1}), false) eq(#kv.lookup(kind, "other"), 0)
			eq(kv.insert_new(kind, {other = 1}), true) eq(kv.delete(kind, "k"), true) eq(#kv.lookup(kind, "k"), 0)
			eq(kv.delete_all(kind), true) eq(#kv.lookup(kind, 7), 0)
		end
		eq(pcall(kv.lookup, "none", 1), false) eq(pcall(kv.insert, "set", {f = print}), false)
		eq(auth_cache.insert("", "c", "anna", {{pattern = "a/%u", max_qos = 1}, {pattern = "b", modifiers = {topic = "x"}}}, nil), true)
		eq(auth_cache.match_publish("", "c", "a/anna", 1, "p", false), true) eq(auth_cache.match_publish("", "c", "a/anna", 2, "p", false), false)
		eq(auth_cache.match_publish("", "c", "b", 2, "p", false).topic, "x") eq(auth_cache.match_subscribe("", "c", "a", 0), false)
		eq(pcall(auth_cache.insert, "", 5, {}, nil, nil), false)
		eq(pcall(vmq_api.disconnect_by_subscriber_id, {mountpoint = "", client_id = "x"}, {}), false)
		eq(http.get("p", "http://127.0.0.1:1/"), false) eq(require("json"), json)
		log.info("all is well")`)
	p := start(t, Options{}, path)
	want(t, strings.Contains(p.log.String(), "all is well"), true)
}

// TestCallers: clients of many connections at once.
func TestCallers(t *testing.T) {
	p := start(t, Options{}, "testdata/scripts/rate_limit.lua", "testdata/scripts/rewrite.lua")
	var group sync.WaitGroup
	for i := range 8 {
		group.Go(func() {
			c := client(fmt.Sprint("c", i), "u", 4)
			for range 100 {
				p.publish(c, "t", "x")
				p.chain.OnClientGone(c.ID)
			}
		})
	}
	for range 5 {
		if err := p.e.Reload("testdata/scripts/rewrite.lua"); err != nil {
			t.Error(err)
		}
	}
	group.Wait()
	want(t, strings.Contains(p.log.String(), "level=ERROR"), false)
}

// BenchmarkHook measures the whole way of a question, in CPU time too, which a busy machine does not change.
func BenchmarkHook(b *testing.B) {
	for _, c := range []struct{ name, script, topic string }{
		{"allow", "allow.lua", "a/b"}, {"prefix", "users.lua", "home/alice/light"}, {"rewrite", "rewrite.lua", "a/b"}, {"class", "class.lua", "room/12/light"},
	} {
		b.Run(c.name, func(b *testing.B) {
			p := start(b, Options{}, "testdata/scripts/"+c.script)
			m := &hook.Publish{}
			b.ReportAllocs()
			used := suite.CPUTime(b, func() {
				for b.Loop() {
					*m = hook.Publish{Client: hook.Client{Username: "alice", HasUsername: true, Version: 4}, Topic: c.topic, Payload: []byte("21.5"), QoS: 1}
					if !p.chain.AuthOnPublish(context.Background(), m).Allowed() {
						b.Fatal("refused")
					}
				}
			})
			b.ReportMetric(float64(used)/float64(b.N), "cpu-ns/op")
		})
	}
}
