package luadb

import (
	"errors"
	"slices"
	"unicode/utf8"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// sql has the functions of the modules for tables.
func (d *Databases) sql(kind string, open func(dbpool.Settings) (*dbpool.SQL, error)) map[string]lua.LGFunction {
	isMySQL := kind == "mysql" || kind == "mysql2"
	missing := null
	if kind == "mysql" {
		missing = undefined
	}
	return map[string]lua.LGFunction{
		"ensure_pool": d.ensure(kind, func(s dbpool.Settings) (closer, error) { return open(s) }),
		"hash_method": func(l *lua.LState) int {
			method := d.o.HashMethod(kind)
			if sql, ok := map[string]string{"password": "PASSWORD(?)", "md5": "MD5(?)", "sha1": "SHA1(?)", "sha256": "SHA2(?, 256)"}[method]; ok && isMySQL {
				method = sql
			}
			l.Push(lua.LString(method))
			return 1
		},
		"execute": func(l *lua.LState) int {
			db := pool[*dbpool.SQL](d, l, kind)
			args := statementArguments(l, isMySQL)
			r, err := db.Execute(contextOf(l), value.CheckString(l, 2), args...)
			switch e, ok := errors.AsType[*dbpool.Error](err); {
			case err == nil:
			case ok && e.Kind >= dbpool.Missing: // the statement is wrong
				d.o.Logger.Warn("an SQL statement of a script failed", "plugin", "vmq_diversity", "database", kind, "error", err)
				l.Push(lua.LFalse)
				return 1
			default:
				fail(l, kind, err)
			}
			switch {
			case isMySQL && len(r.Columns) == 0:
				l.Push(lua.LTrue)
			case slices.Contains([]string{"INSERT", "UPDATE", "DELETE"}, r.Command): // also with RETURNING, as in VerneMQ
				l.Push(lua.LBool(r.Changed > 0))
			default:
				l.Push(rowsToLua(l, r, missing))
			}
			return 1
		},
	}
}

func rowsToLua(l *lua.LState, r *dbpool.Result, missing lua.LString) *lua.LTable {
	rows := l.CreateTable(len(r.Rows), 0)
	for _, values := range r.Rows {
		row := l.CreateTable(0, len(values))
		for i, v := range values {
			row.RawSetString(r.Columns[i], toLua(l, v, missing))
		}
		rows.Append(row)
	}
	return rows
}

// statementArguments returns the arguments of execute that follow the statement.
func statementArguments(l *lua.LState, isMySQL bool) []any {
	var args []any
	for i := 3; i <= l.GetTop(); i++ {
		if l.Get(i).Type() == lua.LTTable {
			l.ArgError(i, "a Lua table cannot be a parameter of an SQL statement: pass its items separately, or use json.encode")
		}
		v := fromLua(l, i)
		if s, ok := v.(string); ok && isMySQL && !utf8.ValidString(s) { // as a string the server would read it as UTF-8
			v = []byte(s)
		}
		args = append(args, v)
	}
	return args
}
