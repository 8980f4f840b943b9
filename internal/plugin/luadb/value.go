package luadb

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	lua "github.com/yuin/gopher-lua"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// objectID begins the text that stands for an id of MongoDB; its twelve bytes follow.
const objectID = "vmq-objid"

// A table cannot hold nil, so scripts get a missing value as one of these strings. Which one depends on VerneMQ's driver
// for the database.
const (
	null      = lua.LString("null")
	undefined = lua.LString("undefined")
)

// toLua converts a value of a database for scripts. missing replaces nil.
func toLua(l *lua.LState, v any, missing lua.LString) lua.LValue {
	switch v := v.(type) {
	case nil, bson.Undefined:
		return missing
	case string:
		return lua.LString(v)
	case bool:
		return lua.LBool(v)
	case int64:
		return value.Int(v)
	case uint64:
		if v > math.MaxInt64 { // Lua has no such integer
			return lua.LString(strconv.FormatUint(v, 10))
		}
		return value.Int(int64(v))
	case float32:
		f, _ := strconv.ParseFloat(fmt.Sprint(v), 64) // 0.1, not 0.10000000149
		return value.Float(f)
	case float64:
		return value.Float(v)
	case bson.ObjectID:
		return lua.LString(objectID + string(v[:]))
	case bson.DateTime:
		return value.Int(int64(v)) // milliseconds since 1970
	case bson.Binary:
		return lua.LString(v.Data)
	case time.Time:
		return lua.LString(v.Format(time.DateTime))
	case []any:
		t := l.CreateTable(len(v), 0)
		for _, item := range v {
			t.Append(toLua(l, item, missing))
		}
		return t
	case map[string]any:
		t := l.CreateTable(0, len(v))
		for k, item := range v {
			t.RawSetString(k, toLua(l, item, missing))
		}
		return t
	}
	return lua.LString(fmt.Sprint(v))
}

// maxArgument bounds the bytes of a converted argument. It is MongoDB's limit for one message.
const maxArgument = 48 << 20

var errArgumentSize = errors.New("the value exceeds the limit of 48 MB")

// fromLua returns argument n as value.ToGo converts it, or raises an error.
func fromLua(l *lua.LState, n int) any {
	size := 0
	v, err := value.ToGo(l.Get(n), func(bytes int) error {
		if size += bytes; size > maxArgument {
			return errArgumentSize
		}
		return nil
	})
	if err != nil {
		l.ArgError(n, err.Error())
	}
	return v
}

// restoreIDs replaces the strings that stand for ids of MongoDB.
func restoreIDs(v any) any {
	switch v := v.(type) {
	case string:
		if id, ok := strings.CutPrefix(v, objectID); ok && len(id) == len(bson.ObjectID{}) {
			return bson.ObjectID([]byte(id))
		}
	case []any:
		for i := range v {
			v[i] = restoreIDs(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = restoreIDs(v[key])
		}
	}
	return v
}
