package peer

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A member that restarts at another address is dialled there as soon as it has connected. A leader
// may need that link before the metadata can be corrected.
func TestMovedMemberIsDialledWhereItIs(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		const moved = "elsewhere:44053"
		one := startPort(t, f, 1, func(c *testConfig) { c.Receiver = newInbox() })
		two := startPort(t, f, 2, func(c *testConfig) { c.Receiver, c.Identity.Address = newInbox(), moved })
		one.SetMembers([]Member{member(1), member(2)})
		pass(time.Second)
		if one.IsUp(2) {
			t.Fatal("reached without having heard of it")
		}
		two.SetMembers([]Member{member(1), member(2)})
		pass(10 * time.Second)
		if !one.IsUp(2) || !two.IsUp(1) {
			t.Fatalf("up: %v %v", one.IsUp(2), two.IsUp(1))
		}
		if a, id := one.resolveTarget(nodeAddr(2)); a != moved || id != 2 {
			t.Errorf("the former address leads to %s, node %v", a, id)
		}
		for n, want := range map[message.NodeID]string{1: nodeAddr(1), 2: moved} { // Raft logs a warning for each error
			target, err := one.ServerAddr(raft.ServerID(n.String()))
			if a, _ := one.resolveTarget(string(target)); a != want || err != nil {
				t.Errorf("Raft reaches node %v at %s: %v", n, a, err)
			}
		}
		now := member(2)
		now.Address = moved
		one.SetMembers([]Member{member(1), now})
		pass(time.Second)
		if a, id := one.resolveTarget(moved); a != moved || id != 2 || !one.IsUp(2) {
			t.Errorf("with the members corrected: %s, node %v, up %v", a, id, one.IsUp(2))
		}
		one.SetMembers([]Member{member(1)})
		if _, ok := one.Address(2); ok {
			t.Error("a removed member is remembered")
		}
	})
}
