package databasetest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
)

const host = "127.0.0.1"

// callTimeout is long: the machine may be busy with other tests.
const callTimeout = 30 * time.Second

// PasswordUser is the only user whose password a PostgreSQL server checks. A test must create it.
const PasswordUser = "guarded"

// Postgres returns a server that lets the user postgres in with any password.
func Postgres(t testing.TB) *Server {
	t.Helper()
	return get(t, "postgres", openPostgres)
}

// StartPostgres is Postgres for programs that are no tests. The caller ends it with Stop, and
// deletes dir.
func StartPostgres(dir string) (*Server, error) { return openIn(dir, openPostgres) }

// Stop ends a server of StartPostgres.
func (s *Server) Stop() error { return s.kill() }

func openPostgres(dir string, port int) (*Server, error) {
	initdb, err := program("initdb", "postgresql", "/usr/lib/postgresql/*/bin/initdb")
	if err != nil {
		return nil, err
	}
	data := filepath.Join(dir, "data")
	if err := ownedBy(data, "postgres"); err != nil {
		return nil, err
	}
	tls, err := certify(dir, "postgres")
	if err != nil {
		return nil, err
	}
	c, err := as(exec.Command(initdb, "-D", data, "-A", "trust", "-U", "postgres", "--no-sync", "--no-locale", "-E", "UTF8"), "postgres")
	if err != nil {
		return nil, err
	}
	if err := run(c); err != nil {
		return nil, err
	}
	access := "host all " + PasswordUser + " all scram-sha-256\nhost all all all trust\n"
	if err := os.WriteFile(filepath.Join(data, "pg_hba.conf"), []byte(access), 0o600); err != nil {
		return nil, err
	}
	s := &Server{
		Settings:  dbpool.Settings{Host: host, Port: port, User: "postgres", Password: "any", Database: "postgres", Timeout: callTimeout},
		authority: tls.authority,
	}
	s.command = func() *exec.Cmd {
		c, _ := as(exec.Command(filepath.Join(filepath.Dir(initdb), "postgres"), "-D", data, "-p", strconv.Itoa(port),
			"-c", "listen_addresses="+host, "-c", "unix_socket_directories=", "-c", "fsync=off", "-c", "full_page_writes=off",
			"-c", "ssl=on", "-c", "ssl_cert_file="+tls.cert, "-c", "ssl_key_file="+tls.key), "postgres") // as initdb
		return c
	}
	s.ready = func(ctx context.Context) error { return execute(ctx, dbpool.OpenPostgres, s.Settings, "SELECT 1") }
	return s, nil
}

// MariaDB returns a server with the database "test". Its user root has no password.
func MariaDB(t testing.TB) *Server {
	t.Helper()
	return get(t, "mariadb", func(dir string, port int) (*Server, error) {
		mariadbd, err := program("mariadbd", "mariadb-server", "/usr/sbin/mariadbd")
		if err != nil {
			return nil, err
		}
		install, err := program("mariadb-install-db", "mariadb-server")
		if err != nil {
			return nil, err
		}
		data := filepath.Join(dir, "data")
		if err := ownedBy(data, "mysql"); err != nil {
			return nil, err
		}
		as := []string{"--no-defaults", "--datadir=" + data}
		if os.Getuid() == 0 {
			as = append(as, "--user=mysql")
		}
		if err := run(exec.Command(install, append(as[:len(as):len(as)], "--auth-root-authentication-method=normal", "--skip-test-db")...)); err != nil {
			return nil, err
		}
		tls, err := certify(dir, "mysql")
		if err != nil {
			return nil, err
		}
		s := &Server{Settings: dbpool.Settings{Host: host, Port: port, User: "root", Timeout: callTimeout}, authority: tls.authority}
		s.command = func() *exec.Cmd {
			return exec.Command(mariadbd, append(as[:len(as):len(as)], "--bind-address="+host, fmt.Sprintf("--port=%d", port), "--socket="+data+"/s.sock",
				"--pid-file="+data+"/pid", "--innodb-buffer-pool-size=16M", "--innodb-log-file-size=4M", "--innodb-flush-log-at-trx-commit=2",
				"--skip-log-bin", "--skip-name-resolve", "--ssl-ca="+tls.authority, "--ssl-cert="+tls.cert, "--ssl-key="+tls.key)...)
		}
		s.ready = func(ctx context.Context) error {
			return execute(ctx, dbpool.OpenMySQL, s.Settings, "CREATE DATABASE IF NOT EXISTS test")
		}
		return s, nil
	})
}

