package lua

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/luadb"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

func TestMain(m *testing.M) { os.Exit(databasetest.Main(m)) }

// TestValuesOfModules checks that values enter and leave scripts as they do in VerneMQ.
func TestValuesOfModules(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()["x-tenant"] = []string{"south", "north"}
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s %s", r.Host, r.Header.Get("Content-Type"), body)
	}))
	defer server.Close()
	t.Setenv("URL", server.URL)
	for name, source := range map[string]string{
		"json numbers": `
			local text = '[1234567890123456789,-9223372036854775808,2.0,0.1,7]'
			eq(json.encode(json.decode(text)), text) eq(json.decode(text)[1] + 1, 1234567890123456790)
			eq(pcall(json.decode, "12345678901234567890123"), false)`,
		"json by hand": `
			eq(json.encode(json.decode([[ [ /* a */ {'a': 'x"\'', "b": "//\d,]",}, // b
				1, ] ]])), [=[[{"a":"x\"'","b":"//\\d,]"},1]]=])
			eq(json.decode("{a = 1}"), nil) eq(json.decode("'open"), nil) eq(json.decode("[1,,]"), nil)`,
		"http": `
			local r = http.post("p", os.getenv("URL"), "\0\255", {host = "login.test"})
			eq(r.ref, "login.test application/octet-stream \0\255") eq(http.body(r.ref), r.ref)
			eq(r.headers["x-tenant"], "north") eq(r.headers["X-TENANT"], "north") eq(r.headers.none, nil)`,
		"obf": `
			eq(obf.encrypt("pw") ~= "pw", true) eq(obf.decrypt(obf.encrypt("pw")), "pw") eq(obf.decrypt("abcd"), "abcd") eq(obf.decrypt(nil), nil)`,
		"kv": `
			kv.ensure_table{} local t = {"a", [5] = 1 << 60, x = {2.0}} kv.insert("simple_kv", {k = t}) t.x[1] = 3
			local found = kv.lookup("simple_kv", "k")[1]
			eq(found[1], "a") eq(found[5], 1 << 60) eq(tostring(found.x[1]), "2.0")
			eq(pcall(kv.insert, "simple_kv", {[{}] = 1}), false) eq(#kv.lookup("simple_kv", {}), 0)`,
		"crypto": `eq(#crypto.hash("md4", "x"), 16) eq(#crypto.hash("sha512_256", "x"), 32)`,
		"auth_cache": `
			local modifiers = {topic = "out", throttle = 5, properties = {p_content_type = "text", p_user_property = {{site = "north"}}}}
			auth_cache.insert("", "c", "ann", {{pattern = "in", modifiers = modifiers}}, {{pattern = "in", modifiers = {{"a", 1}, {"b", 2}}}})
			eq(json.encode(auth_cache.match_publish("", "c", "in", 0, "x", false)), json.encode(modifiers))
			eq(json.encode(auth_cache.match_subscribe("", "c", "in", 0)), '[["a",1],["b",2]]')`,
		"auth_commons": `
			require "auth.auth_commons"
			eq(num_states, 10) eq(auth_on_publish_m5({}), false) eq(on_client_gone({}), nil) cache_insert("", "c", "ann", "null", {{pattern = "a"}})
			eq(pcall(cache_insert, "", "c", nil, {}, {}), false) eq(pcall(cache_insert, "", "c", "ann", {{pattern = 1}}), false)`,
	} {
		t.Run(name, func(t *testing.T) {
			const eq = `local function eq(a, b) if a ~= b then error(tostring(a) .. " ~= " .. tostring(b), 2) end end`
			start(t, Options{}, writeScript(t, "test.lua", eq+" "+source))
		})
	}
}

// TestCachedRightsWithoutHooks checks that cached rights decide although the script has no hook for PUBLISH and SUBSCRIBE.
func TestCachedRightsWithoutHooks(t *testing.T) {
	p := start(t, Options{}, writeScript(t, "login.lua", `local function login(r)
			local own = {pattern = "own", modifiers = {topic = "moved", properties = {p_user_property = {site = "north"}}}}
			return auth_cache.insert(r.mountpoint, r.client_id, r.username, {own}, {{pattern = "own"}})
		end
		hooks = {auth_on_register = login, auth_on_register_m5 = login}`))
	for _, version := range []byte{4, 5} {
		c := client("c", "ann", version)
		p.connect(&c, "")
		_, other := p.publish(c, "other", "")
		want(t, other+p.subscribe(c, "own")+p.subscribe(c, "other"), "own")
		m := &hook.Publish{Client: c, Topic: "own", Properties: &message.Properties{User: []message.UserProperty{{Name: "site"}, {Name: "a", Value: "1"}}}}
		want(t, p.chain.AuthOnPublish(t.Context(), m).Allowed(), true)
		want(t, fmt.Sprint(m.Topic, m.Properties.User), "moved[{a 1} {site north}]")
	}
}

