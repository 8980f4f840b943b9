package vm

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/syntax"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// options are those of most tests.
func options(t testing.TB) Options {
	return Options{
		Memory: 64 << 20, Timeout: 10 * time.Second, ReadFile: os.ReadFile,
		Print: func(text string) { t.Log(text) },
	}
}

func TestLanguage(t *testing.T) {
	source, err := os.ReadFile("testdata/language.lua")
	if err != nil {
		t.Fatal(err)
	}
	s, err := New("language.lua", string(source), options(t))
	if err != nil {
		t.Fatal(err)
	}
	s.Close()
}

// load returns a state whose script defines the function f.
func load(t testing.TB, source string, change func(*Options)) *State {
	t.Helper()
	o := options(t)
	if change != nil {
		change(&o)
	}
	s, err := New("script.lua", source, o)
	if err != nil {
		t.Fatal(err)
	}
	s.Ready()
	t.Cleanup(s.Close)
	return s
}

// call calls f and returns its result as text.
func (s *State) call(timeout time.Duration) (string, error) {
	text := ""
	err := s.Call(context.Background(), timeout, s.Global("f").(*lua.LFunction), lua.LNil, func(v lua.LValue) error {
		text = value.Text(v)
		return nil
	})
	return text, err
}

// TestLimits: what a script does wrong ends its call, whatever it catches, and the next call finds the state as it was.
func TestLimits(t *testing.T) {
	for name, c := range map[string]struct {
		body string
		want error
	}{
		"loop":              {`while true do end`, ErrTimeout},
		"loop with pcall":   {`while true do pcall(function() while true do end end) end`, ErrTimeout},
		"slow pattern":      {`return (("a"):rep(5000)):match("a*a*a*a*b")`, ErrTimeout},
		"sleep":             {`os.execute("sleep 30")`, ErrTimeout},
		"table":             {`local t = {} while true do t[#t + 1] = {} end`, ErrMemory},
		"global table":      {`g = {} while true do g[#g + 1] = tostring(#g) .. "x" end`, ErrMemory},
		"sparse table":      {`local t = {} t[60000000] = 1`, ErrMemory},
		"doubled string":    {`local s = "x" while true do s = s .. s end`, ErrMemory},
		"repeated string":   {`return ("x"):rep(1 << 40)`, ErrMemory},
		"kept by pcall":     {`local s = "xxxxxxxx" while true do pcall(function() s = s .. s end) end`, ErrMemory},
		"replaced string":   {`return (("x"):rep(100000)):gsub("x", ("y"):rep(1000))`, ErrMemory},
		"joined table":      {`local t, s = {}, ("x"):rep(100000) for i = 1, 1000 do t[i] = s end return table.concat(t)`, ErrMemory},
		"functions":         {`local t = {} while true do t[#t + 1] = function() return t end end`, ErrMemory},
		"recursion":         {`local function r(x) return 1 + r(x) end return r(1)`, nil},
		"recursive pcall":   {`local function r() pcall(r) r() end return r()`, ErrTimeout},
		"recursive meta":    {`local t = setmetatable({}, {__index = function(t, k) return t[k .. "x"] end}) return t.x`, nil},
		"exit":              {`os.exit(1)`, nil},
		"many values":       {`return table.unpack({}, 1, 1e8)`, nil},
		"pattern":           {`return ("x"):rep(300000):match(("x?"):rep(1000) .. "y")`, nil},
		"error with object": {`error({message = "why"})`, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			script := "n = 0\nlocal out = {}\nfunction f()\n n = n + 1 out.x = n if out.y then return 'changed' end out.y = n\n" +
				" if n > 1 then return 'kept' end\n if stop then return 'ok' end\n" + body(c.body) + "\nend"
			s := load(t, script, func(o *Options) { o.Memory = 4 << 20 })
			timeout := 100 * time.Millisecond
			if !errors.Is(c.want, ErrTimeout) {
				timeout = time.Hour // another limit ends it
			}
			_, err := s.call(timeout)
			if err == nil || c.want != nil && !errors.Is(err, c.want) || !strings.Contains(err.Error(), "script.lua:") && name != "error with object" {
				t.Errorf("%v, want %v with file and line", err, c.want)
			}
			s.L.G.Global.RawSetString("stop", lua.LTrue)
			if got, err := s.call(time.Hour); got != "ok" || err != nil {
				t.Errorf("next call: %q, %v", got, err)
			}
		})
	}
}

// body makes statements the end of a function.
func body(s string) string { return "do " + s + " end" }

