package logins_test

import (
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/logins"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

func TestMain(m *testing.M) { os.Exit(databasetest.Main(m)) }

// hashed returns a hash of bcrypt with the lowest cost.
func hashed(t testing.TB, password string) string {
	t.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return string(hash)
}

// journal keeps log lines.
type journal struct {
	mu sync.Mutex
	b  strings.Builder
}

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.b.Write(p)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.b.String()
}

// open returns the plugin with one database, and its log.
func open(t testing.TB, s logins.Settings) (*logins.Logins, *journal) {
	t.Helper()
	var log journal
	l, err := logins.New(logins.Options{
		Logger: slog.New(slog.NewTextHandler(&log, nil)), Metrics: metrics.New(), Rights: rights.New(),
	}, s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l, &log
}

func register(mountpoint, id, user, password string) *hook.Register {
	return &hook.Register{
		Client: hook.Client{
			ID: message.SessionID{Mountpoint: mountpoint, ClientID: id}, Username: user, HasUsername: true, Version: 4,
			Connection: &hook.Connection{},
		},
		Password: []byte(password), HasPassword: true,
	}
}

// may reports whether a client that has logged in may publish to a topic.
func may(t testing.TB, l *logins.Logins, r *hook.Register, topic string) bool {
	t.Helper()
	p := &hook.Publish{Client: r.Client, Topic: topic}
	_, res, answered := l.TryAuthOnPublish(p) // in the order of hook.Chain
	if !answered {
		_, res = l.AuthOnPublish(t.Context(), p)
	}
	return res.Allowed()
}

// sqlServer makes a table and returns how to reach it.
func sqlServer(t testing.TB, kind string, statements ...string) dbpool.Settings {
	t.Helper()
	open := dbpool.OpenPostgres
	var s dbpool.Settings
	name := "t_" + strings.ToLower(strings.NewReplacer("/", "_", "#", "_").Replace(t.Name()))
	if kind == "mysql" || kind == "mysql2" {
		s, open = databasetest.MariaDB(t).Settings, dbpool.OpenMySQL
	} else {
		s = databasetest.Postgres(t).Settings
	}
	run := func(statements ...string) {
		db, err := open(s)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		for _, q := range statements {
			if _, err := db.Execute(t.Context(), q); err != nil {
				t.Fatalf("%s: %v", q, err)
			}
		}
	}
	run("CREATE DATABASE " + name)
	s.Database = name
	run(statements...)
	return s
}

const postgresTable = `CREATE TABLE vmq_auth_acl (
	mountpoint character varying(10) NOT NULL, client_id character varying(128) NOT NULL, username character varying(128) NOT NULL,
	password character varying(128), publish_acl json, subscribe_acl json, PRIMARY KEY (mountpoint, client_id, username))`

const mysqlTable = `CREATE TABLE vmq_auth_acl (
	mountpoint VARCHAR(10) NOT NULL, client_id VARCHAR(128) NOT NULL, username VARCHAR(128) NOT NULL,
	password VARCHAR(128), publish_acl TEXT, subscribe_acl TEXT, PRIMARY KEY (mountpoint, client_id, username))`

func TestSystemTables(t *testing.T) {
	bcrypted := "'" + hashed(t, "pw") + "'"
	for _, x := range []struct{ kind, method, hash, extension string }{
		{"postgres", "crypt", "crypt('pw', gen_salt('bf', 4))", "CREATE EXTENSION pgcrypto"},
		{"postgres", "bcrypt", bcrypted, ""},
		{"cockroachdb", "bcrypt", bcrypted, ""},
		{"cockroachdb", "sha256", "encode(sha256('pw'), 'hex')", ""},
		{"mysql", "password", "PASSWORD('pw')", ""},
		{"mysql", "md5", "MD5('pw')", ""},
		{"mysql2", "sha1", "SHA1('pw')", ""},
		{"mysql2", "sha256", "SHA2('pw', 256)", ""},
	} {
		t.Run(x.kind+"/"+x.method, func(t *testing.T) {
			table := postgresTable
			if x.kind == "mysql" || x.kind == "mysql2" {
				table = mysqlTable
			}
			statements := []string{table}
			if x.extension != "" {
				statements = append(statements, x.extension)
			}
			row := func(mountpoint, client, user, hash, publish, subscribe string) string {
				return "INSERT INTO vmq_auth_acl VALUES ('" + mountpoint + "', '" + client + "', '" + user + "', " + hash + ", " + publish + ", " + subscribe + ")"
			}
			statements = append(statements,
				row("", "*", "meter", x.hash, `'[{"pattern":"m/%c/#","max_qos":1}]'`, `'[{"pattern":"cmd/%c"}]'`),
				row("", "special", "meter", x.hash, `'[{"pattern":"special"}]'`, "NULL"),
				row("", "other", "meter", "'no hash of this password'", `'[{"pattern":"other"}]'`, "NULL"),
				row("", "*", "null", "NULL", "NULL", "NULL"),
				row("m2", "*", "meter", x.hash, "NULL", "NULL"))
			s := sqlServer(t, x.kind, statements...)
			l, log := open(t, logins.Settings{Databases: []logins.Database{{Kind: x.kind, Settings: s, Method: x.method}}})
			decide(t, l)
			if text := log.String(); strings.Contains(text, "ERROR") && x.method != "bcrypt" {
				t.Error(text)
			}
		})
	}
}

// decide checks the behaviour that all kinds of databases share.
func decide(t *testing.T, l *logins.Logins) {
	t.Helper()
	login := func(r *hook.Register) hook.Result {
		t.Helper()
		_, res := l.AuthOnRegister(t.Context(), r)
		return res
	}
	meter := register("", "dev7", "meter", "pw")
	if res := login(meter); !res.Allowed() {
		t.Fatalf("%+v", res)
	}
	if !may(t, l, meter, "m/dev7/t") || may(t, l, meter, "m/dev8/t") || may(t, l, meter, "special") {
		t.Error("rights of the row for all clients")
	}
	special := register("", "special", "meter", "pw")
	if res := login(special); !res.Allowed() || !may(t, l, special, "special") || may(t, l, special, "m/special/t") {
		t.Errorf("the client's own row does not win: %+v", res)
	}
	_, res := l.AuthOnSubscribe(t.Context(), &hook.Subscribe{Client: special.Client, Subscriptions: []message.Subscription{{Filter: "cmd/special"}}})
	if res.Allowed() {
		t.Error("NULL gives rights")
	}
	m2 := register("m2", "dev7", "meter", "pw")
	if res := login(m2); !res.Allowed() || may(t, l, m2, "m/dev7/t") {
		t.Errorf("another mountpoint: %+v", res)
	}
	for _, r := range []*hook.Register{
		register("", "dev7", "meter", "wrong"), register("", "dev7", "meter", ""), register("", "dev7", "meter", "p\x00w\xff"),
		register("", "dev7", "nobody", "pw"), register("m3", "dev7", "meter", "pw"), register("", "dev7", "null", ""),
		register("", "dev7", "' OR '1'='1", "pw"),
		{Client: hook.Client{HasUsername: true, Username: "meter"}},
		{},
	} {
		if res := login(r); res.Verdict != hook.Refuse || res.Reason != packet.BadUserNameOrPassword {
			t.Errorf("%+v: %+v", r.Client, res)
		}
	}
	stranger := register("", "dev7", "meter", "pw")
	if may(t, l, stranger, "m/dev7/t") {
		t.Error("a connection that has not logged in has rights")
	}
}
