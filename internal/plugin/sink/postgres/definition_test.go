package postgres

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func TestPlaceholdersBecomeParameters(t *testing.T) {
	for text, want := range map[string]string{
		"INSERT INTO t VALUES (${id},${id});\r\n-- done":      "INSERT INTO t VALUES ( $1 , $2 ) -- done",
		`insert into "a;b" values ('it''s; $1', ${ topic })`:  `insert into "a;b" values ('it''s; $1', $1 )`,
		`SELECT E'\';', 'a\', ${qos}1, a$b$c, x${qos}`:        `SELECT E'\';', 'a\', $1 1, a$b$c, x $2`,
		`SELECT $x$ ; $$ ' $x$, ${payload."a'}b"}`:            `SELECT $x$ ; $$ ' $x$, $1`,
		"/* a /* ; */ ' */ CALL p(${payload.größe.0}) -- ';'": "/* a /* ; */ ' */ CALL p( $1 ) -- ';'",
	} {
		s, err := parseStatement(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got := strings.Join(strings.Fields(s.sql), " "); got != want {
			t.Errorf("%s became\n%s, want\n%s", text, got, want)
		}
	}
}

func TestTableNames(t *testing.T) {
	for name, want := range map[string]string{
		"Readings": `"readings"`, "plant-1": `"plant-1"`, "user": `"user"`, `Plant."Line ""1"".a"`: `"plant"."Line ""1"".a"`,
	} {
		if got, err := parseTable(name); err != nil || got.name != want {
			t.Errorf("%s became %v (%v), want %s", name, got, err, want)
		}
	}
}

func TestInvalidDefinitions(t *testing.T) {
	const valid = "postgres://u:hunter2@127.0.0.1/db"
	withURL := func(url redact.Secret) groupinfo.Sink { return groupinfo.Sink{URL: url, Table: "t"} }
	withTable := func(table string) groupinfo.Sink { return groupinfo.Sink{URL: valid, Table: table} }
	withSQL := func(sql string) groupinfo.Sink { return groupinfo.Sink{URL: valid, SQL: sql} }
	for _, c := range []struct {
		definition groupinfo.Sink
		want       string
	}{
		{withURL("host=127.0.0.1 password=hunter2"), "url must have the form"},
		{withURL("postgres://u:a@hunter2@127.0.0.1/db"), "url must have the characters"},
		{withURL("postgres://u:1/hunter2@127.0.0.1/db"), "url must have the characters"},
		{withURL("postgres://u:hunter2%zz@127.0.0.1/db"), "url is invalid: check its syntax"},
		{withURL("postgres://u:hunter2/db"), "url is invalid"},
		{withURL("postgres://u:hunter2@/db"), "url must name a host"},
		{withURL(valid + "?gssencmode=require"), "encrypt only with TLS"},
		{withURL(valid + "?sslcrl=list"), "sinks do not support"},
		{withURL(valid + "?keepalives_idle=x"), "a whole number"},
		{withURL(valid + "?hostaddr=name"), "one IP address"},
		{withURL(valid + "?sslmode=yes"), "sslmode is invalid"},
		{groupinfo.Sink{URL: valid, Table: "t", CAFile: "missing.pem"}, "ca_file cannot be used: open missing.pem"},
		{groupinfo.Sink{URL: valid, Table: "t", CAFile: "missing.pem"}, "the broker reads this file on each node"},
		{withTable("t; DROP TABLE u"), "table must be a name"},
		{withTable("a.b.c"), "table must be a name"},
		{withTable(`"a"b"`), "table must be a name"},
		{withTable(strings.Repeat("ä", 32)), "table must have at most 63 bytes"},
		{withSQL("SELECT '${topic}'"), "sql has a placeholder inside quotes"},
		{withSQL(`SELECT ${id} AS "${topic}"`), "sql has a placeholder inside quotes"},
		{withSQL("SELECT $$${topic}$$"), "sql has a placeholder inside quotes"},
		{withSQL(`SELECT e'\' ${topic}'`), "sql has a placeholder inside quotes"},
		{withSQL("SELECT ${id} -- ${topic}"), "sql has a placeholder inside a comment"},
		{withSQL("SELECT ${id} /* /* */ ${topic} */"), "sql has a placeholder inside a comment"},
		{withSQL("SELECT ${id}; SELECT 2"), "sql must be one statement"},
		{withSQL("SELECT ${id}, $1"), "sql has the parameter $1"},
		{withSQL("SELECT ${id}, 'a"), "not closed: 'a"},
		{withSQL("SELECT ${id"), "not closed: ${id"},
		{withSQL("SELECT ${password}"), "sql has the unknown placeholder ${password}"},
		{withSQL("SELECT ${payload..a}"), "sql has the unknown placeholder"},
		{withSQL("INSERT INTO t VALUES (, )"), "sql has no placeholder"},
		{withSQL("COPY t FROM ${topic}"), "sql must begin with INSERT"},
		{withSQL("SELECT ${id}\x00"), "sql must be text"},
	} {
		_, err := New("test", c.definition)
		if _, ok := errors.AsType[*groupinfo.FieldError](err); !ok || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q without the password", err, c.want)
		}
	}
}

func FuzzParseStatement(f *testing.F) {
	f.Add(`INSERT INTO "t" VALUES (${id}, E'\'', $a$;$a$, ${payload.a."b"}) /* /* */ */; -- c`)
	parameter := regexp.MustCompile(` \$\d+ `)
	f.Fuzz(func(t *testing.T, text string) {
		s, err := parseStatement(text)
		if err == nil && len(parameter.FindAllString(s.sql, -1)) < len(s.parameters) {
			t.Errorf("%q has fewer than %d parameters", s.sql, len(s.parameters))
		}
	})
}
