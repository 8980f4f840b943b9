//go:build unix

package postgres

import (
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

func TestSystemPlaceholders(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, `CREATE DOMAIN bytes AS bytea NOT NULL; CREATE DOMAIN blob AS bytes; CREATE TYPE mood AS ENUM ('ok')`)
	const payload = "\uFEFF" + ` {"big": 12345678901234567890.123456789, "n": 9007199254740993, "ok": true, "none": null, "empty": "", "mood": "ok",
		"text": "it's \"\u00e4\"); --", "a.b": 1, "room": {"values": [1.5, {"x": "y"}]}}`
	for _, c := range []struct{ columnType, expression, payload, want string }{
		{"text", "${id} || ${topic} || ${clientid}", "", `0000plant/it'sc\1`},
		{"integer", "${qos}", "", "2"},
		{"bigint", "${timestamp}", "", "1800000000123"},
		{"timestamptz", "${timestamp}", "", "2027-01-15 08:00:00.123456+00"},
		{"timestamp", "${received_at}", "", "2027-01-15 08:00:00.123456"},
		{"timestamptz", "TO_TIMESTAMP((${timestamp} :: bigint)/1000)", "", "2027-01-15 08:00:00+00"},
		{"timestamptz", "to_timestamp(${timestamp}/1000)", "", "2027-01-15 08:00:00+00"},
		{"text", "${payload}", `\x41 ${id} $1`, `\x41 ${id} $1`},
		{"text", "${payload}", "", ""},
		{"bytea", "${payload}", `\x41`, `\x5c783431`},
		{"blob", "${payload}", `\x41`, `\x5c783431`},
		{"real", "${payload}", "21.5", "21.5"},
		{"jsonb", "${payload}", `{"a":1}`, `{"a": 1}`},
		{"numeric", "${payload.big}", payload, "12345678901234567890.123456789"},
		{"bigint", "${payload.n}", payload, "9007199254740993"},
		{"boolean", "${payload.ok}", payload, "t"},
		{"mood", "${payload.mood}", payload, "ok"},
		{"text", "${payload.text}", payload, `it's "ä"); --`},
		{"jsonb", "${payload.mood}", payload, `"ok"`},
		{"text", "${payload.empty}", payload, ""},
		{"text", "${payload.none}", payload, "NULL"},
		{"text", "${payload.missing.x}", payload, "NULL"},
		{"text", "${payload.text.x}", payload, "NULL"},
		{"text", "${payload.room.values.2}", payload, "NULL"},
		{"integer", `${payload."a.b"}`, payload, "1"},
		{"text", "${payload.room.values.1.x}", payload, "y"},
		{"jsonb", "${payload.room}", payload, `{"values": [1.5, {"x": "y"}]}`},
		{"integer", "${payload.1}", "[4, 5]", "5"},
	} {
		db.Query(t, "DROP TABLE IF EXISTS t, mqadmin_sink_ids; CREATE TABLE t (v "+c.columnType+")")
		target := openTarget(t, db, groupinfo.Sink{SQL: "INSERT INTO t VALUES (" + c.expression + ") RETURNING v"})
		if c.columnType == "blob" { // it refuses the NULL with which Test plans the statement
			checkTest(t, target, "The statement is valid")
		}
		checkWrite(t.Context(), t, target, newJobs(c.payload), "S", "")
		checkRows(t, db, "SELECT v FROM t -- "+c.expression, c.want)
		target.Close()
	}
}

func TestSystemChangedColumnType(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, "CREATE TABLE t (v bytea)")
	target := openTarget(t, db, groupinfo.Sink{SQL: "INSERT INTO t VALUES (${payload})"})
	checkWrite(t.Context(), t, target, newOtherJobs("a"), "S", "")
	db.Query(t, "ALTER TABLE t ALTER v TYPE text USING convert_from(v, 'UTF8')")
	checkWrite(t.Context(), t, target, newOtherJobs("b"), "S", "")
	checkRows(t, db, "SELECT v FROM t ORDER BY v", "a", "b")
}

const guardedTable = `
	CREATE TABLE known (v text PRIMARY KEY);
	INSERT INTO known VALUES ('a'), ('b'), ('c'), ('d');
	CREATE TABLE t (n serial, v text UNIQUE CHECK (v <> 'check') REFERENCES known DEFERRABLE INITIALLY DEFERRED);
	CREATE FUNCTION guard() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		IF NEW.v = 'raise' THEN RAISE 'the sensor is retired'; END IF;
		IF NEW.v LIKE 'code %' THEN RAISE 'as requested' USING ERRCODE = substr(NEW.v, 6); END IF;
		RETURN NEW;
	END $$;
	CREATE TRIGGER guard BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION guard()`

