package luadb

import (
	"cmp"
	"fmt"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

const mongodb = "mongodb"

// maxFound is how many documents find returns. They are read at once, so that a script that
// does not close its cursor leaves nothing open.
const maxFound = 10_000

// cursor has the documents of a find that the script has not taken.
type cursor struct{ documents []map[string]any }

// take removes the next n documents.
func (c *cursor) take(n int) []map[string]any {
	n = max(0, min(n, len(c.documents)))
	out := c.documents[:n]
	c.documents = c.documents[n:]
	return out
}

func (d *Databases) mongodb() map[string]lua.LGFunction {
	return map[string]lua.LGFunction{
		"ensure_pool": d.ensure(mongodb, func(s dbpool.Settings) (closer, error) {
			s.Database = cmp.Or(s.Database, "admin") // the default of VerneMQ's driver
			return dbpool.OpenMongo(s)
		}),
		"insert": func(l *lua.LState) int {
			given, isList := document(l, 3).([]any)
			if !isList {
				given = []any{object(l, 3)}
			}
			documents := make([]map[string]any, len(given))
			for i, v := range given {
				var ok bool
				if documents[i], ok = v.(map[string]any); !ok {
					l.ArgError(3, "expected a document, or a list of documents")
				}
			}
			ids, err := pool[*dbpool.Mongo](d, l, mongodb).Insert(contextOf(l), value.CheckString(l, 2), documents...)
			if err != nil {
				fail(l, mongodb, err)
			}
			out := make([]any, len(documents))
			for i, doc := range documents {
				doc["_id"] = ids[i]
				out[i] = doc
			}
			if isList {
				l.Push(toLua(l, out, undefined))
			} else {
				l.Push(toLua(l, out[0], undefined))
			}
			return 1
		},
		"update": func(l *lua.LState) int {
			return pushSuccess(l, pool[*dbpool.Mongo](d, l, mongodb).Update(contextOf(l), value.CheckString(l, 2), object(l, 3), object(l, 4)))
		},
		"delete": func(l *lua.LState) int {
			return pushSuccess(l, pool[*dbpool.Mongo](d, l, mongodb).Delete(contextOf(l), value.CheckString(l, 2), object(l, 3)))
		},
		"find_one": func(l *lua.LState) int {
			docs := d.find(l, 1)
			if len(docs) == 0 {
				return pushOrFalse(l, nil, false)
			}
			return pushOrFalse(l, docs[0], true)
		},
		"find": func(l *lua.LState) int {
			docs := d.find(l, maxFound+1)
			if len(docs) > maxFound {
				l.RaiseError("mongodb.find: more than %d documents match: use a narrower selector", maxFound)
			}
			u := l.NewUserData()
			u.Value = &cursor{docs}
			l.Push(u)
			return 1
		},
		"next": func(l *lua.LState) int {
			docs := cursorOf(l).take(1)
			if len(docs) == 0 {
				return pushOrFalse(l, nil, false)
			}
			return pushOrFalse(l, docs[0], true)
		},
		"take": func(l *lua.LState) int {
			docs := cursorOf(l).take(value.CheckInt(l, 2))
			list := make([]any, len(docs))
			for i := range docs {
				list[i] = docs[i]
			}
			return pushOrFalse(l, list, len(list) > 0)
		},
		"close": func(l *lua.LState) int {
			cursorOf(l).documents = nil
			return pushSuccess(l, nil)
		},
	}
}

func cursorOf(l *lua.LState) *cursor {
	c, ok := l.CheckUserData(1).Value.(*cursor)
	if !ok {
		l.ArgError(1, "expected the result of mongodb.find")
	}
	return c
}

// pushOrFalse pushes a value, or false if there is none.
func pushOrFalse(l *lua.LState, v any, ok bool) int {
	if ok {
		l.Push(toLua(l, v, undefined))
	} else {
		l.Push(lua.LFalse)
	}
	return 1
}

// pushSuccess pushes true, or raises the error.
func pushSuccess(l *lua.LState, err error) int {
	if err != nil {
		fail(l, mongodb, err)
	}
	l.Push(lua.LTrue)
	return 1
}

// document returns an argument as MongoDB has it.
func document(l *lua.LState, n int) any { return restoreIDs(fromLua(l, n)) }

// object returns an argument that is a document or a selector; nil is an empty one.
func object(l *lua.LState, n int) map[string]any {
	v := document(l, n)
	if v == nil {
		return map[string]any{}
	}
	o, ok := v.(map[string]any)
	if !ok {
		l.ArgError(n, "expected a table with string keys")
	}
	return o
}

// find returns at most limit documents for the arguments pool, collection, selector and {projector = , skip = }.
func (d *Databases) find(l *lua.LState, limit int) []map[string]any {
	options := object(l, 4)
	projector, _ := options["projector"].(map[string]any)
	n, _ := options["skip"].(int64)
	skip := int(max(0, min(n, maxFound)))
	if n > maxFound {
		l.ArgError(4, fmt.Sprintf("skip exceeds the limit of %d", maxFound))
	}
	docs, err := pool[*dbpool.Mongo](d, l, mongodb).Find(contextOf(l), value.CheckString(l, 2), object(l, 3), projector, skip+limit)
	if err != nil {
		fail(l, mongodb, err)
	}
	return docs[min(skip, len(docs)):]
}
