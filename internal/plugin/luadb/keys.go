package luadb

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/bradfitz/gomemcache/memcache"
	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

func (d *Databases) redis() map[string]lua.LGFunction {
	return map[string]lua.LGFunction{
		"ensure_pool": d.ensure("redis", func(s dbpool.Settings) (closer, error) { return dbpool.OpenRedis(s) }),
		// cmd splits its first text at blanks, and no further one.
		"cmd": func(l *lua.LState) int {
			words := strings.Split(value.CheckString(l, 2), " ") // an empty value stays an argument
			if words[0] == "" {
				l.ArgError(2, "expected a command")
			}
			for i := 3; i <= l.GetTop(); i++ {
				words = append(words, value.CheckString(l, i))
			}
			reply, err := pool[*dbpool.Redis](d, l, "redis").Do(contextOf(l), words[0], words[1:]...)
			if err != nil {
				d.o.Logger.Debug("a database command in a script failed", "plugin", "vmq_diversity", "database", "redis", "error", err)
				l.Push(lua.LFalse)
				return 1
			}
			switch reply {
			case nil:
				l.Push(lua.LNil)
			case "OK":
				l.Push(lua.LTrue)
			default:
				l.Push(toLua(l, numbersAsText(reply), undefined))
			}
			return 1
		},
	}
}

// numbersAsText turns integers into text, as VerneMQ's scripts get them.
func numbersAsText(v any) any {
	switch v := v.(type) {
	case int64:
		return strconv.FormatInt(v, 10)
	case []any:
		for i := range v {
			v[i] = numbersAsText(v[i])
		}
	}
	return v
}

// memcachedKey returns the second argument, or its hash if memcached does not accept it as a key. VerneMQ accepts any key.
func memcachedKey(l *lua.LState) string {
	const maxKey = 250
	key := value.CheckString(l, 2)
	if key == "" || len(key) > maxKey || strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r == 0x7f }) {
		return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(key)))
	}
	return key
}

func (d *Databases) memcached() map[string]lua.LGFunction {
	const kind = "memcached"
	run := func(call func(c *memcache.Client, l *lua.LState) (lua.LValue, error)) lua.LGFunction {
		return func(l *lua.LState) int {
			answer := lua.LValue(lua.LFalse)
			err := pool[*dbpool.Memcached](d, l, kind).Do(contextOf(l), func(c *memcache.Client) error {
				v, err := call(c, l)
				if err == nil {
					answer = v
				}
				return err
			})
			if e, ok := errors.AsType[*dbpool.Error](err); ok {
				d.o.Logger.Debug("a database command in a script failed", "plugin", "vmq_diversity", "database", kind, "error", e)
			}
			l.Push(answer)
			return 1
		}
	}
	store := func(how func(*memcache.Client, *memcache.Item) error) lua.LGFunction {
		return run(func(c *memcache.Client, l *lua.LState) (lua.LValue, error) {
			v := value.CheckString(l, 3)
			return lua.LString(v), how(c, &memcache.Item{Key: memcachedKey(l), Value: []byte(v), Expiration: int32(value.OptInt(l, 4, 0))})
		})
	}
	return map[string]lua.LGFunction{
		"ensure_pool": d.ensure(kind, func(s dbpool.Settings) (closer, error) {
			d.o.Logger.Info("scripts store plain keys and values in memcached, so they cannot read entries that VerneMQ stored there", "plugin", "vmq_diversity")
			return dbpool.OpenMemcached(s), nil
		}),
		"get": run(func(c *memcache.Client, l *lua.LState) (lua.LValue, error) {
			item, err := c.Get(memcachedKey(l))
			if err != nil {
				return nil, err
			}
			return lua.LString(item.Value), nil
		}),
		"set":     store((*memcache.Client).Set),
		"add":     store((*memcache.Client).Add),
		"replace": store((*memcache.Client).Replace),
		"delete": run(func(c *memcache.Client, l *lua.LState) (lua.LValue, error) {
			return lua.LTrue, c.Delete(memcachedKey(l))
		}),
		"flush_all": run(func(c *memcache.Client, _ *lua.LState) (lua.LValue, error) { return lua.LTrue, c.FlushAll() }),
	}
}
