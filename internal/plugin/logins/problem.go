package logins

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
)

// Name is that of the plugin in plugins.<name> and auth_plugins.
const Name = "vmq_diversity"

// logInterval is how often the same problem of a database is logged. The log line
// about each client shows whether the problem has affected it.
const logInterval = time.Minute

// problemLog logs the problems of one database, with a remedy.
type problemLog struct {
	log  *slog.Logger
	kind string

	mu   sync.Mutex // guards last
	last map[string]time.Time
}

func newProblemLog(log *slog.Logger, d Database) *problemLog {
	return &problemLog{log: log.With("plugin", Name, "database", d.Kind, "address", d.Address()), kind: d.Kind, last: map[string]time.Time{}}
}

// admitLogLine reports whether a problem has not been logged for logInterval, and if so records it as logged.
func (p *problemLog) admitLogLine(what string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.last[what]) < logInterval {
		return false
	}
	p.last[what] = time.Now()
	return true
}

// onChange logs that the database is unreachable, or back.
func (p *problemLog) onChange(err error) {
	if err == nil {
		p.log.Info("the database is available again; clients can log in")
		return
	}
	if e, ok := errors.AsType[*dbpool.Error](err); ok {
		p.log.Error("database "+e.Kind.String()+": new clients are refused, but connected clients are not affected", "error", e.Err, "remedy", p.remedy(e))
	}
}

// write logs errors of single queries.
func (p *problemLog) write(e *dbpool.Error) {
	if e.Kind > dbpool.NoDatabase && p.admitLogLine(e.Kind.String()) { // onChange has logged all others
		p.log.Error("database "+e.Kind.String()+": clients are refused", "error", e.Err, "remedy", p.remedy(e))
	}
}

// warn logs a problem with the row of one client.
func (p *problemLog) warn(what string, c *hook.Client, remedy string, err error) {
	if !p.admitLogLine(what) {
		return
	}
	args := []any{"client", c.ID.String(), "user", c.Username, "remedy", remedy}
	if err != nil {
		args = append(args, "error", err)
	}
	p.log.Warn(what, args...)
}

func (p *problemLog) remedy(e *dbpool.Error) string {
	prefix := "vmq_diversity." + p.kind
	switch e.Kind {
	case dbpool.Away:
		return fmt.Sprintf("check that the server is running, and check %[1]s.host and %[1]s.port", prefix)
	case dbpool.Handshake:
		return fmt.Sprintf("check the server's certificate and the settings %[1]s.ssl, %[1]s.cafile and %[1]s.certfile", prefix)
	case dbpool.ConnectionLimit:
		return "raise the connection limit of the server or of its user, or close other connections"
	case dbpool.Credentials:
		user := map[string]string{"mongodb": "login"}[p.kind]
		if user == "" {
			user = "user"
		}
		return fmt.Sprintf("check %[1]s.%[2]s and %[1]s.password", prefix, user)
	case dbpool.NoDatabase:
		return fmt.Sprintf("check %s.database", prefix)
	case dbpool.Missing:
		return "create the table vmq_auth_acl as described in docs/guides/users.md#databases; the hash method crypt also needs the extension pgcrypto"
	case dbpool.Forbidden:
		return "grant the database user read access to the table vmq_auth_acl, the collection vmq_acl_auth or the Redis keys"
	case dbpool.Slow:
		return "check the load on the server, or raise vmq_diversity.database_timeout"
	default: // the error says it
	}
	return "see the log of the database server"
}
