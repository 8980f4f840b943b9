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

// delayedProbes delays the answers to the probes of a node.
type delayedProbes struct {
	answered chan struct{} // closed when the first answer is delayed
	release  chan struct{}
	once     sync.Once
}

// wrapDial makes the connections of a node hold their answers.
func (h *delayedProbes) wrapDial(c *Config) {
	dial := c.Dial
	c.Dial = func(ctx context.Context, id message.NodeID) (grpc.ClientConnInterface, error) {
		conn, err := dial(ctx, id)
		return delayedProbeConn{conn, h}, err
	}
}

type delayedProbeConn struct {
	grpc.ClientConnInterface
	delayed *delayedProbes
}

func (c delayedProbeConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
	if r, ok := args.(*metapb.ControlRequest); ok && r.GetProbe() != nil && err == nil {
		c.delayed.once.Do(func() { close(c.delayed.answered) })
		<-c.delayed.release
	}
	return err
}

// TestOutdatedProbeAnswer: a node that was given up asks whether it is a member, and joins again
// before the answer arrives. The answer must not stop it.
func TestOutdatedProbeAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := recoverWithoutSecond(t)
		delayed := &delayedProbes{answered: make(chan struct{}), release: make(chan struct{})}
		b.start(delayed.wrapDial)
		if err := b.store.GiveUp(); err != nil {
			t.Fatal(err)
		}
		<-delayed.answered
		b.join(t, a)
		close(delayed.release)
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
