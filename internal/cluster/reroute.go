package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file empties the spools for nodes that are not members: nodes that were removed, and nodes that got another id
// when their metadata was wiped.

// Spools has the frames that wait for other nodes. Implemented by spool.Spool.
type Spools interface {
	peer.Spool
	// Nodes lists the nodes for which frames wait.
	Nodes() ([]message.NodeID, error)
}

const (
	// reroutePage is the number of frames that are delivered at the same time.
	reroutePage = 256
	// reroutePause is the shortest pause between two passes over a spool.
	reroutePause = time.Second
	// restPerFrame lengthens that pause for each frame that stays. Frames may wait for their sessions for ever, and
	// reading them again must not keep a core busy. The duration of a pass would include its waits for other nodes.
	restPerFrame = 200 * time.Microsecond
)

// rerouteLeftovers empties the spools of all nodes that are not members, in the background.
func (c *Cluster) rerouteLeftovers() {
	for !c.startRerouting() {
		if !cadence.Sleep(c.ctx, reroutePause) {
			return
		}
	}
}

// startRerouting is one attempt of rerouteLeftovers. It is also called periodically, because a store that waits for its
// second copy can finish writing a frame long after the frame's node was removed.
func (c *Cluster) startRerouting() bool {
	nodes, err := c.cfg.Spool.Nodes()
	if err != nil {
		c.log.Warn("could not list the disk buffers (spools) that hold messages for other nodes; trying again", "error", err)
	}
	for _, node := range nodes {
		c.wg.Go(func() { c.rerouteSpool(node) })
	}
	return err == nil
}

// rerouteSpool gives the messages that wait for a node to the present owners of their sessions. It returns when
// the spool is empty, or when the node is a member, whose link sends them.
func (c *Cluster) rerouteSpool(gone message.NodeID) {
	if _, isRunning := c.rerouting.LoadOrStore(gone, nil); isRunning {
		return
	}
	defer c.rerouting.Delete(gone)
	var last reroutePass
	for isFirst, wasEmpty := true, false; ; isFirst = false {
		if _, isMember := c.cfg.Meta.Member(gone); isMember {
			return
		}
		pass, err := c.rerouteOnce(gone)
		switch {
		case c.ctx.Err() != nil:
			return
		case err != nil:
			c.log.Debug("messages that were stored on disk for a removed node cannot be delivered yet", "node", gone.String(), "reason", err)
		case pass == reroutePass{} && wasEmpty: // the second look finds frames that the closing link was still spooling
			return
		case pass.delivered > 0, pass.waiting > 0 && (isFirst || pass.waiting != last.waiting):
			c.log.Info("forwarding the messages that were stored on disk for a removed node to the nodes that now own its sessions",
				"node", gone.String(), "delivered", pass.delivered, "waiting", pass.waiting)
		}
		if wasEmpty = err == nil && pass.waiting == 0; err == nil {
			last = pass
		}
		pause := reroutePause
		if pass.delivered == 0 {
			pause = max(pause, restPerFrame*time.Duration(pass.waiting))
		}
		if !cadence.Sleep(c.ctx, pause) {
			return
		}
	}
}

// reroutePass has the numbers of frames that one pass over a spool has deleted and kept.
type reroutePass struct{ delivered, waiting int }

// checkReroutable returns an error if the metadata does not say yet where the sessions of a former member are.
func (c *Cluster) checkReroutable(gone message.NodeID) error {
	if st := c.cfg.Meta.Status(); !st.Quorum || st.Provisional || st.Merging {
		return errors.New("the leader has not yet confirmed that this node's metadata is up to date")
	}
	if _, isMember := c.cfg.Meta.Member(gone); isMember {
		return errors.New("the removed node has joined the cluster again")
	}
	return nil
}

func (c *Cluster) rerouteOnce(gone message.NodeID) (pass reroutePass, err error) {
	for from := uint64(0); ; {
		page, err := c.cfg.Spool.Read(gone, from, reroutePage)
		if err != nil || len(page) == 0 {
			return pass, err
		}
		if err := c.checkReroutable(gone); err != nil {
			return pass, err
		}
		if from == 0 && c.ownsSessions(gone) { // later messages would overtake those for a session without an owner
			return pass, errors.New("some sessions have not been assigned to another node yet")
		}
		if err := c.reroutePage(gone, page, &pass); err != nil {
			return pass, err
		}
		from = page[len(page)-1].Seq + 1
	}
}

