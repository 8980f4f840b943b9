package lua

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// scriptTests has one test for each script of testdata/scripts.
var scriptTests = map[string]func(t *testing.T, path string){
	"allow.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		for _, version := range []byte{4, 5} {
			c := client("c", "", version)
			_, connected := p.connect(&c, "")
			_, topic := p.publish(c, "a", "")
			want(t, connected, true)
			want(t, topic+p.subscribe(c, "b"), "ab")
		}
	},
	"users.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		alice, bob := client("a", "alice", 4), client("b", "bob", 4)
		_, right := p.connect(&alice, "wonder")
		_, wrong := p.connect(&bob, "wonder")
		want(t, fmt.Sprint(right, wrong), "true false")
		_, own := p.publish(alice, "home/alice/light", "")
		_, other := p.publish(alice, "home/bob/light", "")
		want(t, own+other, "home/alice/light")
		want(t, p.subscribe(bob, "home/bob/#", "shared/x"), "home/bob/# shared/x")
		want(t, p.subscribe(bob, "#"), "")
	},
	"http_login.lua": func(t *testing.T, path string) {
		service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var login struct{ User, Password, Client string }
			if err := json.NewDecoder(r.Body).Decode(&login); err != nil || r.Header.Get("Content-Type") != "application/json" {
				t.Errorf("request: %v, %v", err, r.Header)
			}
			if login.Password != "right" {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			fmt.Fprintf(w, `{"publish":[{"pattern":"%s/#"}],"subscribe":null}`, login.User)
		}))
		t.Cleanup(service.Close)
		t.Setenv("LOGIN_SERVICE", service.URL)
		p := start(t, Options{}, path)
		c, d := client("c", "anna", 5), client("d", "otto", 4)
		_, right := p.connect(&c, "right")
		_, wrong := p.connect(&d, "wrong")
		want(t, fmt.Sprint(right, wrong), "true false")
		_, allowed := p.publish(c, "anna/x", "")
		_, refused := p.publish(c, "otto/x", "")
		want(t, allowed+refused+p.subscribe(c, "anna/#"), "anna/x")
		service.Close()
		_, away := p.connect(&c, "right")
		want(t, away, false)
		want(t, strings.Contains(p.log.String(), "the login service does not answer"), true)
	},
	"json_file.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		c := client("dev7", "meter", 4)
		_, wrong := p.connect(&c, "wrong")
		_, right := p.connect(&c, "pw")
		want(t, fmt.Sprint(right, wrong), "true false")
		_, topic := p.publish(c, "m/dev7/power", "1")
		want(t, topic+p.subscribe(c, "cmd/dev7"), "m/dev7/powercmd/dev7")
		want(t, p.subscribe(c, "cmd/other"), "")
	},
	"redis_login.lua": func(t *testing.T, path string) {
		row := `{"passhash":"` + hashOf(t, "pw") + `","publish_acl":[{"pattern":"a/%u"}],"subscribe_acl":[{"pattern":"a/+"}]}`
		rows := map[string]string{`["","*","meter"]`: row}
		p := start(t, Options{Modules: map[string]gopher.LGFunction{"redis": module(map[string]gopher.LGFunction{
			"ensure_pool": func(L *gopher.LState) int { L.Push(gopher.LTrue); return 1 },
			"cmd": func(L *gopher.LState) int {
				if row, ok := rows[L.CheckString(3)]; ok && L.CheckString(2) == "get" {
					L.Push(gopher.LString(row))
				} else {
					L.Push(gopher.LNil)
				}
				return 1
			},
		})}}, path)
		testLogin(t, p)
	},
	"sql_login.lua": func(t *testing.T, path string) {
		p := start(t, Options{Modules: map[string]gopher.LGFunction{"postgres": module(map[string]gopher.LGFunction{
			"ensure_pool": func(L *gopher.LState) int { L.Push(gopher.LTrue); return 1 },
			"execute": func(L *gopher.LState) int {
				if _, ok := L.Context().Deadline(); !ok {
					t.Error("a module that waits has no deadline")
				}
				rows := L.NewTable()
				if L.CheckString(4) == "*" && L.CheckString(5) == "meter" {
					row := L.NewTable()
					row.RawSetString("passhash", gopher.LString(hashOf(t, "pw")))
					row.RawSetString("publish_acl", gopher.LString(`[{"pattern":"a/%u"}]`))
					row.RawSetString("subscribe_acl", gopher.LString(`[{"pattern":"a/+"}]`))
					rows.Append(row)
				}
				L.Push(rows)
				return 1
			},
		})}}, path)
		testLogin(t, p)
	},
	"rewrite.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		c := client("c", "anna", 4)
		_, topic := p.publish(c, "a/b", "")
		want(t, topic+" "+p.subscribe(c, "x", "y/#"), "users/anna/a/b users/anna/x users/anna/y/#")
		u := &hook.Unsubscribe{Client: c, Filters: []string{"x"}}
		p.chain.OnUnsubscribe(context.Background(), u)
		want(t, u.Filters[0], "users/anna/x")
		d := &hook.Deliver{Client: c, Topic: "users/otto/a/b"}
		p.chain.OnDeliver(context.Background(), d)
		want(t, d.Topic, "a/b")
	},
	"rewrite_m5.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		c := client("c", "", 5)
		m := &hook.Publish{Client: c, Topic: "a", Properties: &message.Properties{
			ContentType: "text", User: []message.UserProperty{{Name: "x", Value: "1"}, {Name: "from", Value: "liar"}},
		}}
		want(t, p.chain.AuthOnPublish(context.Background(), m).Allowed(), true)
		want(t, fmt.Sprint(m.Topic, m.Properties.User, m.Properties.ContentType, m.Expiry), "c/a[{x 1} {from c}]text60")
		s := &hook.Subscribe{Client: c, Subscriptions: []message.Subscription{{Filter: "f", QoS: 2, NoLocal: true, RetainHandling: 1, Identifier: 5}}}
		want(t, p.chain.AuthOnSubscribe(context.Background(), s).Allowed(), true)
		want(t, fmt.Sprint(s.Subscriptions[0].Filter, s.Subscriptions[0].QoS, s.Subscriptions[0].NoLocal, s.Subscriptions[0].RetainHandling), "c/f2 true 1")
		u := &hook.Unsubscribe{Client: c, Filters: []string{"f"}}
		p.chain.OnUnsubscribe(context.Background(), u)
		want(t, u.Filters[0], "c/f")
	},
	"rate_limit.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		a, b := client("a", "", 4), client("b", "", 4)
		accepted := 0
		for range 8 {
			if _, topic := p.publish(a, "t", ""); topic != "" {
				accepted++
			}
		}
		if accepted < 5 || accepted > 6 { // a window may have ended meanwhile
			t.Errorf("%d of 8 messages accepted", accepted)
		}
		_, other := p.publish(b, "t", "")
		p.chain.OnClientGone(a.ID)
		_, again := p.publish(a, "t", "")
		want(t, other+again, "tt")
	},
	"counter.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		c := client("c", "", 4)
		for range 3 {
			p.chain.OnRegister(&hook.Register{Client: c})
		}
		_, full := p.connect(&c, "")
		p.chain.OnClientGone(c.ID)
		_, free := p.connect(&c, "")
		want(t, fmt.Sprint(full, free), "false true")
	},
	"tenants.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		c := client("c", "acme:anna", 4)
		r, ok := p.connect(&c, "")
		want(t, fmt.Sprint(ok, c.ID, c.Username, *r.Modifiers.MaxMessageRate, *r.Modifiers.MaxMessageSize), "true acme/canna100 65536")
		c = client("c", "other:anna", 4)
		_, ok = p.connect(&c, "")
		want(t, ok, false)
	},
	"client_id.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		right, wrong, other := client("SN12340", "", 4), client("SN12341", "", 4), client("x", "", 4)
		_, a := p.connect(&right, "")
		_, b := p.connect(&wrong, "")
		_, c := p.connect(&other, "")
		want(t, fmt.Sprint(a, b, c), "true false false")
	},
	"addresses.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		p.e.SetBehind(hook.Permit{})
		inside, outside := client("a", "", 4), client("b", "", 4)
		outside.Connection = nil
		_, a := p.connect(&inside, "")
		_, b := p.connect(&outside, "")
		want(t, fmt.Sprint(a, b), "true false")
		want(t, strings.Contains(p.log.String(), "refused b from local:0"), true)
	},
	"payload.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		c := client("c", "", 4)
		m, _ := p.publish(c, "sensors/1", `{"value": 21.5, "unit": "C"}`)
		var got map[string]any
		if err := json.Unmarshal(m.Payload, &got); err != nil {
			t.Fatal(err)
		}
		want(t, fmt.Sprint(got, m.QoS, m.Retain), "map[received:1.7e+09 unit:C value:21.5] 1 true")
		want(t, strings.Contains(string(m.Payload), `"received":1700000000`), true)
		_, rubbish := p.publish(c, "sensors/1", "\xff\x00")
		_, other := p.publish(c, "x", "\xff\x00")
		want(t, rubbish+other, "x")
	},
	"quiet_hours.lua": func(t *testing.T, path string) {
		for now, throttle := range map[int]time.Duration{23 * 3600: time.Second, 12 * 3600: 0} {
			p := start(t, Options{}, path, writeScript(t, "time.lua", "x = 1"))
			st := <-p.e.scripts[0].pool.Load().idle
			st.L.G.Global.RawSetString("NOW", gopher.LNumber(now))
			p.e.scripts[0].pool.Load().idle <- st
			m, _ := p.publish(client("c", "", 4), "t", "")
			want(t, m.Throttle, throttle)
		}
	},
	"events.lua": func(t *testing.T, path string) {
		var mu sync.Mutex
		var events []string
		service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			mu.Lock()
			defer mu.Unlock()
			events = append(events, string(body))
		}))
		t.Cleanup(service.Close)
		t.Setenv("EVENTS_SERVICE", service.URL)
		p := start(t, Options{}, path)
		c := client("c&d", "", 4)
		p.chain.OnRegister(&hook.Register{Client: c})
		p.chain.OnClientWakeup(c.ID)
		p.chain.OnClientOffline(c.ID)
		p.chain.OnOfflineMessage(&hook.Message{Session: c.ID, Message: &message.Message{Topic: "t"}})
		p.chain.OnSessionExpired(c.ID)
		p.chain.OnClientGone(c.ID)
		mu.Lock()
		defer mu.Unlock()
		var want []string
		for _, name := range []string{"on_register", "on_client_wakeup", "on_client_offline", "on_offline_message", "on_session_expired", "on_client_gone"} {
			want = append(want, "client=c%26d&event="+name+"&mountpoint=")
		}
		if !slices.Equal(events, want) {
			t.Errorf("%q", events)
		}
	},
	"signed_name.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		c := client("dev1", "", 4)
		_, right := p.connect(&c, "76c4fbd0cbfec578d2ac578e353b44026d05d9f7e117a0ecc73bce8974205134")
		_, wrong := p.connect(&c, "00")
		want(t, fmt.Sprint(right, wrong), "true false")
	},
	"challenge.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		a := &hook.Auth{Client: client("c", "", 5), Method: "REVERSE"}
		want(t, p.chain.OnAuth(context.Background(), a).Allowed(), true)
		want(t, fmt.Sprint(a.Answer.Continue, string(a.Answer.Data)), "trueabc")
		a.Data = []byte("cba")
		want(t, p.chain.OnAuth(context.Background(), a).Allowed(), true)
		want(t, a.Answer.Continue, false)
		a.Data = []byte("abc")
		want(t, p.chain.OnAuth(context.Background(), a).Allowed(), false)
		want(t, p.chain.OnAuth(context.Background(), &hook.Auth{Client: client("c", "", 5), Method: "OTHER"}).Allowed(), false)
	},
	"class.lua": func(t *testing.T, path string) {
		p := start(t, Options{}, path)
		got := ""
		for _, topic := range []string{"open/x", "room/12/light", "room/a/light", "closed"} {
			_, allowed := p.publish(client("c", "", 4), topic, "")
			got += allowed + " "
		}
		want(t, got, "open/x room/12/light   ")
	},
	"kick.lua": func(t *testing.T, path string) {
		s := &fakeSessions{}
		p := start(t, Options{Sessions: s}, path)
		for _, id := range []string{"a", "a", "b"} {
			c := client(id, "anna", 4)
			_, ok := p.connect(&c, "")
			want(t, ok, true)
		}
		want(t, fmt.Sprint(s.ended), "[a true]")
	},
}

