package broker

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	jwtlib "github.com/golang-jwt/jwt/v5"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/diversity"
	"github.com/mqadmin/mqadmin/internal/plugin/httppub"
)

// brokenGuard is a plugin that cannot do its work.
type brokenGuard struct {
	name  string
	lines []string
	// atTopics: it decides about PUBLISH and SUBSCRIBE, and not about CONNECT.
	atTopics bool
	// onlyGrants: it is a list of what is allowed, so a later plugin may allow more.
	onlyGrants bool
	// hooks is attached as a further plugin; it may be nil.
	hooks any
	// metadata is committed before the client connects; it may be nil.
	metadata *metapb.Provision
}

// panicking is a plugin with a bug.
type panicking struct{}

func (panicking) AuthOnRegister(context.Context, *hook.Register) (*hook.RegisterModifiers, hook.Result) {
	panic("a bug")
}

// Every plugin refuses when it fails, hangs or is misconfigured, although the next plugin allows everything.
func TestEveryPluginFailsClosed(t *testing.T) {
	guards := []brokenGuard{{name: "panic", hooks: panicking{}}, {
		name: "user of the cluster with an unknown kind of hash", lines: []string{"plugins.vmq_users = on"},
		metadata: &metapb.Provision{PutAccounts: []*metapb.Account{{Name: "ann", Hash: "$99$abc"}}},
	}}
	for _, list := range []func(*testing.T) []brokenGuard{brokenFiles, brokenTokens, brokenDatabases, brokenWebhooks, brokenScripts} {
		guards = append(guards, list(t)...)
	}
	for _, kind := range pluginKinds(pluginDeps{}) {
		isCovered := kind.Name == "vmq_bridge" || kind.Name == httppub.Name // these decide nothing
		for _, g := range guards {
			isCovered = isCovered || strings.Contains(strings.Join(g.lines, "\n"), "plugins."+kind.Name+" = on")
		}
		if !isCovered {
			t.Errorf("no row for the plugin %s", kind.Name)
		}
	}
	const control = "no broken plugin"
	password := token(t, jwtlib.MapClaims{"sub": "ann"})
	for i, g := range append(guards, brokenGuard{name: control}, brokenGuard{name: control, atTopics: true}) {
		// Go would add "#01" to a repeated name, and so to data_dir, where it begins a comment.
		t.Run(fmt.Sprint(i, " ", g.name), func(t *testing.T) {
			t.Parallel()
			b := serveBroker(t, append([]string{"allow_anonymous = " + map[bool]string{true: "on", false: "off"}[g.atTopics]}, g.lines...)...)
			if g.metadata != nil {
				if _, err := b.meta.Provision(t.Context(), g.metadata); err != nil {
					t.Fatal(err)
				}
			}
			later := []any{g.hooks, hook.Permit{}}
			if g.onlyGrants {
				later = nil
			}
			for i, hooks := range later {
				if hooks == nil {
					continue
				}
				if err := b.hooks.Attach("later"+strconv.Itoa(i), hooks); err != nil {
					t.Fatal(err)
				}
			}
			wantRefusal := g.name != control
			c := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
			if r := c.connect(5, "c", "ann", password); r.Failed() != (wantRefusal && !g.atTopics) {
				t.Fatalf("CONNECT: %v", r)
			}
			if !g.atTopics {
				return
			}
			if r := c.subscribe("a"); r.Failed() != wantRefusal {
				t.Errorf("SUBSCRIBE: %v", r)
			}
			if r := c.publish("b"); r.Failed() != wantRefusal {
				t.Errorf("PUBLISH: %v", r)
			}
		})
	}
}

// tempFile returns the path of a new file.
func tempFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	writeFile(t, path, text)
	return path
}

// brokenServers returns the addresses of servers that speak no protocol, by their faults.
func brokenServers(t *testing.T) map[string]string {
	t.Helper()
	addresses := map[string]string{}
	for fault, serve := range map[string]func(net.Conn){
		"closes":         func(net.Conn) {},
		"hangs":          func(nc net.Conn) { _, _ = io.Copy(io.Discard, nc) },
		"sends nonsense": func(nc net.Conn) { _, _ = nc.Write([]byte("\x01\x00\x00\x00\x00\r\n")) },
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		var running sync.WaitGroup
		running.Go(func() {
			for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
				running.Go(func() {
					defer nc.Close()
					defer context.AfterFunc(t.Context(), func() { nc.Close() })()
					serve(nc)
				})
			}
		})
		t.Cleanup(func() { l.Close(); running.Wait() })
		addresses[fault] = l.Addr().String()
	}
	return addresses
}

