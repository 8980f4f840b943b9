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
		{"pattern deny %c/key", "c", "", "cd/key", false, false},
		{"pattern deny %c/key", "c/d", "", "c/d/key", true, true},
		{"pattern deny %c/key", "$c", "", "$c/key", true, true},
	} {
		lines, err := ParseACL("acl", []byte(c.line))
		if err != nil {
			t.Fatal(err)
		}
		if all, some := lines[0].CompareDenied(&hook.Client{ID: message.SessionID{ClientID: c.id}}, c.group, c.filter); all != c.all || some != c.some {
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