func TestSystemBadRows(t *testing.T) {
	runBothWays(t, func(t *testing.T, db *databasetest.Server) {
		db.Query(t, guardedTable)
		target := openTarget(t, db, groupinfo.Sink{SQL: "INSERT INTO t (v) VALUES (${payload})"})
		for _, c := range []struct{ payloads, verdicts, text string }{
			{"a,b,check,c", "SSRS", `violates check constraint "t_v_check" (SQLSTATE 23514)`},
			{"a,b,a,c", "SSRS", "duplicate key value"},
			{"x\x00,a,\xff,b", "RSRS", "invalid byte sequence"},
			{"a,unknown,b,c,other,d", "SRSSRS", "violates foreign key constraint"},
			{"unknown,unknown,a", "RRS", "violates foreign key constraint"}, // the second is not a duplicate, because the first is not stored
			{"raise,raise,raise,a,raise", "RRRSR", "the sensor is retired (SQLSTATE P0001)"},
			{"a,code ZZ123,b", "SRS", "as requested"},
			{"a,code XX000,b", "SFS", "as requested"},
			{"a,code disk_full,b", "UUU", "free some disk space"},
			{"check,a,code disk_full", "RSU", "SQLSTATE"},
			{"a,b,code deadlock_detected,c", "SSUU", "40P01"},
		} {
			db.Query(t, "TRUNCATE t")
			payloads := strings.Split(c.payloads, ",")
			checkWrite(t.Context(), t, target, newOtherJobs(payloads...), c.verdicts, c.text)
			var stored []string
			for i, payload := range payloads {
				if c.verdicts[i] == 'S' {
					stored = append(stored, payload)
				}
			}
			checkRows(t, db, "SELECT v FROM t ORDER BY n", stored...)
		}
	})
}

func TestSystemBadPayloads(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, "CREATE TABLE t (v integer) PARTITION BY RANGE (v); CREATE TABLE p PARTITION OF t FOR VALUES FROM (0) TO (10)")
	target := openTarget(t, db, groupinfo.Sink{SQL: "INSERT INTO t VALUES (${payload.v})"})
	checkWrite(t.Context(), t, target, newOtherJobs("", `{"v":1}`, "21.5", `{"v":2`, "{\"v\":\"\xff\"}"), "RSRRR", "not a JSON object or array")
	checkWrite(t.Context(), t, target, newOtherJobs("hello"), "R", "not a JSON object or array")
	checkWrite(t.Context(), t, target, newOtherJobs(`{"v":"`+strings.Repeat("ä", 1<<19)+`"}`), "R", "ä… (SQLSTATE 22P02)")
	checkWrite(t.Context(), t, target, newOtherJobs(`{"v":10}`, `{"v":3}`), "FS", "no partition")
	checkRows(t, db, "SELECT v FROM t ORDER BY v", "1", "3")
}

func TestSystemFaultyStatementPausesTheSink(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, "CREATE TABLE t (v text, n integer)")
	for sql, problem := range map[string]string{
		"INSERT INTO missing VALUES (${id})":                      "create the table",
		"INSERT INTO t VALUS (${id})":                             "syntax error",
		"INSERT INTO t VALUES (${id}, 'many')":                    "invalid input syntax",
		"INSERT INTO t VALUES (concat(${id}))":                    "give the placeholder a type",
		"INSERT INTO t VALUES (${id}) ON CONFLICT (v) DO NOTHING": "no unique or exclusion constraint",
	} {
		target := openTarget(t, db, groupinfo.Sink{SQL: sql})
		checkTest(t, target, "error: "+problem)
		checkWrite(t.Context(), t, target, newOtherJobs("a", "b"), "UU", problem)
	}
}

func TestSystemTestRunsNothing(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, "CREATE TABLE t (n serial, v text); CREATE PROCEDURE p(v text) LANGUAGE sql AS 'INSERT INTO t (v) VALUES (v)'")
	for _, sql := range []string{"INSERT INTO t (v) VALUES (${payload})", "CALL p(${payload})"} {
		target := openTarget(t, db, groupinfo.Sink{SQL: sql})
		checkTest(t, target, "The statement is valid")
		checkWrite(t.Context(), t, target, newOtherJobs("a"), "S", "")
	}
	checkRows(t, db, "SELECT * FROM t ORDER BY n", "1|a", "2|a") // not even the sequence has advanced
}
