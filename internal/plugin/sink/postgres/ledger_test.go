//go:build unix

package postgres

import (
	"fmt"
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

func TestSystemSinkCreatesNoPublishedTable(t *testing.T) {
	for scope, d := range map[string]groupinfo.Sink{
		"ALL TABLES": {SQL: addPayment}, "TABLES IN SCHEMA public": {Table: "readings"}, "TABLES IN SCHEMA PUBLIC": {Table: "public.readings"},
	} {
		db := emptyDatabase(t)
		db.Query(t, createAccount+"; ALTER TABLE account REPLICA IDENTITY FULL; CREATE PUBLICATION reports FOR "+scope)
		target := openTarget(t, db, d)
		checkWrite(t.Context(), t, target, newJobs("1"), "U", "the publication reports includes new tables")
		checkRows(t, db, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'", "account")
		_, err := target.Test(t.Context())
		_, advice, _ := strings.Cut(fmt.Sprint(err), ": run ")
		db.Query(t, advice)
		checkWrite(t.Context(), t, target, newJobs("1"), "S", "")
		db.Query(t, "DROP PUBLICATION reports")
	}
}

func TestSystemLedgerNeedsItsKey(t *testing.T) {
	for _, key := range []string{"sink, id, stored_at", "id"} {
		db := emptyDatabase(t)
		db.Query(t, createAccount+"; CREATE TABLE mqadmin_sink_ids (sink text, id text, stored_at timestamptz DEFAULT now(), PRIMARY KEY ("+key+"))")
		target := openTarget(t, db, groupinfo.Sink{SQL: addPayment})
		checkWrite(t.Context(), t, target, newJobs("1"), "U", "no unique key on exactly (sink, id)")
		checkTest(t, target, "error: no unique key")
	}
}

func TestSystemPruningSparesOtherPartitionsAndShrinksAfterATimeout(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, createAccount+`;
		CREATE TABLE mqadmin_sink_ids (sink text, id text, stored_at timestamptz DEFAULT now(), PRIMARY KEY (sink, id)) PARTITION BY LIST (sink);
		CREATE TABLE own PARTITION OF mqadmin_sink_ids FOR VALUES IN ('test');
		CREATE TABLE others PARTITION OF mqadmin_sink_ids DEFAULT;
		INSERT INTO mqadmin_sink_ids SELECT 'test', 'old' || n, now() - interval '2 hours' FROM generate_series(1, 2000) n;
		INSERT INTO mqadmin_sink_ids SELECT 'other', 'old' || n FROM generate_series(1, 2000) n;
		CREATE FUNCTION time_out() RETURNS trigger LANGUAGE plpgsql AS
			'BEGIN IF (SELECT count(*) FROM gone) > 1000 THEN RAISE query_canceled; END IF; RETURN NULL; END';
		CREATE TRIGGER slow AFTER DELETE ON mqadmin_sink_ids REFERENCING OLD TABLE AS gone FOR EACH STATEMENT EXECUTE FUNCTION time_out()`)
	target := openTarget(t, db, groupinfo.Sink{SQL: addPayment})
	for range 6 {
		checkWrite(sink.WithControl(t.Context(), &sink.Control{MayForget: true}), t, target, newJobs("1"), "S", "")
	}
	checkRows(t, db, "SELECT sink || ' ' || count(*) FROM mqadmin_sink_ids GROUP BY sink ORDER BY sink", "other 2000", "test 1")
}