// ownsSessions reports whether a node is the owner of any session, or its stand-in is about to read the spool for one.
func (c *Cluster) ownsSessions(node message.NodeID) bool {
	hasReplica := c.hasReplica(node)
	for s := range c.cfg.Meta.Sessions {
		if s.Owner == node || hasReplica && s.AwaitsNode(node) && (s.Owner == c.cfg.Self || c.cfg.Port.IsUp(s.Owner)) {
			return true
		}
	}
	return false
}

// rerouted is the outcome for one record of a spool. rest is nil if nothing of it has to stay.
type rerouted struct {
	seq         uint64
	frame, rest peer.Frame
}

// reroutePage delivers a page of a spool, and removes from the spool what was delivered.
func (c *Cluster) reroutePage(gone message.NodeID, page []peer.Spooled, pass *reroutePass) error {
	outcomes, err := c.deliverSpooled(gone, page)
	if err != nil {
		return err
	}
	for _, o := range outcomes {
		if _, isMark := o.frame.(*peer.Mark); o.rest == nil && !isMark {
			pass.delivered++
		} else if o.rest != nil {
			pass.waiting++
		}
	}
	if pass.waiting == 0 {
		return c.cfg.Spool.Truncate(gone, page[len(page)-1].Seq)
	}
	stored, replaced := make(chan error, len(outcomes)), 0
	for _, o := range outcomes {
		if _, isMark := o.frame.(*peer.Mark); isMark || o.rest == o.frame {
			continue
		}
		if o.rest == nil {
			o.rest = &peer.Mark{} // has no effect
		}
		replaced++
		c.cfg.Spool.Replace(gone, o.seq, peer.EncodeSpooled(o.rest), func(err error) { stored <- err })
	}
	errs, err := collect(c.ctx, stored, replaced)
	if err := errors.Join(append(errs, err)...); err != nil {
		return fmt.Errorf("could not remove delivered messages from the disk buffer (spool): %w", err)
	}
	return nil
}

// deliverSpooled delivers a page of spooled frames, and waits for all outcomes.
func (c *Cluster) deliverSpooled(gone message.NodeID, page []peer.Spooled) ([]rerouted, error) {
	_, wasMember := c.cfg.Meta.View().Origin(gone)
	outcomes := make(chan rerouted, len(page))
	for _, s := range page {
		f, err := peer.DecodeSpooled(s)
		if err != nil {
			c.log.Error("a message that was stored on disk for another node cannot be read and is lost", "node", gone.String(), "error", err)
			outcomes <- rerouted{seq: s.Seq}
			continue
		}
		c.cfg.Router.Reroute(gone, f, !wasMember, func(rest peer.Frame) { outcomes <- rerouted{s.Seq, f, rest} })
	}
	return collect(c.ctx, outcomes, len(page))
}

// awaitSpoolsSent waits until no message is spooled on this node, which is about to leave with its disk.
func (c *Cluster) awaitSpoolsSent(ctx context.Context) error {
	var node message.NodeID
	var err error
	if cadence.Await(ctx, electionPoll, func() bool { node, err = c.findSpooled(); return node == 0 && err == nil }) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("could not read the messages that node %s has stored on disk for other nodes: %w", c.cfg.Name, err)
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, fmt.Sprintf(
		"node %s still has undelivered messages for %s; start the destination node or remove it from the cluster, and repeat the command",
		c.cfg.Name, c.nameOf(node)))
}

// findSpooled returns a member for which a message is spooled, or 0.
func (c *Cluster) findSpooled() (message.NodeID, error) {
	nodes, err := c.cfg.Spool.Nodes()
	for _, node := range nodes {
		if _, wasMember := c.cfg.Meta.View().Origin(node); !wasMember {
			continue // the frames of a former cluster may wait for ever
		}
		if has, err := c.hasSpooledMessage(node); has || err != nil {
			return node, err
		}
	}
	return 0, err
}

// hasSpooledMessage reports whether the spool for a node has other frames than marks.
func (c *Cluster) hasSpooledMessage(node message.NodeID) (bool, error) {
	for from := uint64(0); ; {
		page, err := c.cfg.Spool.Read(node, from, reroutePage)
		if err != nil || len(page) == 0 {
			return false, err
		}
		for _, s := range page {
			f, err := peer.DecodeSpooled(s)
			if _, isMark := f.(*peer.Mark); err == nil && !isMark {
				return true, nil
			}
		}
		from = page[len(page)-1].Seq + 1
	}
}

// collect receives n values, unless ctx ends before.
func collect[T any](ctx context.Context, from <-chan T, n int) ([]T, error) {
	values := make([]T, 0, n)
	for range n {
		select {
		case v := <-from:
			values = append(values, v)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return values, nil
}
