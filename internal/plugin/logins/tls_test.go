package logins_test

import (
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/logins"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

// TestSystemTLS: users log in from databases that are reached over TLS. A server with an unknown
// authority gets no query, and the log has the reason.
func TestSystemTLS(t *testing.T) {
	hash := hashed(t, "pw")
	insert := "INSERT INTO vmq_auth_acl VALUES ('', '*', 'meter', '" + hash + `', '[{"pattern":"a"}]', NULL)`
	for _, x := range []struct {
		kind, table string
		server      func(testing.TB) *databasetest.Server
	}{
		{"postgres", postgresTable, databasetest.Postgres},
		{"mysql2", mysqlTable, databasetest.MariaDB},
		{"redis", "", databasetest.Redis},
		{"mongodb", "", databasetest.Mongo},
	} {
		t.Run(x.kind, func(t *testing.T) {
			server := x.server(t)
			s, authority := server.Secure()
			if x.table != "" {
				s.Database = sqlServer(t, x.kind, x.table, insert).Database
			} else {
				s.Database = map[string]string{"redis": "7", "mongodb": "tls"}[x.kind]
				plain := server.Settings
				plain.Database = s.Database
				put(t, x.kind, plain, hash)
			}
			for _, trusted := range []bool{true, false} {
				var o outbound.TLS
				if trusted {
					o.CAFile = authority
				}
				var err error
				if s.TLS, err = o.Config(); err != nil {
					t.Fatal(err)
				}
				l, log := open(t, logins.Settings{Databases: []logins.Database{{Kind: x.kind, Settings: s, Method: "bcrypt"}}})
				meter := register("", "dev7", "meter", "pw")
				_, res := l.AuthOnRegister(t.Context(), meter)
				if trusted && (!res.Allowed() || !may(t, l, meter, "a")) {
					t.Errorf("%+v\n%s", res, log)
				}
				if !trusted && (res.Verdict != hook.Refuse || res.Reason != packet.ServerUnavailable || !strings.Contains(log.String(), "certificate")) {
					t.Errorf("a server of an unknown authority: %+v\n%s", res, log)
				}
			}
		})
	}
}
