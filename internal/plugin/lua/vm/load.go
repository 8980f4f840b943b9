package vm

import (
	"os"
	"path/filepath"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// load takes a text, or a function that returns its parts.
func (s *State) load(L *lua.LState) int {
	source := ""
	switch v := L.CheckAny(1).(type) {
	case lua.LString:
		source = string(v)
	case *lua.LFunction:
		b := text{meter: &s.meter}
		for {
			L.Push(v)
			L.Call(0, 1)
			part := lua.LVAsString(L.Get(-1))
			L.Pop(1)
			if part == "" {
				break
			}
			b.add(part)
		}
		source = b.String()
	default:
		L.ArgError(1, "string or function expected")
	}
	name := strings.TrimLeft(value.OptString(L, 2, "load"), "=@")
	return s.loaded(source, name, L.Get(4))
}

// loaded pushes the function that source is, or nil and the error.
func (s *State) loaded(source, name string, environment lua.LValue) int {
	f, err := s.compile(source, name)
	if err != nil {
		s.L.Push(lua.LNil)
		s.L.Push(lua.LString(err.Error()))
		return 2
	}
	if t, ok := environment.(*lua.LTable); ok {
		f.Env = t
		for name := range s.code.globals {
			s.journal.note(t, lua.LString(name), t.RawGetString(name))
		}
	}
	s.L.Push(f)
	return 1
}

func (s *State) loadFile(L *lua.LState) int {
	path := value.CheckString(L, 1)
	data, err := s.options.ReadFile(path)
	if err != nil {
		L.Push(lua.LNil)
		L.Push(lua.LString(err.Error()))
		return 2
	}
	return s.loaded(string(data), path, L.Get(3))
}

func (s *State) doFile(L *lua.LState) int {
	if s.loadFile(L) == 2 {
		L.RaiseError("%s", L.ToString(-1))
	}
	top := L.GetTop() - 1
	L.Call(0, lua.MultRet)
	return L.GetTop() - top
}

// openPackage makes the table package, whose path and preloaded modules scripts may change.
func (s *State) openPackage() {
	t := s.Register("package", nil)
	loaded := s.L.NewTable()
	for _, name := range []string{"string", "table", "math", "os", "io", "utf8", "bit32"} {
		loaded.RawSetString(name, s.Global(name))
	}
	loaded.RawSetString("_G", s.L.G.Global)
	patterns := make([]string, len(s.options.Folders))
	for i, folder := range s.options.Folders {
		patterns[i] = filepath.Join(folder, "?.lua")
	}
	t.RawSetString("loaded", loaded)
	t.RawSetString("preload", s.L.NewTable())
	t.RawSetString("path", lua.LString(strings.Join(patterns, ";")))
	t.RawSetString("config", lua.LString("/\n;\n?\n!\n-\n"))
}

// require loads a module once: "auth/auth_commons" or "auth.auth_commons".
func (s *State) require(L *lua.LState) int {
	name := value.CheckString(L, 1)
	pkg, _ := s.Global("package").(*lua.LTable)
	if pkg == nil {
		L.RaiseError("the global variable package was changed, so require cannot work")
	}
	loaded, ok := pkg.RawGetString("loaded").(*lua.LTable)
	if !ok {
		L.RaiseError("package.loaded is not a table")
	}
	if v := loaded.RawGetString(name); v != lua.LNil {
		L.Push(v)
		return 1
	}
	if v, ok := s.Global(name).(*lua.LTable); ok && s.isModule(v) { // require "json": modules are there already
		L.Push(v)
		return 1
	}
	f := s.find(pkg, name)
	L.Push(f)
	L.Push(lua.LString(name))
	L.Call(1, 1)
	result := L.Get(-1)
	if result == lua.LNil {
		result = lua.LTrue
		if v := loaded.RawGetString(name); v != lua.LNil {
			result = v
		}
	}
	s.rawSet(loaded, lua.LString(name), result)
	L.Push(result)
	return 1
}

// isModule reports whether the table holds functions of the broker.
func (s *State) isModule(t *lua.LTable) bool {
	_, v := t.Next(lua.LNil)
	f, ok := v.(*lua.LFunction)
	return ok && f.IsG
}

// find returns the function that makes a module.
func (s *State) find(pkg *lua.LTable, name string) *lua.LFunction {
	if preload, ok := pkg.RawGetString("preload").(*lua.LTable); ok {
		if f, ok := preload.RawGetString(name).(*lua.LFunction); ok {
			return f
		}
	}
	var tried []string
	for pattern := range strings.SplitSeq(lua.LVAsString(pkg.RawGetString("path")), ";") {
		for _, file := range []string{name, strings.ReplaceAll(name, ".", "/")} {
			path := strings.ReplaceAll(pattern, "?", file)
			if f := s.module(path, s.options.ReadFile); f != nil {
				return f
			}
			tried = append(tried, path)
			if !strings.Contains(name, ".") {
				break
			}
		}
	}
	if s.options.Builtin != nil {
		if f := s.module(strings.ReplaceAll(name, ".", "/")+".lua", s.options.Builtin); f != nil {
			return f
		}
	}
	s.L.RaiseError("module '%s' not found: there is no %s", name, strings.Join(tried, ", no "))
	return nil
}

// module returns the function of a file, nil if there is none. Code is read once for a state.
func (s *State) module(path string, read func(string) ([]byte, error)) *lua.LFunction {
	proto := s.code.files[path]
	if proto == nil {
		data, err := read(path)
		if os.IsNotExist(err) || path == "" {
			return nil
		}
		if err != nil {
			s.L.RaiseError("%s", err.Error())
		}
		f, err := s.compile(string(data), path)
		if err != nil {
			s.L.RaiseError("%s", err.Error())
		}
		s.code.files[path] = f.Proto
		return f
	}
	f, err := s.function(proto)
	if err != nil {
		s.L.RaiseError("%s", err.Error())
	}
	return f
}