// TestScripts runs them in the styles that people publish.
func TestScripts(t *testing.T) {
	paths, err := FolderScripts("testdata/scripts")
	if err != nil || len(paths) != len(scriptTests) {
		t.Fatalf("%d scripts, %d tests, %v", len(paths), len(scriptTests), err)
	}
	for _, path := range paths {
		name := path[strings.LastIndex(path, "/")+1:]
		t.Run(name, func(t *testing.T) { scriptTests[name](t, path) })
	}
}

// testLogin is for the scripts with the layout of VerneMQ's own.
func testLogin(t *testing.T, p *plugin) {
	t.Helper()
	c, stranger, nameless := client("dev7", "meter", 4), client("dev7", "other", 4), client("dev7", "", 4)
	_, wrong := p.connect(&c, "wrong")
	_, unknown := p.connect(&stranger, "pw")
	_, none := p.connect(&nameless, "")
	_, right := p.connect(&c, "pw")
	want(t, fmt.Sprint(right, wrong, unknown, none), "true false false false")
	_, topic := p.publish(c, "a/meter", "")
	_, other := p.publish(c, "a/other", "")
	want(t, topic+other+" "+p.subscribe(c, "a/x"), "a/meter a/x")
}

type fakeSessions struct{ ended []any }

func (f *fakeSessions) Disconnect(_ context.Context, id message.SessionID, cleanup bool) (bool, error) {
	f.ended = append(f.ended, id.ClientID, cleanup)
	return true, nil
}

func (f *fakeSessions) Reauthorize(context.Context, message.SessionID, string) error { return nil }

func want[T comparable](t testing.TB, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func writeScript(t testing.TB, name, source string) string {
	t.Helper()
	path := t.TempDir() + "/" + name
	if err := os.WriteFile(path, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func hashOf(t testing.TB, password string) string {
	t.Helper()
	hash, err := hashPassword(func() error { return nil }, password, "$2a$04$abcdefghijklmnopqrstuu")
	if err != nil {
		t.Fatal(err)
	}
	return hash
}