// TestCachedRightsSurviveTakeover has a script that moves its clients to a mountpoint, as scripts for several tenants do.
func TestCachedRightsSurviveTakeover(t *testing.T) {
	p := start(t, Options{}, writeScript(t, "tenants.lua", `hooks = {auth_on_register = function(r)
			auth_cache.insert("tenant", r.client_id, r.username, {{pattern = r.username}}, {})
			return {subscriber_id = {mountpoint = "tenant", client_id = r.client_id}}
		end}`))
	former, later := client("c", "ann", 4), client("c", "bob", 4)
	p.connect(&former, "")
	p.connect(&later, "")
	_, ofOther := p.publish(former, "bob", "")
	p.chain.OnClientGone(former.ID)
	_, own := p.publish(later, "bob", "")
	want(t, ofOther+"|"+own, "|bob")
}

func TestFileReplacesBuiltinModule(t *testing.T) {
	path := writeScript(t, "login.lua", `assert(require "auth/auth_commons" == "edited")`)
	folder := filepath.Join(filepath.Dir(path), "auth")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(folder, "auth_commons.lua"), []byte(`return "edited"`), 0o600); err != nil {
		t.Fatal(err)
	}
	start(t, Options{}, path)
}

func TestWarningsOfUnusedHooks(t *testing.T) {
	for source, warning := range map[string]string{
		`function login() end hooks = {on_publish = function() local x = {a = 1} end, auth_on_register = loginn}`: "hook=auth_on_register",
		`function auth_on_register() end hook = {auth_on_register = auth_on_register}`:                            "no global table hooks",
		`hooks = {on_message_drop = print}`: "hook=on_message_drop",
	} {
		log := start(t, Options{}, writeScript(t, "test.lua", source)).log.String()
		if !strings.Contains(log, warning) || strings.Count(log, "level=WARN") != 1 {
			t.Errorf("%s: log has %q, want %q", source, log, warning)
		}
	}
}

// TestSystemPostgresCommons logs clients in with the built-in module for PostgreSQL.
func TestSystemPostgresCommons(t *testing.T) {
	settings := databasetest.Postgres(t).Settings
	for _, method := range []string{"crypt", "bcrypt"} {
		databases := luadb.New(luadb.Options{
			Settings:   func(string) (dbpool.Settings, error) { return settings, nil },
			HashMethod: func(string) string { return method },
		})
		t.Cleanup(databases.Close)
		p := start(t, Options{Modules: databases.Modules()}, writeScript(t, "postgres.lua", `
			require "auth/auth_commons"
			require "auth/postgres_cockroach_commons"
			pool, num_states = "p", 1
			postgres.ensure_pool{pool_id = pool}
			for _, statement in ipairs {"CREATE EXTENSION IF NOT EXISTS pgcrypto", "DROP TABLE IF EXISTS vmq_auth_acl",
				"CREATE TABLE vmq_auth_acl (mountpoint text, client_id text, username text, password text, publish_acl json, subscribe_acl json)",
				[[INSERT INTO vmq_auth_acl VALUES ('', '*', 'ann', crypt('pw', gen_salt('bf', 4)), '[{"pattern": "any"}]', NULL),
					('', 'own', 'ann', crypt('pw', gen_salt('bf', 4)), '[{"pattern": "own"}]', NULL), ('', '*', 'bob', NULL, NULL, NULL)]],
			} do assert(postgres.execute(pool, statement)) end
			hooks = {auth_on_register = function(reg) return auth_on_register_common(postgres, reg) end}`))
		for login, topics := range map[string]string{"own ann pw": "own", "other ann pw": "any", "own ann wrong": "refused", "own bob null": "refused"} {
			words := strings.Fields(login)
			c, got := client(words[0], words[1], 4), "refused"
			if _, ok := p.connect(&c, words[2]); ok {
				_, own := p.publish(c, "own", "")
				_, other := p.publish(c, "any", "")
				got = own + other + p.subscribe(c, "own")
			}
			want(t, method+" "+login+": "+got, method+" "+login+": "+topics)
		}
		want(t, strings.Contains(p.log.String(), "level=ERROR"), false)
	}
}

func TestCloseEndsHTTPConnections(t *testing.T) {
	closed := make(chan struct{})
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateClosed {
			close(closed)
		}
	}
	server.Start()
	defer server.Close()
	start(t, Options{}, writeScript(t, "get.lua", fmt.Sprintf(`http.get("p", %q)`, server.URL))).e.Close()
	select {
	case <-closed:
	case <-time.After(time.Minute):
		t.Error("the connection is still open")
	}
}
