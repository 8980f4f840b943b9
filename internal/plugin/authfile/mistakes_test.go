package authfile

import (
	"strings"
	"testing"
)

func TestSuspiciousACLLines(t *testing.T) {
	for text, want := range map[string]string{
		"user admin\npattern readwrite #":           "line 2 of the ACL file: a pattern line applies to all clients",
		"pattern write dev-%u/#":                    "whole topic level",
		"topic rw plant/#":                          `"rw" is not read`,
		"user ann #note\ntopic a":                   "to begin a comment",
		"pattern a/${username}":                     "${username} is literal",
		"topic a/%c":                                "write pattern instead",
		"user a\u00a0b\ntopic a":                    "U+00A0",
		"topic plant/secret deny":                   `the word "deny" is part of the topic filter`,
		"topic deny write plant/secret":             `the word "write" is part of the topic filter`,
		"topic deny plant/*":                        "the wildcards are + for one level",
		"topic deny #":                              "line 1 of the ACL file: this rule denies all topics to all clients",
		"topic deny a/#\nuser ann\ntopic #":         "line 1 of the ACL file: this deny line overrides line 3; in mosquitto, a topic line before",
		"user ann\ntopic read $SYS/#\ntopic deny #": "also match a first level that begins with $",
		"pattern deny a/%c/#\npattern a/%c/b":       `line 2 of the ACL file: the rule on "a/%c/b" has no effect`,
		"topic #\ntopic deny a/#":                   "",
		"pattern a/%c\npattern deny a/%u":           "",
		"user ann\ntopic deny #\nuser bob\ntopic a": "",
		"user a b # note\ntopic read a b\ntopic a/b c\ntopic a # note\npattern d/%u": "",
	} {
		r, err := parseRules("acl", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(r.listWarnings(), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

func TestForeignHashesAreNotHashed(t *testing.T) {
	sum := strings.Repeat("ab12", 10)
	for entry, isHash := range map[string]bool{
		"PBKDF2$sha512$1000$c2FsdA==$x" + sum: true, " $2y$10$x" + sum: true, "$apr1$s$x" + sum: true, "{SSHA}x" + sum: true, "*" + sum: true,
		sum: true, sum + ":salt": true, "pbkdf2:sha256:1$s$x" + sum: true, sum + "xyz=": true,
		"pa$$word": false, "$ecret": false, "correct horse battery staple": false, "kq7Zw2xRt9LmV4pYc8Hd": false,
	} {
		f, err := ParsePasswordFile("f", []byte("ann:"+entry))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.HashAll(HashOptions{Iterations: 1}); (err != nil) != isHash {
			t.Errorf("%s: %v", entry, err)
		}
		if _, err := f.HashAll(HashOptions{Iterations: 1, AssumePlain: true}); err != nil || strings.Contains(string(f.Bytes()), entry) {
			t.Errorf("%s as plain text: %v", entry, err)
		}
	}
}