func brokenFiles(t *testing.T) (list []brokenGuard) {
	for fault, path := range map[string]string{
		"is missing": filepath.Join(t.TempDir(), "none"), "is a directory": t.TempDir(), "is damaged": tempFile(t, "damaged", "topic #\nnonsense\n"),
	} {
		list = append(list,
			brokenGuard{name: "password file " + fault, onlyGrants: true, lines: []string{"plugins.vmq_passwd = on", "vmq_passwd.password_file = " + path}},
			brokenGuard{name: "ACL file " + fault, onlyGrants: true, atTopics: true, lines: []string{"plugins.vmq_acl = on", "vmq_acl.acl_file = " + path}})
	}
	return list
}

func brokenTokens(t *testing.T) (list []brokenGuard) {
	faults := map[string]string{
		"no key is set":       "",
		"secret is missing":   "vmq_jwt.secret_file = " + filepath.Join(t.TempDir(), "none"),
		"key file is damaged": "vmq_jwt.key_file = " + tempFile(t, "keys", "{"),
	}
	for fault, address := range brokenServers(t) {
		faults["issuer "+fault] = "vmq_jwt.jwks_url = http://" + address
	}
	for fault, line := range faults {
		list = append(list, brokenGuard{name: "tokens: " + fault, lines: []string{"plugins.vmq_jwt = on", "vmq_jwt.jwks_timeout = 100ms", line}})
	}
	return list
}

func brokenDatabases(t *testing.T) (list []brokenGuard) {
	for fault, address := range brokenServers(t) {
		host, port, _ := net.SplitHostPort(address)
		for _, kind := range diversity.LoginKinds() {
			list = append(list, brokenGuard{name: kind + " " + fault, lines: []string{
				"plugins.vmq_diversity = on", "vmq_diversity.database_timeout = 100", "vmq_diversity.mongodb.database = users",
				"vmq_diversity.auth_" + kind + ".enabled = on", "vmq_diversity." + kind + ".host = " + host, "vmq_diversity." + kind + ".port = " + port,
			}})
		}
	}
	return list
}

func brokenWebhooks(t *testing.T) (list []brokenGuard) {
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/error":
			http.Error(w, `{"result": "ok"}`, http.StatusInternalServerError)
		case "/modifiers":
			_, _ = io.WriteString(w, `{"result": "ok", "modifiers": 7}`)
		default:
			_, _ = io.WriteString(w, "<html>")
		}
	}))
	t.Cleanup(endpoint.Close)
	urls := map[string]string{
		"fails": endpoint.URL + "/error", "has bad modifiers": endpoint.URL + "/modifiers", "has another path": endpoint.URL,
		"has no TLS": "https://" + endpoint.Listener.Addr().String(),
	}
	for fault, address := range brokenServers(t) {
		urls[fault] = "http://" + address
	}
	for fault, url := range urls {
		configure := func(hooks ...string) []string {
			lines := []string{"plugins.vmq_webhooks = on", "vmq_webhooks.outage_timeout = 0"}
			for _, name := range hooks {
				key := "vmq_webhooks." + name
				lines = append(lines, key+".hook = auth_on_"+name+"_m5", key+".endpoint = "+url, key+".response_timeout = 100")
			}
			return lines
		}
		list = append(list,
			brokenGuard{name: "login webhook " + fault, lines: configure("register")},
			brokenGuard{name: "topic webhook " + fault, lines: configure("publish", "subscribe"), atTopics: true})
	}
	return list
}

func brokenScripts(t *testing.T) (list []brokenGuard) {
	script := func(body string) string {
		return tempFile(t, "guard.lua", "function f() "+body+" end\nhooks = {auth_on_register_m5 = f, auth_on_publish_m5 = f, auth_on_subscribe_m5 = f}")
	}
	for fault, path := range map[string]string{
		"raises an error": script(`error("no")`), "hangs": script("while true do end"), "has a syntax error": script("retrun false"),
		"has bad modifiers": script("return {nonsense = f}"), "is missing": filepath.Join(t.TempDir(), "none.lua"),
	} {
		lines := []string{"plugins.vmq_diversity = on", "vmq_diversity.call_timeout = 200ms", "vmq_diversity.guard.file = " + path}
		list = append(list, brokenGuard{name: "login script " + fault, lines: lines}, brokenGuard{name: "topic script " + fault, lines: lines, atTopics: true})
	}
	return list
}
