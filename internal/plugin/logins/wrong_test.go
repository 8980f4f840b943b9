package logins_test

import (
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/logins"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

// TestSystemWrongDatabases: each mistake has one line in the log, which names the plugin and the
// remedy.
func TestSystemWrongDatabases(t *testing.T) {
	insert := "INSERT INTO vmq_auth_acl VALUES ('', '*', 'meter', '" + hashed(t, "pw") + "', '[]', NULL)"
	for _, x := range []struct {
		name, kind string
		statements []string
		change     func(*dbpool.Settings)
		want       string
	}{
		{"no table", "postgres", nil, nil, "create the table vmq_auth_acl"},
		{"no table", "mysql2", nil, nil, "create the table vmq_auth_acl"},
		{"no extension", "crypt", []string{postgresTable, insert}, nil, "pgcrypto"},
		{"password", "mysql2", []string{mysqlTable, "CREATE USER IF NOT EXISTS broker IDENTIFIED BY 'secret'"}, func(s *dbpool.Settings) {
			s.User, s.Password = "broker", "wrong-one"
		}, "check vmq_diversity.mysql2.user and vmq_diversity.mysql2.password"},
		{"no database", "postgres", nil, func(s *dbpool.Settings) { s.Database = "none" }, "check vmq_diversity.postgres.database"},
		{
			"not allowed", "postgres",
			[]string{postgresTable, "DROP ROLE IF EXISTS nobody", "CREATE ROLE nobody LOGIN"},
			func(s *dbpool.Settings) { s.User = "nobody" }, "grant the database user read access",
		},
	} {
		t.Run(x.kind+"/"+x.name, func(t *testing.T) {
			kind, method := x.kind, "bcrypt"
			if kind == "crypt" {
				kind, method = "postgres", "crypt"
			}
			s := sqlServer(t, kind, x.statements...)
			if x.change != nil {
				x.change(&s)
			}
			l, log := open(t, logins.Settings{Databases: []logins.Database{{Kind: kind, Settings: s, Method: method}}})
			for range 3 {
				_, res := l.AuthOnRegister(t.Context(), register("", "x", "meter", "pw"))
				if res.Verdict != hook.Refuse || res.Reason != packet.ServerUnavailable || res.Cause == "" {
					t.Fatalf("%+v", res)
				}
			}
			text := log.String()
			if strings.Count(text, "\n") != 1 || !strings.Contains(text, "plugin=vmq_diversity") || !strings.Contains(text, x.want) ||
				strings.Contains(text, "wrong-one") {
				t.Errorf("want one line with %q:\n%s", x.want, text)
			}
		})
	}
}

// TestSystemWrongRows: a row that cannot be used is its own client's problem only.
func TestSystemWrongRows(t *testing.T) {
	hash := "'" + hashed(t, "pw") + "'"
	long := `[{"pattern":"` + strings.Repeat("a", 1<<20) + `"}]`
	s := sqlServer(t, "mysql2", strings.ReplaceAll(mysqlTable, "TEXT", "LONGTEXT"),
		"INSERT INTO vmq_auth_acl VALUES ('', '*', 'good', "+hash+", '[{\"pattern\":\"a\"}]', '')",
		"INSERT INTO vmq_auth_acl VALUES ('', '*', 'long', "+hash+", '"+long+"', NULL)",
		"INSERT INTO vmq_auth_acl VALUES ('', '*', 'rubbish', "+hash+", 'pattern a', '[{\"pattern\":\"b\"}]')",
		"INSERT INTO vmq_auth_acl VALUES ('', '*', 'plain', 'pw', '[]', '[]')",
		"INSERT INTO vmq_auth_acl VALUES ('', '*', 'costly', '$2a$31$"+strings.Repeat("a", 53)+"', '[]', '[]')")
	l, log := open(t, logins.Settings{MaxACL: 256 << 10, Databases: []logins.Database{{Kind: "mysql2", Settings: s, Method: "bcrypt"}}})
	for _, x := range []struct {
		user    string
		allowed bool
		want    string
	}{
		{"long", false, "vmq_diversity.max_acl_size"},
		{"rubbish", true, "publish_acl is not valid JSON"},
		{"plain", false, "not a bcrypt hash"},
		{"good", true, ""},
	} {
		before := len(log.String())
		r := register("", "x", x.user, "pw")
		_, res := l.AuthOnRegister(t.Context(), r)
		text := log.String()[before:]
		if res.Allowed() != x.allowed || strings.Count(text, "\n") > 1 || !strings.Contains(text, x.want) {
			t.Errorf("%s: %+v\n%s", x.user, res, text)
		}
		if x.user == "rubbish" {
			_, res := l.AuthOnSubscribe(t.Context(), &hook.Subscribe{Client: r.Client, Subscriptions: []message.Subscription{{Filter: "b"}}})
			if !res.Allowed() || may(t, l, r, "a") {
				t.Error("the column that can be used does not count")
			}
		}
	}
	if _, res := l.AuthOnRegister(t.Context(), register("", "x", "costly", "pw")); res.Allowed() {
		t.Errorf("a hash that takes an hour: %+v", res)
	}
}

// TestSystemChangedRows: a row that changes counts for clients that are connected.
func TestSystemChangedRows(t *testing.T) {
	s := sqlServer(t, "postgres", postgresTable,
		"INSERT INTO vmq_auth_acl VALUES ('', '*', 'meter', '"+hashed(t, "pw")+"', '[{\"pattern\":\"old\"}]', NULL)")
	db, err := dbpool.OpenPostgres(s)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	change := func(pattern string) {
		t.Helper()
		if _, err := db.Execute(t.Context(), "UPDATE vmq_auth_acl SET publish_acl = $1::json", `[{"pattern":"`+pattern+`"}]`); err != nil {
			t.Fatal(err)
		}
	}
	settings := logins.Settings{Databases: []logins.Database{{Kind: "postgres", Settings: s, Method: "bcrypt"}}}
	l, _ := open(t, settings)
	r := register("", "x", "meter", "pw")
	if _, res := l.AuthOnRegister(t.Context(), r); !res.Allowed() || !may(t, l, r, "old") {
		t.Fatalf("%+v", res)
	}
	change("new")
	if !may(t, l, r, "old") {
		t.Error("rights are read again without being old")
	}
	if err := l.Renew(t.Context(), &r.Client); err != nil || !may(t, l, r, "new") || may(t, l, r, "old") {
		t.Errorf("after session reauthorize the former rights count: %v", err)
	}
	change("newer")
	settings.MaxAge = time.Nanosecond
	if err := l.Configure(settings); err != nil {
		t.Fatal(err)
	}
	if !may(t, l, r, "newer") {
		t.Error("rights that are too old are not read again")
	}
	databasetest.Postgres(t).Kill(t)
	for range 3 {
		if !may(t, l, r, "newer") {
			t.Error("while the database is away, a connected client loses its rights")
		}
	}
	databasetest.Postgres(t) // starts it again
	offline := hook.Client{ID: r.Client.ID, Username: "meter", HasUsername: true}
	l.Close()
	l, _ = open(t, settings)
	if err := l.Renew(t.Context(), &offline); err != nil {
		t.Fatal(err)
	}
	if _, res := l.AuthOnPublish(t.Context(), &hook.Publish{Client: offline, Topic: "newer"}); !res.Allowed() {
		t.Errorf("rights of a session without connection: %+v", res)
	}
}
