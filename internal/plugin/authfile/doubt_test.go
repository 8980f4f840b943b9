package authfile

import (
	"strings"
	"testing"
)

func TestDoubtfulACLLines(t *testing.T) {
	for text, want := range map[string]string{
		"user admin\npattern readwrite #": "line 2 of the ACL file: a pattern line applies to all clients",
		"pattern write dev-%u/#":          "whole topic level",
		"topic rw plant/#":                `"rw" is not read`,
		"user ann #note\ntopic a":         "to begin a comment",
		"pattern a/${username}":           "${username} is literal",
		"topic a/%c":                      "write pattern instead",
		"user a\u00a0b\ntopic a":          "U+00A0",
		"user a b # note\ntopic read a b\ntopic a/b c\ntopic a # note\npattern d/%u": "",
	} {
		r, err := parseRules("acl", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if got := r.warning(); !strings.Contains(got, want) || want == "" && got != "" {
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
