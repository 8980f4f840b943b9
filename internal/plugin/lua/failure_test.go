package lua

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// decisions returns the reason code of a CONNECT, and whether a PUBLISH and a SUBSCRIBE are allowed.
func (p *plugin) decisions(version byte) string {
	c := client("c", "mallory", version)
	res := p.chain.AuthOnRegister(p.t.Context(), &hook.Register{Client: c}, false)
	_, topic := p.publish(c, "t", "")
	return fmt.Sprintf("%#x %t %t", byte(res.Reason), topic != "", p.subscribe(c, "a", "b") != "")
}

// TestFailureRefuses checks that neither a later script nor a later plugin decides for a script that has failed.
func TestFailureRefuses(t *testing.T) {
	const hooks = `hooks = {}
		for _, h in ipairs {"register", "publish", "subscribe"} do hooks["auth_on_" .. h], hooks["auth_on_" .. h .. "_m5"] = f, f end`
	for name, c := range map[string]struct {
		body   string
		reason packet.Reason
	}{
		"error":   {`error("x")`, packet.NotAuthorized},
		"timeout": {`while true do end`, packet.ServerUnavailable},
		"memory":  {`return ("x"):rep(1 << 30)`, packet.ServerUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			p := start(t, Options{}, writeScript(t, "first.lua", "function f() "+c.body+" end "+hooks),
				writeScript(t, "second.lua", "function f() return true end "+hooks))
			p.e.SetBehind(hook.Permit{})
			if name == "timeout" {
				settings := config("")
				settings.Timeout = 10 * time.Millisecond
				p.e.Configure(settings)
			}
			for _, version := range []byte{4, 5} {
				want(t, p.decisions(version), fmt.Sprintf("%#x false false", byte(c.reason)))
			}
		})
	}
}

// TestRequiredScript checks that a script of the settings refuses clients until it is loaded or removed.
func TestRequiredScript(t *testing.T) {
	const refused, allowed = "0x88 false false", "0x0 true true"
	for name, fix := range map[string]func(*Engine, string) error{"load": (*Engine).Load, "reload": (*Engine).Reload, "unload": (*Engine).Unload} {
		t.Run(name, func(t *testing.T) {
			p := start(t, Options{})
			p.e.SetBehind(hook.Permit{})
			path := writeScript(t, "typo.lua", "hooks = {")
			want(t, errors.Is(p.e.Require(path), ErrScript), true)
			want(t, errors.Is(p.e.Load(path), ErrScript), true)
			want(t, p.decisions(4)+p.decisions(5), refused+refused)
			want(t, len(p.e.Scripts()), 0)
			if err := os.WriteFile(path, []byte("hooks = {}"), 0o600); err != nil {
				t.Fatal(err)
			}
			want(t, fix(p.e, path), nil)
			want(t, p.decisions(4)+p.decisions(5), allowed+allowed)
		})
	}
}

// TestConversionLimits checks that values which enter or leave a script are bound by its memory limit.
func TestConversionLimits(t *testing.T) {
	const limit = 4 << 20
	const shared = `local t = {} for i = 1, 60 do t = {t, t} end `
	for name, c := range map[string]struct{ body, payload string }{
		"decode objects": {`return json.decode(p.payload) ~= nil`, "[" + strings.Repeat("{},", 300_000) + "{}]"},
		"decode keys":    {`return json.decode(p.payload) ~= nil`, "[" + strings.Repeat(`{"a":1},`, 100_000) + "1]"},
		"encode strings": {`local t = {} for i = 1, 200 do t[i] = p.payload end return json.encode(t) ~= nil`, strings.Repeat("x", 1<<20)},
		"encode tables":  {shared + `return json.encode(t) ~= nil`, ""},
		"result":         {shared + `return {topic = t}`, ""},
		"kv":             {shared + `kv.ensure_table{name = "t"} return kv.insert("t", {k = t})`, ""},
		"rights":         {shared + `return auth_cache.insert("", "c", "u", t, t)`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := start(t, Options{})
			settings := config("")
			settings.Memory = limit
			p.e.Configure(settings)
			if err := p.e.Load(writeScript(t, "large.lua", "hooks = {auth_on_publish = function(p) "+c.body+" end}")); err != nil {
				t.Fatal(err)
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, topic := p.publish(client("c", "", 4), "t", c.payload)
			runtime.ReadMemStats(&after)
			want(t, topic, "")
			if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 4*limit || !strings.Contains(p.log.String(), "exceeded the memory limit") {
				t.Errorf("allocated %d MB with a limit of %d MB; log: %s", allocated>>20, limit>>20, p.log)
			}
		})
	}
}
