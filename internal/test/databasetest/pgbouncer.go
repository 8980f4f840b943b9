package databasetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
)

// pgBouncerConfig resets the server's connection after each transaction. A client that relies on a prepared statement or on
// a setting of its session then fails every time, and not only when it is given another connection.
const pgBouncerConfig = `[databases]
* = host=%[1]s port=%[2]d
[pgbouncer]
listen_addr = %[1]s
listen_port = %[3]d
unix_socket_dir =
auth_type = trust
auth_file = %[4]s
pool_mode = transaction
default_pool_size = 2
server_reset_query = DISCARD ALL
server_reset_query_always = 1
server_login_retry = 1
`

// PgBouncer returns a pooler in transaction mode in front of the server that Postgres returns.
func PgBouncer(t testing.TB) *Server {
	t.Helper()
	database := Postgres(t)
	return get(t, "pgbouncer", func(dir string, port int) (*Server, error) {
		pgbouncer, err := program("pgbouncer", "pgbouncer", "/usr/sbin/pgbouncer")
		if err != nil {
			return nil, err
		}
		config, users := filepath.Join(dir, "pgbouncer.ini"), filepath.Join(dir, "users.txt")
		err = errors.Join(
			os.WriteFile(config, fmt.Appendf(nil, pgBouncerConfig, host, database.Settings.Port, port, users), 0o600), giveTo(config, "postgres"),
			os.WriteFile(users, []byte(`"postgres" ""`+"\n"), 0o600), giveTo(users, "postgres"))
		if err != nil {
			return nil, err
		}
		s := &Server{Settings: database.Settings}
		s.Settings.Port = port
		s.command = func() *exec.Cmd {
			c, _ := as(exec.Command(pgbouncer, config), "postgres") // giveTo has found the user
			return c
		}
		s.ready = func(ctx context.Context) error { return execute(ctx, dbpool.OpenPostgres, s.Settings, "SELECT 1") }
		return s, nil
	})
}

// URL returns the address and the credentials of PostgreSQL or PgBouncer.
func (s *Server) URL() string {
	return fmt.Sprintf("postgres://%s:%s@%s/%s", s.Settings.User, s.Settings.Password.Reveal(), s.Addr(), s.Settings.Database)
}
