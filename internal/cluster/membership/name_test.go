package membership

import (
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

func TestParseNode(t *testing.T) {
	for _, c := range []struct{ in, name, address string }{
		{"VerneMQ@192.168.100.124", "VerneMQ@192.168.100.124", "192.168.100.124:44053"},
		{"n1@host:4405", "n1@host", "host:4405"},
		{"n1@[::1]:4405", "n1@::1", "[::1]:4405"},
		{"n1@::1", "n1@::1", "[::1]:44053"},
		{"a@b@c", "a@b@c", "c:44053"},
	} {
		name, address, err := ParseNode(c.in)
		if err != nil || name != c.name || address != c.address {
			t.Errorf("%q: %q %q %v, want %q %q", c.in, name, address, err, c.name, c.address)
		}
	}
	for _, in := range []string{"", "host", "@host", "name@", "name@host:", "name@:1"} {
		if _, _, err := ParseNode(in); apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_BAD_NODE_NAME {
			t.Errorf("%q: %v", in, err)
		}
	}
}

// A name that two members have selects neither of them, so that a removal cannot hit the wrong
// one.
func TestFindMember(t *testing.T) {
	a := &state.Member{ID: 0xa, Name: "a@h", Address: "h:1"}
	twin := &state.Member{ID: 0xb, Name: "a@h", Address: "h:2"}
	b := &state.Member{ID: 0xc, Name: "b@h", Address: "h:3"}
	for text, want := range map[string]*state.Member{
		"b@h": b, "b@h:3": b, "b@h:44053": b, "a@h:1": a, "a@h:2": twin, "000000000000000b": twin,
		"a@h": nil, "a@h:3": nil, "c@h": nil, "": nil, "000000000000000d": nil,
	} {
		got, err := findMember([]*state.Member{a, twin, b}, text)
		if got != want || (err == nil) != (want != nil) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
		if strings.HasPrefix(text, "a@") && want == nil && !strings.Contains(err.Error(), "node=000000000000000a") {
			t.Errorf("%q: the refusal does not say how to name one of them: %v", text, err)
		}
	}
}
