//go:build unix

package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// In the statements, ? stands for a field. One without a command is the value of an INSERT.
func TestSystemValuesSurviveExpressions(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, "CREATE DOMAIN counts AS integer[]")
	const refused, at = "refused", "2027-01-15 08:00:00"
	for _, c := range []struct{ columnType, sql, value, want string }{
		{"real", "COALESCE(?, 0)", "21.5", "21.5"},
		{"real", "?/10", "215", "21.5"},
		{"real", "(? - 32) * 5 / 10", "75", "21.5"},
		{"real", "? * ?", "1.5", "2.25"},
		{"real", "COALESCE(${payload.other}, ?)", "1.5", "1.5"},
		{"real", "?::integer/10", "215", "21"},
		{"real", "CAST(? AS integer)/10", "215", "21"},
		{"real", "?", "nan", "NaN"},
		{"real", "?", `1.5, "unused": -Infinity`, "1.5"},
		{"real", "${payload.v.PM2.5}", `{"PM2.5": 3.5}`, "3.5"},
		{"real", "${payload.v.a.b}", `{"a.b": 1, "a": {"b": 2}}`, "2"},
		{"real", "INSERT INTO t SELECT ?/10 WHERE ? > 30", "215.5", "21.55"},
		{"real", "WITH m AS (SELECT ?/10 AS v) INSERT INTO t SELECT v FROM m", "215", "21.5"},
		{"boolean", "? = 0", "0.5", "f"},
		{"integer", "?", "21.0", "21"},
		{"integer", "?", "1e3", "1000"},
		{"integer", "?", "21.5", refused},
		{"integer", "COALESCE(?, 0)", "21.5", refused},
		{"integer", "INSERT INTO t VALUES (1) ON CONFLICT (v) DO UPDATE SET v = t.v + ?", "0.5", refused},
		{"integer", "?/10", "219", "21"},
		{"integer", "? * 10", "21.5", "215"},
		{"integer", "CASE WHEN ? > 21 THEN 1 ELSE 0 END", "21.5", "1"},
		{"integer", "? & 4", "6", "4"},
		{"bigint", "COALESCE(?, 0)", "9007199254740993", "9007199254740993"},
		{"text", "repeat('a', ?)", "2", "aa"},
		{"text", "?", "21.0", "21.0"},
		{"timestamptz", "to_timestamp(?/1000)", "1800000000250", at + ".25+00"},
		{"timestamptz", "?", "1800000000.25", at + ".25+00"},
		{"timestamptz", "?", `"1800000000250"`, at + ".25+00"},
		{"timestamp", "?", "1800000000000001000", at + ".000001"},
		{"timestamptz", "?", "1e99", refused},
		{"date", "?", "20270115", "2027-01-15"},
		{"real[]", "?", "[1, 2.5, null]", "{1,2.5,NULL}"},
		{"real[]", "?", `"{1,2}"`, "{1,2}"},
		{"real[]", "?", "[]", "{}"},
		{"counts", "?", "[[1.0], [2]]", "{{1},{2}}"},
		{"text[]", "?", `["a\"\\,", "NULL"]`, `{"a\"\\,","NULL"}`},
		{"jsonb[]", "?", `[[1], "a"]`, `{[1],"\"a\""}`},
	} {
		t.Run(c.columnType+" "+c.sql, func(t *testing.T) {
			db.Query(t, "DROP TABLE IF EXISTS t; CREATE TABLE t (v "+c.columnType+" UNIQUE)")
			if !strings.Contains(c.sql, "INSERT") {
				c.sql = "INSERT INTO t VALUES (" + c.sql + ")"
			}
			target, jobs := openTarget(t, db, groupinfo.Sink{SQL: strings.ReplaceAll(c.sql, "?", "${payload.v}")}), newOtherJobs(`{"v": `+c.value+"}")
			if c.want == refused {
				checkWrite(t.Context(), t, target, jobs, "R", "invalid input syntax")
				return
			}
			checkWrite(t.Context(), t, target, jobs, "S", "")
			checkRows(t, db, "SELECT v FROM t", c.want)
		})
	}
}

func TestSystemSampleShowsItsValuesAndStoresNothing(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, "CREATE TABLE t (k integer, v real CHECK (v < 100), w text); INSERT INTO t VALUES (7, 0)")
	target := openTarget(t, db, groupinfo.Sink{SQL: "UPDATE t SET v = ${payload.0}/10, w = ${payload.2} WHERE k = ${payload.1}"}).(sink.Sampler)
	for value, want := range map[string]string{"215": "affected 1 row", "2150": "violates check constraint"} {
		text, values, err := target.TestSample(t.Context(), &newOtherJobs("[" + value + ", 7.0]")[0])
		if !strings.Contains(fmt.Sprint(text, err), want) || len(values) != 3 {
			t.Fatalf("got %q, %v and %v", text, values, err)
		}
		got := fmt.Sprintln(values[0].Placeholder, values[0].Type, *values[0].Text, values[1].Text, values[2].Type, *values[2].Text)
		if got != "${payload.0} numeric "+value+" <nil> integer 7\n" {
			t.Errorf("the values are %s", got)
		}
	}
	checkRows(t, db, "SELECT v FROM t", "0")
}
