package logins_test

import (
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/logins"
)

// TestSystemRenewGrantsNoOtherRow: reading rights again never gives those of a row whose password the client has not sent.
func TestSystemRenewGrantsNoOtherRow(t *testing.T) {
	s := sqlServer(t, "postgres", postgresTable)
	db, err := dbpool.OpenPostgres(s)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	execute := func(query string) {
		t.Helper()
		if _, err := db.Execute(t.Context(), query); err != nil {
			t.Fatal(err)
		}
	}
	fillTable := func() {
		execute("DELETE FROM vmq_auth_acl")
		execute(`INSERT INTO vmq_auth_acl VALUES ('', '*', 'ann', '` + hashed(t, "leaked") + `', '[{"pattern":"rooms/#"}]', NULL),
			('', 'master', 'ann', '` + hashed(t, "other") + `', '[{"pattern":"#"}]', NULL)`)
	}
	databases := []logins.Database{{Kind: "postgres", Settings: s, Method: "bcrypt"}}
	for _, change := range []string{"UPDATE vmq_auth_acl SET password = '" + hashed(t, "new") + "'", "DELETE FROM vmq_auth_acl"} {
		for _, maxAge := range []time.Duration{0, time.Nanosecond} {
			fillTable()
			l, _ := open(t, logins.Settings{Databases: databases, MaxAge: maxAge})
			r := register("", "master", "ann", "leaked")
			if _, res := l.AuthOnRegister(t.Context(), r); !res.Allowed() || !may(t, l, r, "rooms/a") {
				t.Fatalf("%+v", res)
			}
			execute(change + " WHERE client_id = '*'")
			if maxAge == 0 {
				if err := l.Renew(t.Context(), &r.Client); err != nil {
					t.Fatal(err)
				}
			}
			if may(t, l, r, "secret") || may(t, l, r, "rooms/a") {
				t.Errorf("max_rights_age %v: the client has rights after %.6s", maxAge, change)
			}
		}
	}

	fillTable()
	l, _ := open(t, logins.Settings{Databases: databases})
	foreign := register("", "master", "ann", "")
	if err := l.Renew(t.Context(), &foreign.Client); err != nil || may(t, l, foreign, "secret") {
		t.Errorf("a client that another plugin has let in gets the rights of a row: %v", err)
	}
	offline := &hook.Register{Client: foreign.Client}
	offline.Client.Connection = nil
	if err := l.Renew(t.Context(), &offline.Client); err == nil || may(t, l, offline, "secret") {
		t.Errorf("an offline client that may have logged in with either row: %v", err)
	}

	proved := register("", "meter", "ann", "")
	proved.Method = "SCRAM-SHA-256"
	l.AuthOnRegister(t.Context(), proved)
	execute("UPDATE vmq_auth_acl SET password = NULL")
	if err := l.Renew(t.Context(), &proved.Client); err != nil || !may(t, l, proved, "rooms/a") {
		t.Errorf("a client that has proved its name in another way depends on the password of the row: %v", err)
	}
}

// TestSystemConnectionLimit: logins share the connections if PostgreSQL allows fewer than pool_size.
func TestSystemConnectionLimit(t *testing.T) {
	s := sqlServer(t, "postgres", postgresTable, "INSERT INTO vmq_auth_acl VALUES ('', '*', 'ann', encode(sha256('pw'), 'hex'), NULL, NULL)",
		"DROP ROLE IF EXISTS limited", "CREATE ROLE limited LOGIN PASSWORD 'pw' CONNECTION LIMIT 2", "GRANT SELECT ON vmq_auth_acl TO limited")
	s.User, s.Password = "limited", "pw"
	l, log := open(t, logins.Settings{Databases: []logins.Database{{Kind: "postgres", Settings: s, Method: "sha256"}}})
	var wg sync.WaitGroup
	for range 40 {
		wg.Go(func() {
			for range 10 {
				if _, res := l.AuthOnRegister(t.Context(), register("", "x", "ann", "pw")); !res.Allowed() {
					t.Errorf("%+v", res)
					return
				}
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		t.Log(log)
	}
}

// TestSystemFirstDatabaseIsDown: the second one may have a password that the first has replaced.
func TestSystemFirstDatabaseIsDown(t *testing.T) {
	second := sqlServer(t, "postgres", postgresTable, "INSERT INTO vmq_auth_acl VALUES ('', '*', 'ann', '"+hashed(t, "old")+"', NULL, NULL)")
	first := second
	first.Database = "none"
	l, _ := open(t, logins.Settings{Databases: []logins.Database{
		{Kind: "postgres", Settings: first, Method: "bcrypt"}, {Kind: "cockroachdb", Settings: second, Method: "bcrypt"},
	}})
	if _, res := l.AuthOnRegister(t.Context(), register("", "x", "ann", "old")); res.Verdict != hook.Refuse || res.Reason != packet.ServerUnavailable {
		t.Errorf("%+v", res)
	}
}
