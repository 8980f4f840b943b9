package vm

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

func (s *State) systemFunctions() map[string]lua.LGFunction {
	started := time.Now()
	result := func(L *lua.LState, err error) int {
		if err != nil {
			L.Push(lua.LNil)
			L.Push(lua.LString(err.Error()))
			return 2
		}
		L.Push(lua.LTrue)
		return 1
	}
	return map[string]lua.LGFunction{
		"clock":    func(L *lua.LState) int { return pushFloat(L, time.Since(started).Seconds()) },
		"difftime": func(L *lua.LState) int { return pushFloat(L, checkFloat(L, 1)-checkFloat(L, 2)) },
		"time":     systemTime, "date": date, "execute": s.execute,
		"exit": func(L *lua.LState) int {
			L.RaiseError("os.exit: a script cannot stop the broker; use return to leave a function")
			return 0
		},
		"getenv": func(L *lua.LState) int {
			if v, ok := os.LookupEnv(value.CheckString(L, 1)); ok {
				L.Push(lua.LString(v))
			} else {
				L.Push(lua.LNil)
			}
			return 1
		},
		"remove": func(L *lua.LState) int { return result(L, os.Remove(value.CheckString(L, 1))) },
		"rename": func(L *lua.LState) int { return result(L, os.Rename(value.CheckString(L, 1), value.CheckString(L, 2))) },
		"tmpname": func(L *lua.LState) int {
			f, err := os.CreateTemp("", "lua_")
			if err != nil {
				L.RaiseError("os.tmpname: %s", err.Error())
			}
			_ = f.Close() // nothing was written
			L.Push(lua.LString(f.Name()))
			return 1
		},
	}
}

// execute runs a command of the shell, which ends with the call.
func (s *State) execute(L *lua.LState) int {
	if L.GetTop() == 0 {
		L.Push(lua.LTrue)
		return 1
	}
	command := value.CheckString(L, 1)
	var err error
	s.Wait(func() { err = newShellCommand(L.Context(), command).Run() })
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		L.Push(lua.LNil)
		L.Push(lua.LString("exit"))
		L.Push(lua.LNumber(exit.ExitCode()))
		return 3
	}
	if err != nil {
		L.RaiseError("os.execute: %s", err.Error())
	}
	L.Push(lua.LTrue)
	L.Push(lua.LString("exit"))
	L.Push(lua.LNumber(0))
	return 3
}

func systemTime(L *lua.LState) int {
	t, ok := L.Get(1).(*lua.LTable)
	if !ok {
		L.Push(lua.LNumber(time.Now().Unix()))
		return 1
	}
	field := func(name string, otherwise int) int {
		v, ok := value.ToNumber(t.RawGetString(name))
		if !ok && otherwise < 0 {
			L.RaiseError("field '%s' missing in date table", name)
		}
		if !ok {
			return otherwise
		}
		return int(v.Float)
	}
	L.Push(lua.LNumber(time.Date(field("year", -1), time.Month(field("month", -1)), field("day", -1),
		field("hour", 12), field("min", 0), field("sec", 0), 0, time.Local).Unix()))
	return 1
}

// layouts are Go's for the directives of strftime.
var layouts = map[byte]string{
	'a': "Mon", 'A': "Monday", 'b': "Jan", 'B': "January", 'c': "Mon Jan _2 15:04:05 2006", 'd': "02", 'D': "01/02/06",
	'e': "_2", 'F': "2006-01-02", 'h': "Jan", 'H': "15", 'I': "03", 'j': "002", 'm': "01", 'M': "04", 'p': "PM",
	'r': "03:04:05 PM", 'R': "15:04", 'S': "05", 'T': "15:04:05", 'x': "01/02/06", 'X': "15:04:05", 'y': "06", 'Y': "2006",
	'z': "-0700", 'Z': "MST",
}

func date(L *lua.LState) int {
	format := value.OptString(L, 1, "%c")
	t := time.Now()
	if L.Get(2) != lua.LNil {
		t = time.Unix(int64(checkFloat(L, 2)), 0)
	}
	if rest, utc := strings.CutPrefix(format, "!"); utc {
		format, t = rest, t.UTC()
	}
	if strings.HasPrefix(format, "*t") {
		out := L.NewTable()
		for name, v := range map[string]int{
			"year": t.Year(), "month": int(t.Month()), "day": t.Day(), "hour": t.Hour(), "min": t.Minute(), "sec": t.Second(),
			"wday": int(t.Weekday()) + 1, "yday": t.YearDay(),
		} {
			out.RawSetString(name, lua.LNumber(v))
		}
		out.RawSetString("isdst", lua.LBool(t.IsDST()))
		L.Push(out)
		return 1
	}
	var b strings.Builder
	for i := 0; i < len(format); i++ {
		if format[i] != '%' || i+1 == len(format) {
			b.WriteByte(format[i])
			continue
		}
		i++
		switch c := format[i]; {
		case layouts[c] != "":
			b.WriteString(t.Format(layouts[c]))
		case c == 'n' || c == 't' || c == '%':
			b.WriteString(map[byte]string{'n': "\n", 't': "\t", '%': "%"}[c])
		case c == 'u':
			fmt.Fprint(&b, (int(t.Weekday())+6)%7+1)
		case c == 'w':
			fmt.Fprint(&b, int(t.Weekday()))
		case c == 's':
			fmt.Fprint(&b, t.Unix())
		case c == 'V' || c == 'G':
			year, week := t.ISOWeek()
			fmt.Fprintf(&b, map[byte]string{'V': "%02d", 'G': "%d"}[c], map[byte]int{'V': week, 'G': year}[c])
		default:
			L.ArgError(1, fmt.Sprintf("invalid conversion specifier '%%%c'", c))
		}
	}
	L.Push(lua.LString(b.String()))
	return 1
}
