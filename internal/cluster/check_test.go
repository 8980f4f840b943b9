package cluster

import (
	"context"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
)

// If one node cannot reach another at its announced address, the join names that node and the
// remedy, and changes nothing.
func TestJoinChecksBothDirections(t *testing.T) {
	plain := func(listens string) string { return listens }
	third := start(t, "x@127.0.0.1", cookie)
	for what, announced := range map[string]func(string) string{
		"closed port":    func(string) string { return "127.0.0.1:1" },
		"another's port": func(string) string { return third.cfg.Address },
	} {
		for _, joins := range []bool{true, false} {
			to, from := announced, plain
			if joins {
				to, from = plain, announced
			}
			a, b := startAt(t, "a@127.0.0.1", cookie, to), startAt(t, "b@127.0.0.1", cookie, from)
			bad := a
			if joins {
				bad = b
			}
			err := b.join(t, a)
			if apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE || !strings.Contains(err.Error(), bad.cfg.Address) || !strings.Contains(err.Error(), "cluster.announced_address") || !strings.Contains(err.Error(), bad.name) {
				t.Errorf("%s, joins %v: %v", what, joins, err)
			}
			for _, n := range []*node{a, b} {
				if len(n.meta.Members()) != 1 {
					t.Errorf("%s, joins %v: %s has other members", what, joins, n.name)
				}
				if _, err := n.meta.SetRoutes(context.Background(), "", []string{"f"}, meta.Options{}); err != nil {
					t.Errorf("%s, joins %v: %s cannot write any more: %v", what, joins, n.name, err)
				}
				n.stop()
			}
		}
	}
}
