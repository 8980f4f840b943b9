package broker

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	jwtlib "github.com/golang-jwt/jwt/v5"

	"github.com/mqadmin/mqadmin/internal/plugin/jwt"
	"github.com/mqadmin/mqadmin/internal/plugin/lua"
	"github.com/mqadmin/mqadmin/internal/plugin/webhooks"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// Each plugin can be turned on and off while clients connect and publish. Clients of other plugins
// are not affected, and a plugin that is off admits no client.
func TestPluginsAreTurnedUnderLoad(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	dir := t.TempDir()
	secret, acl := filepath.Join(dir, "secret"), filepath.Join(dir, "acl")
	script := filepath.Join(dir, "login.lua")
	writeFile(t, acl, "topic a\n")
	writeFile(t, script, `hooks = {auth_on_register_m5 = function(reg) return reg.username == "lua" or nil end}`)
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request struct{ Username string }
		answer := `{"result": "next"}`
		if err := json.NewDecoder(r.Body).Decode(&request); err == nil && request.Username == "hook" {
			answer = `{"result": "ok"}`
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(answer))
	}))
	defer endpoint.Close()
	b := serveBroker(t, "allow_anonymous = off", "plugins.vmq_passwd = on", "vmq_passwd.password_file = "+passwordFile(t, "alice", "sesame"),
		"plugins.vmq_acl = on", "vmq_acl.acl_file = "+acl, "vmq_jwt.secret_file = "+secret,
		"vmq_diversity.login.file = "+script, "vmq_webhooks.x.hook = auth_on_register_m5", "vmq_webhooks.x.endpoint = "+endpoint.URL)
	api := b.adminConfig(nil).Plugins
	if _, err := api.SwitchPlugin(jwt.Name, true, false); err == nil || !strings.Contains(err.Error(), "vmq_jwt cannot be enabled: vmq_jwt.secret_file: ") {
		t.Errorf("without a secret: %v", err)
	}
	writeFile(t, secret, tokenSecret)
	published, stop := steadyLoad(t, b)
	defer stop()
	address := addressOf(t, b, "listener.tcp.default")
	for _, p := range []struct{ name, user, password, topic string }{
		{jwt.Name, "", token(t, jwtlib.MapClaims{"sub": "ann", "publish_acl": []string{"b"}}), "b"},
		{lua.Name, "lua", "x", "a"},
		{webhooks.Name, "hook", "x", "a"},
	} {
		for i := range 10 {
			before := published()
			if changed, err := api.SwitchPlugin(p.name, true, false); err != nil || !changed {
				t.Fatalf("%s on: %v, %v", p.name, changed, err)
			}
			c := dialClient(t, "tcp", address)
			if r := c.connect(5, p.name, p.user, p.password); r != 0 {
				t.Fatalf("%s on, round %d: %v", p.name, i, r)
			}
			if r := c.publish(p.topic); r.Failed() {
				t.Errorf("%s on, round %d: %v", p.name, i, r)
			}
			if changed, err := api.SwitchPlugin(p.name, false, false); err != nil || !changed {
				t.Fatalf("%s off: %v, %v", p.name, changed, err)
			}
			if r := c.publish(p.topic); r.Failed() != (p.topic == "b") {
				t.Errorf("%s off, round %d: PUBLISH to %s: %v", p.name, i, p.topic, r)
			}
			if r := dialClient(t, "tcp", address).connect(5, "new", p.user, p.password); !r.Failed() {
				t.Errorf("%s off, round %d: its client is let in", p.name, i)
			}
			poll.Until(t, "messages of the others", func() bool { return published() > before })
		}
	}
}

// steadyLoad publishes with clients of the password file until stop. None of their
// messages may fail.
func steadyLoad(t *testing.T, b *Broker) (published func() int64, stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var load sync.WaitGroup
	var n atomic.Int64
	for i := range 4 {
		c := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
		if r := c.connect(5, fmt.Sprint("steady", i), "alice", "sesame"); r != 0 {
			t.Fatal(r)
		}
		load.Go(func() {
			for ctx.Err() == nil {
				_ = c.nc.SetDeadline(time.Now().Add(20 * time.Second))
				if r := c.publish("a"); r.Failed() {
					t.Errorf("a client that has nothing to do with it: %v", r)
					return
				}
				n.Add(1)
			}
		})
	}
	return n.Load, func() { cancel(); load.Wait() }
}
