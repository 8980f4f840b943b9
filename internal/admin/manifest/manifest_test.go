package manifest

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

func TestRoundTrip(t *testing.T) {
	m := &Manifest{APIKeys: []APIKey{{SHA256: "1e5", Scope: "mgmt", Role: "admin", ExpiresAt: time.UnixMilli(1900000000123)}}}
	m.Groups, m.Sinks = []Group{}, []Sink{}
	for _, s := range []string{
		"007", "null", "~", "yes", "#", "a #b", "%u/x", "a: b", "- a", "<<", "*a", "!a", " a ", "\na\n", "a\r\nb", "\x1b[1m", "größe", "\u2028", "\u0085",
		`'"\`, "2030-01-01", "---", strings.Repeat("long text ", 30),
	} {
		m.Rules = append(m.Rules, Rule{AllClients: true, Topic: s, Access: "read"})
		m.Bans = append(m.Bans, Ban{ClientID: s, Reason: s})
		m.APIKeys = append(m.APIKeys, APIKey{SHA256: "00", Groups: []string{s, "mail"}})
		m.Settings = append(m.Settings, Setting{Key: fmt.Sprint("k", len(m.Settings)), Value: s})
	}
	m.Settings = append(m.Settings, Setting{Key: "empty"})
	for i := range entriesPerEncoder + 1 {
		m.Users = append(m.Users, User{Name: fmt.Sprint(i), PasswordHash: "$7$1$a+/=$b"})
	}
	text, err := m.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	got, err := Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	ignoreLines := cmp.FilterPath(func(p cmp.Path) bool { return p.Last().String() == ".Line" }, cmp.Ignore())
	if diff := cmp.Diff(m, got, ignoreLines, cmpopts.EquateApproxTime(0)); diff != "" {
		t.Error(diff)
	}
}

// With --prune, an empty section deletes its entries and a missing one does not.
func TestEmptyAndMissingSections(t *testing.T) {
	text, _ := new(Manifest).Marshal()
	for text, want := range map[string]*Manifest{
		text: {
			Users: []User{}, Rules: []Rule{}, Bans: []Ban{}, APIKeys: []APIKey{}, Groups: []Group{}, Sinks: []Sink{}, Settings: []Setting{},
		},
		"\ufeff---\r\nbans: []\r\n---": {Bans: []Ban{}},
		`{"users": [{"name": 007}]}`:   {Users: []User{{Line: 1, Name: "007"}}},
	} {
		if got, err := Parse([]byte(text)); err != nil || !cmp.Equal(want, got) {
			t.Errorf("%q: %v, %s", text, err, cmp.Diff(want, got))
		}
	}
}

func TestListHasTwoSpellings(t *testing.T) {
	const pattern = "api_keys:\n- groups: %s\nsettings:\n  vmq_jwt.audience: %[1]s\n"
	for _, list := range []string{"a,b", "a, b", "[a, b]", "\n    - a\n    - b"} {
		m, err := Parse(fmt.Appendf(nil, pattern, list))
		if err != nil {
			t.Fatalf("%q: %v", list, err)
		}
		for _, got := range [][]string{m.APIKeys[0].Groups, textfile.SplitList(m.Settings[0].Value)} {
			if diff := cmp.Diff([]string{"a", "b"}, got); diff != "" {
				t.Errorf("%q: %s", list, diff)
			}
		}
	}
}

func TestMistakesHaveTheirLine(t *testing.T) {
	const ann = "# users\nusers:\n  - name: ann\n    password_hash: h\n"
	for text, want := range map[string]string{
		"":                                       "line 1: the file is empty",
		"ann:$7$secret\n":                        "line 1: the file must have at least one of the sections",
		ann + "Rules: []\n":                      `line 5: unknown section "Rules"`,
		ann + "users: []\n":                      `line 5: the key "users" is already in line 2`,
		ann + "rules:\n":                         "line 5: rules must be a list",
		ann + "    password: secret\n":           `line 5: unknown key "password" in users`,
		"users:\n- name:\u00a0a\n  x: y\n":       "line 2: the colon is followed by a no-break space",
		ann + "  - bob\n":                        "line 5: an entry of users must consist of",
		ann + "  - name: b\n   x: y\nbans: []":   "line 6: invalid YAML: did not find expected '-' indicator; check the indentation",
		ann + "\t- name: b\n":                    "line 5: invalid YAML: found a tab character that violates indentation; indent with spaces",
		ann + "  - name: *b\nbans: []\n":         "line 5: invalid YAML: unknown anchor",
		ann + "  - name: \"b\n\n\n":              "line 5: invalid YAML",
		ann + "  - name: j\xfcrgen\n":            "line 5: the text is not valid UTF-8",
		ann + "---\nbans: []\n":                  "line 6: a second YAML document",
		"api_keys:\n- groups: ' , '\n":           "line 2: groups is empty",
		"api_keys:\n- groups: [a, [b]]\n":        "line 2: groups must be a list of names",
		"rules:\n- user: a\n  topic: #\n":        "line 3: topic has no value",
		"rules:\n- user: a\n  topic: %u/#\n":     "line 3: invalid YAML: found character that cannot start any token; put a value",
		"bans:\n- &a {<<: *a}\n":                 "line 2: the merge key",
		"settings:\n  a: *secret\n":              "line 2: invalid YAML: unknown anchor",
		"settings: {a:secret}\n":                 `line 1: "a:…" is not the name`,
		"users: [{password_hash=secret}]\n":      "line 1: unknown key",
		"rules:\n- all_clients: maybe\n":         "line 2: all_clients must be true or false",
		"bans:\n- expires_at: 1896091200\n":      "line 2: expires_at must be a time",
		"settings:\n  a: 1\n  methods: [x, y]\n": "line 3: methods must be a single value",
	} {
		_, err := Parse([]byte(text))
		if _, ok := errors.AsType[*Error](err); !ok || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func TestTruncatedExportIsRefused(t *testing.T) {
	text, _ := (&Manifest{Users: []User{{Name: "ann", PasswordHash: "h"}, {Name: "bob"}}, Settings: []Setting{{Key: "a", Keep: true}}}).Marshal()
	for size := range len(text) - 1 {
		if _, err := Parse([]byte(text[:size])); err == nil {
			t.Errorf("accepted %q", text[:size])
		}
	}
	quoted, _ := json.Marshal(text)
	for _, whole := range []string{
		text + "  appended: 1\n", strings.ReplaceAll(text, "\n", " \r\n"), `{"type":"text","text":` + string(quoted) + `}`, `{"manifest":` + string(quoted) + `}`,
	} {
		if m, err := Parse([]byte(whole)); err != nil || len(m.Users) != 2 || !m.Settings[0].Keep {
			t.Errorf("%q: %+v, %v", whole, m, err)
		}
	}
}

func TestOtherSpellings(t *testing.T) {
	noon := time.Date(2030, 1, 31, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]Ban{
		"{\"bans\"\n:[\n\t" + `{"user": "a\/\ud83d\udca1", "reason": 1.0}]}`: {Line: 3, User: "a/\U0001F4A1", Reason: "1.0"},
		"bans:\n- &a {user: a, reason: r}\n- <<: *a\n  user: b":              {Line: 3, User: "b", Reason: "r"},
		"bans:\n- <<: [{user: a}, {user: b, reason: r}]":                     {Line: 2, User: "a", Reason: "r"},
		"bans:\n- expires_at: 2030-01-31T13:00:00+0100":                      {Line: 2, ExpiresAt: noon},
		"bans:\n- expires_at: 2030-01-31 13:00:00 +01":                       {Line: 2, ExpiresAt: noon},
	} {
		if m, err := Parse([]byte(text)); err != nil || !cmp.Equal(m.Bans[len(m.Bans)-1], want) {
			t.Errorf("%q: %+v, %v", text, m, err)
		}
	}
}