// TestUndo: a call finds all as it was after loading, however it was changed.
func TestUndo(t *testing.T) {
	const source = `
		count, list, deep = 0, {3, 1, 2}, {a = {b = {}}}
		local outer, seen = 0, {}
		local meta = {__index = function() return "meta" end}
		local function bump() outer = outer + 1 return outer end
		function helper() return "old" end
		function f()
			count = count + 1
			list[#list + 1] = 9
			table.sort(list)
			table.insert(list, 1, 7)
			table.remove(list, 2)
			deep.a.b.c = (deep.a.b.c or 0) + 1
			deep.a.new = {}
			deep.a.new.x = 1
			rawset(deep, "r", (deep.r or 0) + 1)
			seen["x" .. tostring(list)] = true
			local before = deep.nothing
			setmetatable(deep, meta)
			string.extra = (string.extra or 0) + 1
			local h = helper()
			helper = function() return "new" end
			load("loaded = (loaded or 0) + 1")()
			local n = 0
			for _ in pairs(seen) do n = n + 1 end
			return table.concat({count, bump(), table.concat(list), deep.a.b.c, deep.r, n, tostring(before), string.extra, h, loaded}, " ")
		end`
	const want = "1 1 7239 1 1 1 nil 1 old 1"
	s := load(t, source, nil)
	for range 3 {
		if got, err := s.call(time.Hour); got != want || err != nil {
			t.Fatalf("%q, %v, want %q", got, err, want)
		}
	}
	s = load(t, source, func(o *Options) { o.Keep = true })
	_, _ = s.call(time.Hour)
	if got, err := s.call(time.Hour); !strings.HasPrefix(got, "2 2 ") || err != nil {
		t.Errorf("a kept state: %q, %v", got, err)
	}
}

// TestRemovedKeys: a table whose keys come and go does not grow.
func TestRemovedKeys(t *testing.T) {
	s := load(t, `local seen, n = {}, 0
		function f() for i = 1, 1000 do n = n + 1 seen["k" .. n] = true seen["k" .. n] = nil end return n end`,
		func(o *Options) { o.Keep = true })
	for range 30 {
		if _, err := s.call(time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	if s.journal.removals > 2*maxRemovals {
		t.Errorf("%d removed keys have a place", s.journal.removals)
	}
}

// TestSyntaxErrors: each names its line.
func TestSyntaxErrors(t *testing.T) {
	for source, want := range map[string]string{
		"x = 1\nif x then\ny = 2":     "script.lua:3: 'end' is missing: it closes the 'if' of line 2",
		"x = = 2":                     "script.lua:1: found '=', expected an expression",
		"\nlocal s = \"abc\nx":        "script.lua:2: the string that begins here is not closed",
		"--[[ x\n\n":                  "script.lua:1: the comment that begins here is not closed",
		"x = 12345678901234567890":    "script.lua:1: the integer 12345678901234567890 does not fit in 64 bits",
		"local x <const> = 1":         "Lua 5.4",
		"return 1\nx = 2":             "script.lua:2: found 'x' after return",
		"f() = 1":                     "script.lua:1: only variables and fields can be assigned to",
		"x = @":                       "script.lua:1: unexpected character '@'",
		"goto nowhere":                "nowhere",
		"break":                       "no loop to break",
		"x = _ENV.y":                  "_ENV is not supported",
		strings.Repeat("(", 1000):     "nested deeper",
		"function f() return ... end": "outside a vararg function",
		"x = {" + strings.Repeat("1,", 26_000) + "}": "more than 25000 values",
		"error('at load')":                           "script.lua:1: at load",
		"local json = require 'no/such'":             "module 'no/such' not found: there is no ",
		"os.exit()":                                  "script.lua:1: os.exit: a script cannot stop the broker",
		"x = 1 >>> 2":                                "script.lua:1: found '>'",
	} {
		o := options(t)
		o.Folders = []string{t.TempDir()}
		if _, err := New("script.lua", source, o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %q", source, err, want)
		}
	}
}

// FuzzCompile: whatever a file has, it is compiled or refused with its line.
func FuzzCompile(f *testing.F) {
	source, err := os.ReadFile("testdata/language.lua")
	if err != nil {
		f.Fatal(err)
	}
	for part := range strings.SplitSeq(string(source), "\n\n") {
		f.Add(part)
	}
	f.Add("a.b, c[1], d = f(), ... goto x ::x:: return {...}, -~#'\\x41'")
	f.Fuzz(func(t *testing.T, source string) {
		_, err := compile(source, "f.lua")
		if e, ok := errors.AsType[*syntax.Error](err); err != nil && (!ok || e.File != "f.lua") {
			t.Errorf("%v", err)
		}
	})
}

// TestLargeScript: a file above the memory limit is refused like any other mistake.
func TestLargeScript(t *testing.T) {
	o := options(t)
	o.Memory = 1 << 20
	if _, err := New("large.lua", "-- "+strings.Repeat("x", 2<<20), o); !errors.Is(err, ErrMemory) {
		t.Errorf("%v", err)
	}
}

func BenchmarkCall(b *testing.B) {
	for name, source := range map[string]string{
		"true":     `function f(t) return true end`,
		"modifier": `function f(t) return {topic = "a/" .. t.topic, qos = 1} end`,
		"checks": `local users = {a = 1} function f(t) local ok = t.topic:match("^%w+/(%w+)") ` +
			`if users[t.client_id] and t.qos < 2 then return true end return ok ~= nil end`,
	} {
		b.Run(name, func(b *testing.B) {
			s := load(b, source, nil)
			f := s.Global("f").(*lua.LFunction)
			b.ReportAllocs()
			for b.Loop() {
				t := s.L.CreateTable(0, 7)
				for _, k := range []string{"username", "mountpoint", "client_id", "topic", "payload"} {
					t.RawSetString(k, lua.LString("a/b"))
				}
				t.RawSetString("qos", lua.LNumber(1))
				t.RawSetString("retain", lua.LFalse)
				if err := s.Call(context.Background(), time.Second, f, t, func(lua.LValue) error { return nil }); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
