package logins_test

import (
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/logins"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

func TestSystemRedis(t *testing.T) {
	s := databasetest.Redis(t).Settings
	s.Database = "1"
	db, err := dbpool.OpenRedis(s)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	set := func(key, value string) {
		t.Helper()
		if _, err := db.Do(t.Context(), "SET", key, value); err != nil {
			t.Fatal(err)
		}
	}
	hash := hashed(t, "pw")
	set(`["","*","meter"]`, `{"passhash":"`+hash+`","publish_acl":[{"pattern":"m/%c/#"}],"subscribe_acl":[{"pattern":"cmd/%c"}]}`)
	set(`["","special","meter"]`, `{"passhash":"`+hash+`","publish_acl":[{"pattern":"special"}]}`)
	set(`["","other","meter"]`, `{"passhash":"`+hashed(t, "another")+`"}`)
	set(`["m2","*","meter"]`, `{"passhash":"`+hash+`","publish_acl":null}`)
	set(`["","*","null"]`, `{}`)
	set(`["","*","a & <b>"]`, `{"passhash":"`+hash+`"}`)
	set(`["","*","rubbish"]`, `passhash`)
	l, log := open(t, logins.Settings{Databases: []logins.Database{{Kind: "redis", Settings: s, Method: "bcrypt"}}})
	decide(t, l)
	ownDecides(t, l)
	if _, res := l.AuthOnRegister(t.Context(), register("", "x", "a & <b>", "pw")); !res.Allowed() {
		t.Errorf("blanks and signs in a name: %+v", res)
	}
	if _, res := l.AuthOnRegister(t.Context(), register("", "x", "rubbish", "pw")); res.Verdict != hook.Refuse {
		t.Errorf("rubbish: %+v", res)
	}
	if !strings.Contains(log.String(), "remedy=") {
		t.Errorf("nothing is logged about a value that is no JSON: %s", log)
	}
}

func TestSystemMongo(t *testing.T) {
	s := databasetest.Mongo(t).Settings
	s.Database = "logins"
	db, err := dbpool.OpenMongo(s)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	hash := hashed(t, "pw")
	pattern := func(p string) []any { return []any{map[string]any{"pattern": p, "max_qos": 1}} }
	_, err = db.Insert(t.Context(), "vmq_acl_auth",
		map[string]any{
			"mountpoint": "", "client_id": "*", "username": "meter", "passhash": hash,
			"publish_acl": pattern("m/%c/#"), "subscribe_acl": pattern("cmd/%c"),
		},
		map[string]any{"mountpoint": "", "client_id": "special", "username": "meter", "passhash": hash, "publish_acl": pattern("special")},
		map[string]any{"mountpoint": "", "client_id": "other", "username": "meter", "passhash": hashed(t, "another")},
		map[string]any{"mountpoint": "m2", "client_id": "*", "username": "meter", "passhash": hash, "publish_acl": nil},
		map[string]any{"mountpoint": "", "client_id": "*", "username": "null"})
	if err != nil {
		t.Fatal(err)
	}
	l, _ := open(t, logins.Settings{Databases: []logins.Database{{Kind: "mongodb", Settings: s, Method: "bcrypt"}}})
	decide(t, l)
	ownDecides(t, l)
}

// TestSystemMongoPassword: a wrong password of the broker has one line in the log, which names the remedy.
func TestSystemMongoPassword(t *testing.T) {
	s := databasetest.Mongo(t).Settings
	s.Password = "wrong-one"
	l, log := open(t, logins.Settings{Databases: []logins.Database{{Kind: "mongodb", Settings: s, Method: "bcrypt"}}})
	for range 3 {
		_, res := l.AuthOnRegister(t.Context(), register("", "x", "meter", "pw"))
		if res.Verdict != hook.Refuse || res.Reason != packet.ServerUnavailable {
			t.Fatalf("%+v", res)
		}
	}
	text, want := log.String(), "check vmq_diversity.mongodb.login and vmq_diversity.mongodb.password"
	if strings.Count(text, "\n") != 1 || !strings.Contains(text, want) || strings.Contains(text, "wrong-one") {
		t.Errorf("want one line with %q:\n%s", want, text)
	}
}

// ownDecides checks that a client's own document decides about its password, also if that
// for all clients has another. In tables the other is tried, too.
func ownDecides(t *testing.T, l *logins.Logins) {
	t.Helper()
	if _, res := l.AuthOnRegister(t.Context(), register("", "other", "meter", "pw")); res.Reason != packet.BadUserNameOrPassword {
		t.Errorf("password of the document for all clients: %+v", res)
	}
}

// put creates the user meter with the hash and the right to publish to "a".
func put(t *testing.T, kind string, s dbpool.Settings, hash string) {
	t.Helper()
	var err error
	if kind == "redis" {
		db, e := dbpool.OpenRedis(s)
		if e != nil {
			t.Fatal(e)
		}
		defer db.Close()
		_, err = db.Do(t.Context(), "SET", `["","*","meter"]`, `{"passhash":"`+hash+`","publish_acl":[{"pattern":"a"}]}`)
	} else {
		db, e := dbpool.OpenMongo(s)
		if e != nil {
			t.Fatal(e)
		}
		defer db.Close()
		_, err = db.Insert(t.Context(), "vmq_acl_auth", map[string]any{
			"mountpoint": "", "client_id": "*", "username": "meter", "passhash": hash, "publish_acl": []any{map[string]any{"pattern": "a"}},
		})
	}
	if err != nil {
		t.Fatal(err)
	}
}