// execute runs one statement with a pool of its own.
func execute(ctx context.Context, open func(dbpool.Settings) (*dbpool.SQL, error), s dbpool.Settings, query string) error {
	db, err := open(s)
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.Execute(ctx, query)
	return err
}

// Redis returns a server without a password. Its data survives a restart.
func Redis(t testing.TB) *Server {
	t.Helper()
	return get(t, "redis", func(dir string, port int) (*Server, error) {
		redis, err := program("redis-server", "redis-server")
		if err != nil {
			return nil, err
		}
		tls, err := certify(dir, "")
		if err != nil {
			return nil, err
		}
		secure, err := freePort()
		if err != nil {
			return nil, err
		}
		s := &Server{Settings: dbpool.Settings{Host: host, Port: port, Timeout: callTimeout}, authority: tls.authority, securePort: secure}
		s.command = func() *exec.Cmd {
			return exec.Command(redis, "--tls-port", strconv.Itoa(secure), "--tls-cert-file", tls.cert, "--tls-key-file", tls.key, "--tls-ca-cert-file", tls.authority,
				"--tls-auth-clients", "no", "--bind", host, "--port", strconv.Itoa(port), "--save", "", "--appendonly", "yes", "--appendfsync", "always", "--dir", dir)
		}
		s.ready = func(ctx context.Context) error {
			r, err := dbpool.OpenRedis(s.Settings)
			if err != nil {
				return err
			}
			defer r.Close()
			_, err = r.Do(ctx, "PING")
			return err
		}
		return s, nil
	})
}

// Memcached returns a server.
func Memcached(t testing.TB) *Server {
	t.Helper()
	return get(t, "memcached", func(_ string, port int) (*Server, error) {
		memcached, err := program("memcached", "memcached")
		if err != nil {
			return nil, err
		}
		s := &Server{Settings: dbpool.Settings{Host: host, Port: port, Timeout: callTimeout}}
		s.command = func() *exec.Cmd {
			args := []string{"-l", host, "-p", strconv.Itoa(port), "-U", "0", "-m", "16"}
			if os.Getuid() == 0 {
				args = append(args, "-u", "nobody")
			}
			return exec.Command(memcached, args...)
		}
		s.ready = func(ctx context.Context) error {
			m := dbpool.OpenMemcached(s.Settings)
			defer m.Close()
			return m.Ping(ctx)
		}
		return s, nil
	})
}

// Mongo returns a server that answers MongoDB's protocol: FerretDB, which "make bin/ferretdb"
// builds. It has one user with a password.
func Mongo(t testing.TB) *Server {
	t.Helper()
	return get(t, "ferretdb", func(dir string, port int) (*Server, error) {
		ferretdb, err := program("ferretdb", "", moduleRoot()+"/bin/ferretdb")
		if err != nil {
			return nil, errMissing("no bin/ferretdb here: make bin/ferretdb")
		}
		data := filepath.Join(dir, "data")
		if err := os.Mkdir(data, 0o700); err != nil {
			return nil, err
		}
		tls, err := certify(dir, "")
		if err != nil {
			return nil, err
		}
		secure, err := freePort()
		if err != nil {
			return nil, err
		}
		s := &Server{authority: tls.authority, securePort: secure, Settings: dbpool.Settings{
			Host: host, Port: port, User: "broker", Password: "of the broker", Database: "test", Timeout: callTimeout, Mongo: dbpool.MongoSettings{AuthSource: "users"},
		}}
		s.command = func() *exec.Cmd {
			return exec.Command(ferretdb, "--handler=sqlite", "--sqlite-url=file:"+data+"/", "--state-dir="+data,
				"--telemetry=disable", "--debug-addr=-", "--log-level=error",
				"--listen-addr="+s.Addr(), fmt.Sprintf("--listen-tls=%s:%d", host, secure), "--listen-tls-cert-file="+tls.cert, "--listen-tls-key-file="+tls.key,
				"--test-enable-new-auth", "--setup-database="+s.Settings.Mongo.AuthSource,
				"--setup-username="+s.Settings.User, "--setup-password="+s.Settings.Password.Reveal())
		}
		s.ready = func(ctx context.Context) error {
			m, err := dbpool.OpenMongo(s.Settings)
			if err != nil {
				return err
			}
			defer m.Close()
			_, err = m.FindOne(ctx, "none", nil, nil)
			return err
		}
		return s, nil
	})
}

// moduleRoot is the directory with go.mod above that of the test.
func moduleRoot() string {
	dir, err := os.Getwd()
	for err == nil && dir != "/" {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
		dir = filepath.Dir(dir)
	}
	return dir
}
