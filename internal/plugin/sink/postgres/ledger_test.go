//go:build unix

package postgres

import (
	"strings"
	"sync"
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

const (
	createAccount = "CREATE TABLE account (balance int); INSERT INTO account VALUES (0)"
	addPayment    = "UPDATE account SET balance = balance + ${payload}"
)

func TestSystemStatementTakesEffectOnce(t *testing.T) {
	runBothWays(t, func(t *testing.T, db *databasetest.Server) {
		db.Query(t, createAccount)
		jobs := newJobs("1", "20", "bad", "300")
		var nodes sync.WaitGroup
		for range 4 {
			target := openTarget(t, db, groupinfo.Sink{SQL: addPayment})
			nodes.Go(func() { checkWrite(t.Context(), t, target, jobs[:2], "SS", "") })
		}
		nodes.Wait()
		target := openTarget(t, db, groupinfo.Sink{SQL: addPayment})
		checkWrite(t.Context(), t, target, append(jobs, jobs[3]), "SSRSS", "invalid input syntax")
		checkRows(t, db, "SELECT balance FROM account", "321")

		jobs[2].Payload = []byte("4000") // the replay of a dead letter
		jobs[0].IsCopy, jobs[0].CopyID = true, "copy"
		for range 2 {
			checkWrite(t.Context(), t, target, jobs, "SSSS", "")
			checkRows(t, db, "SELECT balance FROM account", "4322")
		}
	})
}

func TestSystemLedgerForgetsOnlyWhenItMay(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, createAccount)
	target, jobs := openTarget(t, db, groupinfo.Sink{SQL: addPayment}), newJobs("1", "1", "1")
	checkWrite(t.Context(), t, target, jobs[:1], "S", "")
	db.Query(t, "INSERT INTO mqadmin_sink_ids VALUES ('other', 'old'); UPDATE mqadmin_sink_ids SET stored_at = now() - interval '61 minutes'")
	checkWrite(t.Context(), t, target, jobs[1:2], "S", "")
	checkRows(t, db, "SELECT id FROM mqadmin_sink_ids ORDER BY id", "0000", "0001", "old")
	checkWrite(sink.WithControl(t.Context(), &sink.Control{MayForget: true}), t, target, jobs[2:], "S", "")
	checkRows(t, db, "SELECT id FROM mqadmin_sink_ids ORDER BY id", "0001", "0002", "old")
}

func TestSystemAdviceForTheLedgerWorks(t *testing.T) {
	const user = "payer"
	db := emptyDatabase(t)
	db.Query(t, createAccount+"; DROP ROLE IF EXISTS "+user+"; CREATE ROLE "+user+" LOGIN PASSWORD 'other'; GRANT SELECT, UPDATE ON account TO "+user)
	url := "postgres://" + user + ":other@" + db.Addr() + "/" + db.Settings.Database
	target := openTarget(t, db, groupinfo.Sink{URL: redact.Secret(url), SQL: addPayment})
	checkWrite(t.Context(), t, target, newJobs("1"), "U", "may not create it")
	_, err := target.Test(t.Context())
	if err == nil {
		t.Fatal("the test has passed")
	}
	_, advice, _ := strings.Cut(err.Error(), ": run ")
	db.Query(t, advice)
	checkTest(t, target, "The statement is valid.")
	checkWrite(t.Context(), t, target, newJobs("1"), "S", "")
}

func TestSystemNoRowOvertakesAFailedOne(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, "CREATE TABLE t (query tsquery)")
	target, jobs := openTarget(t, db, groupinfo.Sink{SQL: "INSERT INTO t VALUES (${payload})"}), newJobs("a", "bad &", "b", "c")
	jobs[2].Topic = "other"
	checkWrite(sink.WithControl(t.Context(), &sink.Control{KeepsOrder: true}), t, target, jobs, "SFSF", "tsquery")
	checkRows(t, db, "SELECT query FROM t", "'a'", "'b'")
}
