package meta

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// heldProbes delays the answers to the probes of a node.
type heldProbes struct {
	answered chan struct{} // closed when the first answer is held
	release  chan struct{}
	once     sync.Once
}

// wrapDial makes the connections of a node hold their answers.
func (h *heldProbes) wrapDial(c *Config) {
	dial := c.Dial
	c.Dial = func(ctx context.Context, id message.NodeID) (grpc.ClientConnInterface, error) {
		conn, err := dial(ctx, id)
		return heldProbeConn{conn, h}, err
	}
}

type heldProbeConn struct {
	grpc.ClientConnInterface
	held *heldProbes
}

func (c heldProbeConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
	if r, ok := args.(*metapb.ControlRequest); ok && r.GetProbe() != nil && err == nil {
		c.held.once.Do(func() { close(c.held.answered) })
		<-c.held.release
	}
	return err
}

// TestOutdatedProbeAnswer: a node that was given up asks whether it is a member, and joins again
// before the answer arrives. The answer must not stop it.
func TestOutdatedProbeAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := recoverWithoutSecond(t)
		held := &heldProbes{answered: make(chan struct{}), release: make(chan struct{})}
		b.start(held.wrapDial)
		if err := b.store.GiveUp(); err != nil {
			t.Fatal(err)
		}
		<-held.answered
		b.join(t, a)
		close(held.release)
		synctest.Wait()
		select {
		case <-b.removed:
			t.Fatal("the node concluded from an answer from before its join that it was removed")
		default:
		}
	})
}

// TestRemovedWhileDown: a node that was removed while it was down learns that from a probe.
func TestRemovedWhileDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 3)
		lead := leaderOf(t, nodes)
		gone := nodes[2]
		if gone == lead {
			gone = nodes[1]
		}
		gone.crash()
		if err := lead.store.RemoveMember(t.Context(), gone.id); err != nil {
			t.Fatal(err)
		}
		gone.start()
		select {
		case <-gone.removed:
		case <-time.After(20 * time.Second):
			t.Fatal("the node did not learn that it was removed")
		}
	})
}
