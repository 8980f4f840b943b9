package logins_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/logins"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// TestSystemOutage kills databases while clients log in.
func TestSystemOutage(t *testing.T) {
	hash := hashed(t, "pw")
	insert := `INSERT INTO vmq_auth_acl VALUES ('', '*', 'meter', '` + hash + `', '[{"pattern":"a"}]', NULL)`
	for _, x := range []struct {
		kind   string
		server func(testing.TB) *databasetest.Server
	}{
		{"postgres", databasetest.Postgres},
		{"mysql2", databasetest.MariaDB},
		{"redis", databasetest.Redis},
		{"mongodb", databasetest.Mongo},
	} {
		t.Run(x.kind, func(t *testing.T) {
			server := x.server(t)
			s := server.Settings
			switch x.kind {
			case "postgres":
				s = sqlServer(t, x.kind, postgresTable, insert)
			case "mysql2":
				s = sqlServer(t, x.kind, mysqlTable, insert)
			default:
				s.Database = map[string]string{"redis": "2", "mongodb": "outage"}[x.kind]
				put(t, x.kind, s, hash)
			}
			l, log := open(t, logins.Settings{Databases: []logins.Database{{Kind: x.kind, Settings: s, Method: "bcrypt"}}})
			connected := register("", "before", "meter", "pw")
			if _, res := l.AuthOnRegister(t.Context(), connected); !res.Allowed() {
				t.Fatalf("%+v", res)
			}
			load := &crowd{logins: l, stop: make(chan struct{})}
			load.start(t)
			defer func() {
				if t.Failed() {
					t.Log(log)
				}
			}()
			defer load.end()
			server.Kill(t)
			load.await(t, "refused", func(r hook.Result) bool { return r.Verdict == hook.Refuse && r.Reason == packet.ServerUnavailable })
			if !may(t, l, connected, "a") {
				t.Error("a connected client has lost its rights")
			}
			server.Start(t)
			load.await(t, "let in", hook.Result.Allowed)
			load.end()
			// A login may be through before the log says that logins are possible.
			poll.Until(t, "the log line", func() bool { return strings.Contains(log.String(), "clients can log in") })
			if text := log.String(); strings.Count(text, "level=ERROR") == 0 || strings.Count(text, "level=ERROR") > 3 ||
				!strings.Contains(text, "vmq_diversity."+x.kind+".host") || !strings.Contains(text, "clients can log in") {
				t.Errorf("log of an outage:\n%s", text)
			}
		})
	}
}

// crowd are clients that log in all the time.
type crowd struct {
	logins *logins.Logins
	stop   chan struct{}
	once   sync.Once
	wg     sync.WaitGroup

	last chan hook.Result
}

func (c *crowd) start(t *testing.T) {
	c.last = make(chan hook.Result)
	for range 8 {
		c.wg.Go(func() {
			for {
				_, res := c.logins.AuthOnRegister(t.Context(), register("", "x", "meter", "pw"))
				select {
				case c.last <- res:
				case <-c.stop:
					return
				}
			}
		})
	}
}

// await returns when a login had the result.
func (c *crowd) await(t *testing.T, what string, is func(hook.Result) bool) {
	t.Helper()
	limit := time.After(time.Minute)
	var last hook.Result
	for {
		select {
		case last = <-c.last:
			if is(last) {
				return
			}
		case <-limit:
			t.Fatalf("no client was %s: %+v", what, last)
		}
	}
}

func (c *crowd) end() {
	c.once.Do(func() { close(c.stop) })
	c.wg.Wait()
}
