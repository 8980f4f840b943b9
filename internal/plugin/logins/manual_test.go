package logins_test

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/logins"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

// TestSystemManual logs in as the user of each example in docs/guides/access.
func TestSystemManual(t *testing.T) {
	for _, x := range []struct{ kind, method, file string }{
		{"mysql2", "sha256", "mysql.sql"},
		{"redis", "bcrypt", "redis.txt"},
	} {
		t.Run(x.kind, func(t *testing.T) {
			text, err := os.ReadFile("../../../docs/guides/access/" + x.file)
			if err != nil {
				t.Fatal(err)
			}
			d := logins.Database{Kind: x.kind, Method: x.method}
			if x.kind == "redis" {
				d.Settings = databasetest.Redis(t).Settings
				redis := exec.Command("redis-cli", "-p", strconv.Itoa(d.Port))
				redis.Stdin = strings.NewReader(string(text))
				if out, err := redis.CombinedOutput(); err != nil || strings.TrimSpace(string(out)) != "OK" {
					t.Fatalf("%v: %s", err, out)
				}
			} else {
				sql := regexp.MustCompile(`--[^\n]*`).ReplaceAllString(string(text), "")
				statements := strings.Split(strings.TrimSpace(sql), ";\n")
				statements[len(statements)-1] = strings.TrimSuffix(statements[len(statements)-1], ";")
				d.Settings = sqlServer(t, x.kind, statements...)
			}
			l, log := open(t, logins.Settings{Databases: []logins.Database{d}})
			r := register("", "m7", "meter", "sesame")
			if _, res := l.AuthOnRegister(t.Context(), r); !res.Allowed() {
				t.Fatalf("%+v\n%s", res, log)
			}
			_, res := l.AuthOnSubscribe(t.Context(), &hook.Subscribe{Client: r.Client, Subscriptions: []message.Subscription{{Filter: "commands/m7"}}})
			if !res.Allowed() || !may(t, l, r, "meters/m7/power") || may(t, l, r, "meters/m8/power") {
				t.Errorf("rights of the example: %+v", res)
			}
		})
	}
}
