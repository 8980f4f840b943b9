package vm

import (
	"fmt"
	"os"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// file is what io.open returns. Files that are read are in memory as a whole; they and
// those that are written are closed at the end of the call.
type file struct {
	path string
	text string // that is left to read
	out  *os.File
}

// Size is for the measure of a state.
func (f *file) Size() int { return len(f.text) }

// openFiles makes the metatable of files.
func (s *State) openFiles(io *lua.LTable) {
	methods := s.L.NewTable()
	s.register(methods, map[string]lua.LGFunction{"read": s.read, "lines": s.lines, "write": s.write, "close": s.close})
	meta := s.L.NewTable()
	meta.RawSetString("__index", methods)
	io.RawSetString("file", meta)
}

func (s *State) open(L *lua.LState) int {
	path, mode := value.CheckString(L, 1), strings.TrimSuffix(value.OptString(L, 2, "r"), "b")
	f := &file{path: path}
	var err error
	switch mode {
	case "r":
		err = s.fill(f)
	case "w":
		f.out, err = os.Create(path)
	case "a":
		f.out, err = os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	default:
		L.ArgError(2, "invalid mode: expected r, w or a")
	}
	if err != nil {
		L.Push(lua.LNil)
		L.Push(lua.LString(err.Error()))
		return 2
	}
	if f.out != nil {
		s.files = append(s.files, f)
	}
	s.pushFile(f)
	return 1
}

func (s *State) fill(f *file) error {
	data, err := s.options.ReadFile(f.path)
	s.meter.grow(len(data))
	f.text = string(data)
	return err
}

func (s *State) pushFile(f *file) {
	u := s.L.NewUserData()
	u.Value = f
	u.Metatable = s.Global("io").(*lua.LTable).RawGetString("file")
	s.L.Push(u)
}

// argument returns the file of a method, nil if the first argument is none.
func fileArgument(L *lua.LState) *file {
	u, ok := L.Get(1).(*lua.LUserData)
	if !ok {
		return nil
	}
	f, _ := u.Value.(*file)
	return f
}

func (s *State) read(L *lua.LState) int {
	f := fileArgument(L)
	if f == nil || f.out != nil {
		L.ArgError(1, "expected a file that is open for reading: use f:read(…)")
	}
	v := lua.LNil
	switch format := value.Key(L.Get(2)).(type) {
	case lua.LNumber:
		n := max(min(int(format), len(f.text)), 0)
		if n > 0 || format == 0 && f.text != "" {
			v = lua.LString(f.text[:n])
		}
		f.text = f.text[n:]
	default:
		switch kind := strings.TrimPrefix(value.OptString(L, 2, "l"), "*"); {
		case strings.HasPrefix(kind, "a"):
			v = lua.LString(f.text)
			f.text = ""
		case strings.HasPrefix(strings.ToLower(kind), "l"):
			if line, ok := f.line(kind[0] == 'L'); ok {
				v = lua.LString(line)
			}
		case strings.HasPrefix(kind, "n"):
			word := strings.TrimLeft(f.text, " \t\r\n")
			end := strings.IndexAny(word+" ", " \t\r\n,;")
			if n, ok := value.ToNumber(lua.LString(word[:end])); ok {
				v = n.Value()
				f.text = word[end:]
			}
		default:
			L.ArgError(2, "invalid format")
		}
	}
	L.Push(v)
	return 1
}

// line takes the next line; with keep it has its end.
func (f *file) line(keep bool) (string, bool) {
	if f.text == "" {
		return "", false
	}
	line, rest, found := strings.Cut(f.text, "\n")
	f.text = rest
	if found && keep {
		line += "\n"
	}
	return line, true
}

// lines is io.lines(path) and f:lines().
func (s *State) lines(L *lua.LState) int {
	f := fileArgument(L)
	if f == nil {
		f = &file{path: value.CheckString(L, 1)}
		if err := s.fill(f); err != nil {
			L.RaiseError("%s", err.Error())
		}
	}
	L.Push(L.NewFunction(func(L *lua.LState) int {
		if line, ok := f.line(false); ok {
			L.Push(lua.LString(line))
		} else {
			L.Push(lua.LNil)
		}
		return 1
	}))
	return 1
}

// write is f:write(…), and io.write(…) for the log.
func (s *State) write(L *lua.LState) int {
	f := fileArgument(L)
	first := 1
	if f != nil {
		first = 2
	}
	var b strings.Builder
	for i := first; i <= L.GetTop(); i++ {
		if !value.IsText(L.Get(i)) {
			L.ArgError(i, "string or number expected")
		}
		b.WriteString(value.Text(L.Get(i)))
	}
	if f == nil {
		if text := strings.TrimRight(b.String(), "\r\n"); text != "" {
			s.options.Print(text)
		}
		L.Push(lua.LTrue)
		return 1
	}
	if f.out == nil {
		L.RaiseError("%s is not open for writing", f.path)
	}
	if _, err := f.out.WriteString(b.String()); err != nil {
		L.Push(lua.LNil)
		L.Push(lua.LString(fmt.Sprint(err)))
		return 2
	}
	L.Push(L.Get(1))
	return 1
}

func (s *State) close(L *lua.LState) int {
	if f := fileArgument(L); f != nil && f.out != nil {
		if err := f.out.Close(); err != nil {
			L.Push(lua.LNil)
			L.Push(lua.LString(err.Error()))
			return 2
		}
	}
	L.Push(lua.LTrue)
	return 1
}

// closeFiles closes what the call left open.
func (s *State) closeFiles() {
	for _, f := range s.files {
		_ = f.out.Close() // the script could have looked
	}
	s.files = s.files[:0]
}
