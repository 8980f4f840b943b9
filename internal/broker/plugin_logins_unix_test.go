//go:build unix

package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// TestSystemLoginsThroughARestart kills PostgreSQL under clients that publish: they go on, new ones
// are refused with the reason in the log, and come in again when it is back.
func TestSystemLoginsThroughARestart(t *testing.T) {
	server := databasetest.Postgres(t)
	db, err := dbpool.OpenPostgres(server.Settings)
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
	execute(`CREATE TABLE vmq_auth_acl (mountpoint varchar(10), client_id varchar(128), username varchar(128), password varchar(128),
		publish_acl json, subscribe_acl json, PRIMARY KEY (mountpoint, client_id, username))`)
	execute("CREATE EXTENSION pgcrypto")
	execute(`INSERT INTO vmq_auth_acl VALUES ('', '*', 'meter', crypt('pw', gen_salt('bf', 4)), ` +
		`'[{"pattern":"m/%c"}]', '[{"pattern":"m/#"},{"pattern":"old/%u"}]')`)

	log := filepath.Join(t.TempDir(), "console.log")
	lines := []string{
		"allow_anonymous = off", "plugins.vmq_passwd = off", "plugins.vmq_acl = off", "plugins.vmq_diversity = on", "vmq_diversity.auth_postgres.enabled = on",
		"vmq_diversity.postgres.host = " + server.Settings.Host, fmt.Sprint("vmq_diversity.postgres.port = ", server.Settings.Port),
		"vmq_diversity.postgres.user = postgres", "vmq_diversity.postgres.database = postgres",
	}
	b := runBroker(t, testBrokerWith(t, logging.Options{Console: "file", ConsoleFile: logging.File{Path: log}}, func() []string { return lines }, t.TempDir()))
	address := addressOf(t, b, "listener.tcp.default")
	connect := func(id, password string) (*client, packet.Reason) {
		c := dialClient(t, "tcp", address)
		_ = c.nc.SetDeadline(time.Now().Add(time.Minute))
		return c, c.connect(5, id, "meter", password)
	}
	reader, reason := connect("reader", "pw")
	if reason != packet.Success || reader.subscribe("m/#").Failed() || reader.subscribe("old/meter").Failed() || !reader.subscribe("b").Failed() {
		t.Fatalf("the client that reads: %v", reason)
	}
	if _, reason := connect("x", "wrong"); reason != packet.BadUserNameOrPassword {
		t.Errorf("wrong password: %v", reason)
	}
	stop, sent := make(chan struct{}), sync.WaitGroup{}
	for i := range 5 {
		c, reason := connect(fmt.Sprint("meter", i), "pw")
		if reason != packet.Success {
			t.Fatalf("the client that publishes: %v", reason)
		}
		sent.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if reason := c.publish(fmt.Sprint("m/meter", i)); reason.Failed() {
					t.Errorf("a connected client is refused: %v", reason)
					return
				}
			}
		})
	}
	server.Kill(t)
	poll.Until(t, "a refusal", func() bool { _, reason := connect("new", "pw"); return reason == packet.ServerUnavailable })
	server.Start(t)
	poll.Until(t, "a login", func() bool { _, reason := connect("new", "pw"); return reason == packet.Success })
	close(stop)
	sent.Wait()
	text, err := os.ReadFile(log)
	if err != nil || !strings.Contains(string(text), "postgres at "+server.Addr()+" cannot be reached") {
		t.Errorf("the log has no reason: %v\n%s", err, text)
	}

	execute(`UPDATE vmq_auth_acl SET subscribe_acl = '[{"pattern":"m/#"}]'`)
	removed, _, err := b.sessions.Reauthorize(t.Context(), message.SessionID{ClientID: "reader"}, "meter")
	if err != nil || len(removed) != 1 || removed[0] != "old/meter" {
		t.Errorf("session reauthorize after a change of the row removes %q: %v", removed, err)
	}
}
