package callheader

import (
	"net/http"
	"testing"
)

func TestReadJobKey(t *testing.T) {
	for _, c := range []struct {
		header       []string
		inBody, want string
		fails        bool
	}{
		{},
		{inBody: "a", want: "a"},
		{header: []string{"a"}, want: "a"},
		{header: []string{`"a"`}, inBody: "a", want: "a"},
		{header: []string{`"`}, want: `"`},
		{header: []string{`"a\"b"`}, want: `a"b`},
		{header: []string{""}, fails: true},
		{header: []string{"a"}, inBody: "b", fails: true},
		{header: []string{"a", "b"}, fails: true},
	} {
		got, err := ReadJobKey(http.Header{IdempotencyKey: c.header}, c.inBody)
		if got != c.want || (err != nil) != c.fails {
			t.Errorf("header %q and %q in the body: got %q, %v", c.header, c.inBody, got, err)
		}
	}
}
