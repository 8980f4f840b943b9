//go:build unix

package postgres

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

const columns = "received_at timestamptz, topic text, qos smallint, client_id text, payload bytea"

func TestSystemTableHasEachMessageOnce(t *testing.T) {
	runBothWays(t, func(t *testing.T, db *databasetest.Server) {
		const name = `public."Line ""1"""`
		target := openTarget(t, db, groupinfo.Sink{Table: name})
		checkTest(t, target, "will create the table")
		checkRows(t, db, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'")

		jobs := newJobs("", "a\x00b", `'); DROP TABLE x; --"`, "\xff\xfe", `\x41\\`, strings.Repeat("\x00\xff'\\", 1<<18))
		jobs[0].Payload = nil
		checkWrite(t.Context(), t, target, jobs[:3], "SSS", "")
		checkWrite(t.Context(), t, target, jobs, "SSSSSS", "")
		checkTest(t, target, "may insert into the table")
		var want []string
		for _, job := range jobs {
			want = append(want, fmt.Sprintf(`%s|2027-01-15 08:00:00.123456+00|plant/it's|2|c\1|\x%x`, job.ID, job.Payload))
		}
		checkRows(t, db, "SELECT * FROM "+name+" ORDER BY id", want...)

		db.Query(t, "DROP TABLE "+name)
		checkWrite(t.Context(), t, target, jobs[:1], "S", "")
		checkRows(t, db, "SELECT count(*) FROM "+name, "1")
	})
}

func TestSystemNodesCreateOneTable(t *testing.T) {
	db := emptyDatabase(t)
	for round := range 5 {
		table := fmt.Sprint("t", round)
		var nodes sync.WaitGroup
		for range 4 {
			target := openTarget(t, db, groupinfo.Sink{Table: table})
			nodes.Go(func() { checkWrite(t.Context(), t, target, newJobs("a", "b"), "SS", "") })
		}
		nodes.Wait()
		checkRows(t, db, "SELECT count(*) FROM "+table, "2")
	}
}

func TestSystemTrialSurvivesAFasterNode(t *testing.T) {
	for _, c := range []struct {
		definition   groupinfo.Sink
		create, want string
	}{
		{groupinfo.Sink{Table: "t"}, "CREATE TABLE t (id text PRIMARY KEY, " + columns + ")", "may insert"},
		{groupinfo.Sink{SQL: addPayment}, createLedger, "The statement is valid."},
	} {
		db := emptyDatabase(t)
		db.Query(t, createAccount)
		tested := openTarget(t, db, c.definition)
		faster, err := tested.(*target).server.connect(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(faster.close)
		if err := faster.exec(t.Context(), "BEGIN; "+c.create); err != nil {
			t.Fatal(err)
		}
		var trial sync.WaitGroup
		trial.Go(func() { checkTest(t, tested, c.want) })
		poll.Until(t, "the trial waits for the other transaction", func() bool {
			return db.Query(t, "SELECT count(*) FROM pg_locks WHERE NOT granted")[0] != "0"
		})
		if err := faster.exec(t.Context(), "COMMIT"); err != nil {
			t.Error(err)
		}
		trial.Wait()
	}
}

func TestSystemRoleThatMayOnlyInsert(t *testing.T) {
	db := emptyDatabase(t)
	const user = databasetest.PasswordUser
	db.Query(t, "DROP ROLE IF EXISTS "+user+"; CREATE ROLE "+user+" LOGIN PASSWORD 'other'")
	target := openTarget(t, db, groupinfo.Sink{Table: "t", URL: redact.Secret("postgres://" + user + ":hunter2%40@" + db.Addr() + "/postgres")})
	for _, step := range []struct{ problem, remedy string }{
		{"password authentication failed", "ALTER ROLE " + user + " PASSWORD 'hunter2@'"},
		{`creating the table "t": ERROR: permission denied`, "CREATE TABLE t (id text PRIMARY KEY, " + columns + ")"},
		{"permission denied for table t", "GRANT INSERT ON t TO " + user},
	} {
		checkTest(t, target, "error: "+step.problem)
		checkWrite(t.Context(), t, target, newJobs("a", "b"), "UU", step.problem)
		db.Query(t, step.remedy)
	}
	checkTest(t, target, "may insert")
	checkWrite(t.Context(), t, target, newJobs("a"), "S", "")
	checkWrite(t.Context(), t, target, newJobs("a", "b"), "SS", "")
	checkRows(t, db, "SELECT count(*) FROM t", "2")

	db.Query(t, "TRUNCATE t; ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t WITH CHECK (payload <> 'a')")
	checkWrite(t.Context(), t, target, newJobs("a", "b"), "FS", "row-level security")
	db.Query(t, "DROP POLICY p ON t")
	checkTest(t, target, "error: no policy for INSERT")
}

func TestSystemTableOfTheUser(t *testing.T) {
	for definition, problem := range map[string]string{
		"(n serial PRIMARY KEY, id text UNIQUE, " + columns + ")":                                                                      "",
		"(id varchar(32) UNIQUE, " + strings.Replace(columns, "bytea", "text", 1) + ")":                                                "",
		"(id text, " + columns + ", UNIQUE (id, received_at)) PARTITION BY RANGE (received_at); CREATE TABLE p PARTITION OF t DEFAULT": "",

		"(id text, " + columns + ")":                                     "cannot recognize repeated messages",
		"(n serial, id text, " + columns + ", UNIQUE (n, id))":           "cannot recognize repeated messages",
		"(id text UNIQUE, " + columns + ", UNIQUE (topic, received_at))": "t_topic_received_at_key lacks the column id",
		"(id bigserial PRIMARY KEY, " + columns + ")":                    "must have the type text",
		"(id text PRIMARY KEY, temperature real)":                        "needs the columns",
	} {
		db := emptyDatabase(t)
		db.Query(t, "CREATE TABLE t "+definition)
		target := openTarget(t, db, groupinfo.Sink{Table: "t"})
		if problem != "" {
			checkTest(t, target, "error: "+problem)
			checkWrite(t.Context(), t, target, newJobs("a", "b"), "UU", problem)
			continue
		}
		checkWrite(t.Context(), t, target, newJobs("a"), "S", "")
		checkWrite(t.Context(), t, target, newJobs("a", "b"), "SS", "")
		checkRows(t, db, "SELECT count(*) FROM t", "2")
	}
}
