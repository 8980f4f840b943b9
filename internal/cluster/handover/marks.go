package handover

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Streams sends and awaits marks in the streams of messages between nodes. Implemented by
// router.Router.
type Streams interface {
	// AwaitSent returns when every message that this node matched before index is in its queues or on
	// its links.
	AwaitSent(ctx context.Context, index uint64) error
	// SendMark sends a mark of index to a node, behind all messages of AwaitSent.
	SendMark(ctx context.Context, to message.NodeID, index uint64) error
	// LastMark returns the index of the last mark from a node.
	LastMark(node message.NodeID) uint64
	// AwaitMark waits for a mark of index or later from a node.
	AwaitMark(ctx context.Context, node message.NodeID, index uint64) error
}

// markTimeout limits one wait for the marks of all members; callers with more time repeat it.
const markTimeout = 500 * time.Millisecond

// retryMark is the pause before a member that has refused is asked again.
const retryMark = 20 * time.Millisecond

// awaitMarks waits until no message that was matched before index can reach this node, whichever node
// published it. A mark of an index follows, on the link from a member, all messages that the member
// matched before that index. The result is receiving while a reachable member has not sent it, spooled
// if only the absent members lack it, and otherwise deleted.
func (c *Config) awaitMarks(ctx context.Context, index uint64) (result sourceState, absent []string) {
	if index == 0 {
		return deleted, nil // matched without quorum: such messages have no order to wait for
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	if c.Streams.AwaitSent(ctx, index) != nil {
		return receiving, nil
	}
	var wg sync.WaitGroup
	var isMissing atomic.Bool
	for _, member := range c.Metadata.Members() {
		switch {
		case member.ID == c.Self || c.Streams.LastMark(member.ID) >= index:
		case !c.IsUp(member.ID):
			absent = append(absent, member.Name)
		default:
			wg.Go(func() {
				if c.requestMark(ctx, member.ID, index) != nil {
					isMissing.Store(true)
				}
			})
		}
	}
	wg.Wait()
	switch {
	case isMissing.Load():
		return receiving, nil
	case len(absent) > 0:
		return spooled, absent
	}
	return deleted, nil
}

// requestMark asks a member for a mark and waits until the mark arrives. It asks again until ctx ends, because
// the member may be starting.
func (c *Config) requestMark(ctx context.Context, node message.NodeID, index uint64) error {
	for {
		_, err := c.Client(node).Mark(ctx, &clusterpb.MarkRequest{Index: index})
		if err == nil {
			err = c.Streams.AwaitMark(ctx, node, index)
		}
		if err == nil || !cadence.Sleep(ctx, retryMark) {
			return err
		}
	}
}
