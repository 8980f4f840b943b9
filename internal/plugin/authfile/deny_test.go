package authfile

import (
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestDenyLines(t *testing.T) {
	for _, c := range []struct {
		line, id, group, filter string
		all, some               bool
	}{
		{"topic deny a/#", "c", "", "a", true, true},
		{"topic deny a/+", "c", "g", "a/+", true, true},
		{"topic deny a/+", "c", "", "a/#", false, true},
		{"topic deny a/b", "c", "", "+/c", false, false},
		{"topic deny #", "c", "", "$SYS/a", true, true},
		{"topic deny $SYS/#", "c", "", "#", false, false},
		{"topic deny $share/g/a", "c", "g", "a", true, true},
		{"topic deny $share/g/a", "c", "g", "#", false, true},
		{"topic deny $share/g/a", "c", "h", "a", false, false},
		{"topic deny $share/+/a", "c", "", "a", false, false},
		{"topic deny $queue/a", "c", "$queue", "a", true, true},
		{"deny topic read a/+", "c", "", "a/#", false, true},
		{"deny topic write a/+", "c", "", "a/#", false, false},
		{"pattern deny %c/key", "c", "", "cd/key", false, false},
		{"pattern deny %c/key", "c/d", "", "c/d/key", true, true},
		{"pattern deny %c/key", "$c", "", "$c/key", true, true},
	} {
		lines, err := ParseACL("acl", []byte(c.line))
		if err != nil {
			t.Fatal(err)
		}
		if all, some := lines[0].CompareDenied(&hook.Client{ID: message.SessionID{ClientID: c.id}}, false, c.group, c.filter); all != c.all || some != c.some {
			t.Errorf("%+v: got %v, %v", c, all, some)
		}
	}
}

func TestDenyPatternWarnsAboutTopicLine(t *testing.T) {
	r, err := parseRules("acl", []byte("pattern deny a/%u\nuser ann\ntopic b/#\ntopic a/#"))
	if err != nil || !strings.Contains(strings.Join(r.listWarnings(), "\n"), "overrides line 4") {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestDenyPrefix(t *testing.T) {
	type result struct{ read, write bool }
	ann := &hook.Client{Username: "ann", HasUsername: true}
	for text, want := range map[string]result{
		"deny topic read a/#":                {read: true},
		"DENY\tTopic\tWrite\ta/+ # note":     {write: true},
		"deny topic a/#":                     {true, true},
		"deny topic readwrite a/#":           {true, true},
		"deny pattern write a/%u":            {write: true},
		"user ann\ndeny topic read a/ann":    {read: true},
		"user bob\ndeny topic read a/ann":    {},
		"deny topic read #\ntopic write a/#": {read: true},
	} {
		r, err := parseRules("acl", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		got := result{r.DeniesRead(ann, "", "a/ann"), r.DeniesWrite(ann, "a/ann")}
		if got != want || r.AppliesTo(ann) != want.read || r.allowsFilter(ann, "a/ann") || len(r.listWarnings()) > 0 {
			t.Errorf("%q: got %+v with the warnings %q", text, got, r.listWarnings())
		}
	}
	for _, text := range []string{"deny", "deny write a", "deny user ann", "deny topic", "deny topic write", "deny pattern read dev-%u"} {
		if lines, err := ParseACL("acl", []byte(text)); err == nil {
			t.Errorf("%q was parsed as %+v", text, lines)
		}
	}
}

func TestOneWayDenyMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"topic deny write a":                             `"deny topic write FILTER"`,
		"topic deny-read a":                              `"deny topic write FILTER"`,
		"deny topic write $queue/a":                      "has no effect",
		"topic write a/b\ndeny topic write a/#":          `the deny rule on "a/#" overrides it`,
		"topic a\ndeny topic write a\ndeny topic read +": `the deny rule on "a" overrides it`,
		"topic readwrite a/b\ndeny topic write a/#":      "",
		"deny topic write #\nuser ann\ntopic read a/#":   "",
	} {
		r, err := parseRules("acl", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(r.listWarnings(), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got the warnings %q, want %q", text, got, want)
		}
	}
}

func TestErrorNamesInvisibleSeparator(t *testing.T) {
	for _, text := range []string{"topic\u00a0a", "deny topic\u00a0read a"} {
		if _, err := ParseACL("acl", []byte(text)); err == nil || !strings.Contains(err.Error(), "U+00A0") {
			t.Errorf("%q: %v", text, err)
		}
	}
}
