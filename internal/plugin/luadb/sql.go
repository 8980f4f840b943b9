package luadb

import (
	"errors"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/database"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// sql has the functions of the modules for tables.
func (d *Databases) sql(kind string, open func(database.Settings) (*database.SQL, error)) map[string]lua.LGFunction {
	isMySQL := kind == "mysql" || kind == "mysql2"
	null := lua.LString("null")
	if kind == "mysql" {
		null = "undefined"
	}
	return map[string]lua.LGFunction{
		"ensure_pool": d.ensure(kind, func(s database.Settings) (closer, error) { return open(s) }),
		"hash_method": func(l *lua.LState) int {
			method := d.o.HashMethod(kind)
			if sql, ok := map[string]string{"password": "PASSWORD(?)", "md5": "MD5(?)", "sha1": "SHA1(?)", "sha256": "SHA2(?, 256)"}[method]; ok && isMySQL {
				method = sql
			}
			l.Push(lua.LString(method))
			return 1
		},
		"execute": func(l *lua.LState) int {
			db := pool[*database.SQL](d, l, kind)
			args := make([]any, 0, l.GetTop())
			for i := 3; i <= l.GetTop(); i++ {
				args = append(args, argument(l.Get(i)))
			}
			r, err := db.Execute(contextOf(l), value.CheckString(l, 2), args...)
			switch e, ok := errors.AsType[*database.Error](err); {
			case err == nil:
			case ok && e.Kind >= database.Missing: // the statement is wrong
				d.o.Logger.Warn("a statement of a script failed", "plugin", "vmq_diversity", "database", kind, "error", err)
				l.Push(lua.LFalse)
				return 1
			default:
				fail(l, kind, err)
			}
			if len(r.Columns) == 0 {
				l.Push(lua.LBool(isMySQL || r.Changed > 0))
				return 1
			}
			rows := l.CreateTable(len(r.Rows), 0)
			for _, values := range r.Rows {
				row := l.CreateTable(0, len(values))
				for i, v := range values {
					if v == nil {
						row.RawSetString(r.Columns[i], null)
					} else {
						row.RawSetString(r.Columns[i], toLua(l, v))
					}
				}
				rows.Append(row)
			}
			l.Push(rows)
			return 1
		},
	}
}

// argument turns a value of a script into one for a statement.
func argument(v lua.LValue) any {
	switch v := v.(type) {
	case *lua.LNilType:
		return nil
	case lua.LBool:
		return bool(v)
	case lua.LNumber:
		if v == lua.LNumber(int64(v)) {
			return int64(v)
		}
		return float64(v)
	}
	return v.String()
}
