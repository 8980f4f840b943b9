package luadb_test

import (
	"log/slog"
	"os"
	"testing"
	"time"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/vm"
	"github.com/mqadmin/mqadmin/internal/plugin/luadb"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

func TestMain(m *testing.M) { os.Exit(databasetest.Main(m)) }

// TestSystemModules runs a script with each module; its asserts are VerneMQ's answers.
func TestSystemModules(t *testing.T) {
	for _, x := range []struct {
		kind   string
		server func(testing.TB) *databasetest.Server
		script string
	}{
		{"postgres", databasetest.Postgres, `
			postgres.ensure_pool{pool_id = "p", size = 2}
			assert(postgres.hash_method() == "crypt")
			assert(postgres.execute("p", "CREATE TABLE x (id int, name text, ok bool, price numeric)"))
			assert(postgres.execute("p", "INSERT INTO x VALUES ($1, $2, $3, 1.5), (2, NULL, false, 2)", 1, "ann's", true) == true)
			assert(postgres.execute("p", "UPDATE x SET id = 3 WHERE id = $1", 9) == false)
			local rows = postgres.execute("p", "SELECT * FROM x ORDER BY id")
			assert(#rows == 2 and rows[1].id == 1 and rows[1].name == "ann's" and rows[1].ok and rows[1].price == "1.5")
			assert(rows[2].name == "null" and rows[2].ok == false)
			assert(#postgres.execute("p", "SELECT 1 WHERE false") == 0)
			assert(postgres.execute("p", "SELEKT") == false)
			assert(not pcall(postgres.execute, "unknown", "SELECT 1"))
			assert(postgres.execute("p", "DELETE FROM x WHERE id = 9 RETURNING id") == false)
			assert(postgres.execute("p", "DELETE FROM x WHERE id = 2 RETURNING id") == true)
			local row = postgres.execute("p", [[SELECT ARRAY['a/#', NULL, 'b,"c'] AS list, ARRAY[ARRAY[1, 2], ARRAY[3, 4] ] AS grid,
				'{}'::text[] AS empty, 'ab'::bytea AS raw, ARRAY['\x00ff'::bytea] AS raws, 2::float8 AS float]])[1]
			assert(table.concat(row.list, " ") == 'a/# null b,"c' and row.grid[2][1] == 3 and #row.empty == 0)
			assert(row.raw == "ab" and row.raws[1] == "\0\255" and math.type(row.float) == "float")
			row = postgres.execute("p", "SELECT $1::bytea AS a, $2::bytea AS b, $3::text AS c, $4::int8 AS id, $5::int AS n",
				"\0\255", [[\x41]], [[\x41]], 1234567890123456789, 10 / 2)[1]
			assert(row.a == "\0\255" and row.b == [[\x41]] and row.c == row.b and row.id == 1234567890123456789 and row.n == 5)
			assert(not pcall(postgres.execute, "p", "SELECT $1::text", {}))
			assert(not pcall(postgres.ensure_pool, {pool_id = "q", port = "none"}))
			local encrypted = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
			postgres.ensure_pool{pool_id = "tls", ssl = true, cacertfile = CA}
			assert(postgres.execute("tls", encrypted)[1].ssl and not postgres.execute("p", encrypted)[1].ssl)
			postgres.ensure_pool{pool_id = "untrusted", ssl = true, use_system_cas = true}
			assert(not pcall(postgres.execute, "untrusted", encrypted))`},
		{"mysql2", databasetest.MariaDB, `
			mysql2.ensure_pool{pool_id = "p", database = "test"}
			assert(mysql2.hash_method() == "SHA2(?, 256)")
			assert(mysql2.execute("p", "CREATE TABLE x (id int, name text)") == true)
			assert(mysql2.execute("p", "INSERT INTO x VALUES (?, ?), (2, NULL)", 1, "ann's") == true)
			local rows = mysql2.execute("p", "SELECT * FROM x WHERE id < ? ORDER BY id", 5)
			assert(#rows == 2 and rows[1].id == 1 and rows[1].name == "ann's" and rows[2].name == "null")
			assert(mysql2.execute("p", "CREATE TABLE y (id bigint, big bigint unsigned, f float, d decimal(5,2), wide decimal(30,2), raw blob)"))
			assert(mysql2.execute("p", "INSERT INTO y VALUES (?, 18446744073709551615, 0.1, 1.5, 12345678901234567.89, ?)", 1234567890123456789, "\0\255'"))
			local row = mysql2.execute("p", "SELECT *, (SELECT SUM(id) FROM x) AS total FROM y WHERE raw = ?", "\0\255'")[1]
			assert(row.id == 1234567890123456789 and row.big == "18446744073709551615" and row.f == 0.1 and row.d == 1.5)
			assert(row.wide == "12345678901234567.89" and row.raw == "\0\255'" and row.total == 3)`},
		{"redis", databasetest.Redis, `
			redis.ensure_pool{pool_id = "p", database = 3}
			assert(redis.cmd("p", "SET a", "with blanks") == true)
			assert(redis.cmd("p", "GET a") == "with blanks")
			assert(redis.cmd("p", "GET none") == nil)
			assert(redis.cmd("p", "INCR n") == "1")
			assert(redis.cmd("p", "LPUSH l x y") == "2")
			assert(#redis.cmd("p", "LRANGE l 0 -1") == 2)
			assert(table.concat(redis.cmd("p", "MGET none a"), ",") == "undefined,with blanks")
			assert(redis.cmd("p", "SET tab\tkey ") == true and redis.cmd("p", "GET", "tab\tkey") == "")
			assert(redis.cmd("p", "NOSUCH") == false)`},
		{"memcached", databasetest.Memcached, `
			memcached.ensure_pool{pool_id = "p"}
			assert(memcached.get("p", "k") == false)
			assert(memcached.set("p", "k", "v") == "v")
			assert(memcached.add("p", "k", "w") == false)
			assert(memcached.replace("p", "k", "w", 60) == "w")
			assert(memcached.get("p", "k") == "w")
			assert(memcached.delete("p", "k") == true and memcached.delete("p", "k") == false)
			assert(memcached.set("p", "a key", "v", 120 / 2) == "v" and memcached.get("p", "a key") == "v")
			assert(memcached.flush_all("p") == true)
			memcached.ensure_pool{pool_id = "down", port = 1}
			assert(memcached.get("down", "k") == false)`},
		{"mongodb", databasetest.Mongo, `
			mongodb.ensure_pool{pool_id = "p", database = "lua"}
			local doc = mongodb.insert("p", "c", {name = "a", list = {1, 2}, deep = {x = true}})
			assert(#doc._id == 21)
			assert(#mongodb.insert("p", "c", {{name = "b"}, {name = "b", n = 2}}) == 2)
			local found = mongodb.find_one("p", "c", {_id = doc._id})
			assert(found.name == "a" and found.list[2] == 2 and found.deep.x)
			assert(mongodb.find_one("p", "c", {name = "a"}, {projector = {list = true}}).name == nil)
			assert(mongodb.update("p", "c", {name = "b"}, {n = 5}) == true)
			local cursor = mongodb.find("p", "c", {name = "b"})
			assert(mongodb.next(cursor).n == 5)
			assert(#mongodb.take(cursor, 5) == 1 and mongodb.next(cursor) == false)
			assert(mongodb.close(cursor))
			assert(mongodb.find_one("p", "c", {name = "b"}, {skip = 1}).n == 2)
			mongodb.insert("p", "c", {id = 1234567890123456789})
			assert(mongodb.find_one("p", "c", {id = 1234567890123456789}).id == 1234567890123456789)
			assert(mongodb.delete("p", "c", {name = "b"}) and mongodb.find_one("p", "c", {name = "b"}) == false)`},
	} {
		t.Run(x.kind, func(t *testing.T) {
			server := x.server(t)
			s := server.Settings
			_, ca := server.Secure()
			d := luadb.New(luadb.Options{
				Logger:     slog.New(slog.NewTextHandler(t.Output(), nil)),
				Settings:   func(string) (dbpool.Settings, error) { return s, nil },
				TLS:        func(string) outbound.TLS { return outbound.TLS{} },
				HashMethod: func(kind string) string { return map[string]string{"postgres": "crypt", "mysql2": "sha256"}[kind] },
			})
			defer d.Close()
			open := func(s *vm.State) {
				s.L.SetGlobal("CA", lua.LString(ca))
				for name, load := range d.Modules() {
					s.RegisterBlocking(name, load)
				}
			}
			if _, err := vm.New("test.lua", x.script, vm.Options{Memory: 64 << 20, Timeout: time.Minute, Open: open}); err != nil {
				t.Error(err)
			}
		})
	}
}
