package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A forced recovery (recover.go) leaves unreachable members behind. When they return, both sides have different
// generations of one cluster. This file decides which side gives way. Nothing is merged before a join.

// Times of nodes that are of another generation.
const (
	separatedTick     = 100 * time.Millisecond
	calmSeparatedTick = 500 * time.Millisecond // while there is no such node
	separatedAgain    = 5 * time.Second        // until one is asked again
	separatedTimeout  = 2 * time.Second
	// separatedRetry is the pause after a node could be reached but not answer, as during its recovery.
	// It is far below netsplit_grace, after which the new generation declares a member down that
	// does not follow.
	separatedRetry = 250 * time.Millisecond
)

// separatedNode is a node that a forced recovery has separated from the cluster.
type separatedNode struct {
	peer.Identity
	kind pb.PartingKind
}

// separatedState holds the known nodes of other generations.
type separatedState struct {
	recovering atomic.Bool // this node begins a new generation

	mu    sync.Mutex // guards what follows
	nodes map[message.NodeID]separatedNode
	dueAt map[message.NodeID]time.Time // when a node is to be asked next
	// answeredAt is when a node last answered such a question.
	answeredAt map[message.NodeID]time.Time
	// successors are the members of the cluster that was recovered without this node, while it is given up.
	successors []peer.Member
}

// isDue reports whether a node has to be asked now.
func (p *separatedState) isDue(id message.NodeID, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !now.Before(p.dueAt[id])
}

// planQuery sets the time at which a node is asked next.
func (p *separatedState) planQuery(id message.NodeID, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dueAt[id] = at
}

// recordAnswer records that a node has just answered.
func (p *separatedState) recordAnswer(id message.NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answeredAt[id] = time.Now()
}

// isAnswering reports whether a node has answered the last question. There is no link to it that could show that it runs.
func (p *separatedState) isAnswering(id message.NodeID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.answeredAt[id]) < separatedAgain+separatedTimeout
}

// add stores a node and reports whether it is new, has restarted or is of another kind.
func (p *separatedState) add(remote peer.Identity, kind pb.PartingKind) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.nodes[remote.Node]
	p.nodes[remote.Node] = separatedNode{remote, kind}
	return old.Incarnation != remote.Incarnation || old.kind != kind
}

func (p *separatedState) forget(id message.NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.nodes, id)
}

// separatedNodes returns the nodes separated from this one's cluster, ordered by name.
func (c *Cluster) separatedNodes() (out []*pb.PartedNode) {
	c.separated.mu.Lock()
	defer c.separated.mu.Unlock()
	if c.cfg.Meta.IsGivenUp() {
		_, g := c.cfg.Meta.View().Cluster()
		p := &pb.PartedNode{Node: c.cfg.Name, Kind: pb.PartingKind_PARTING_KIND_GIVEN_UP, Generation: g.Number}
		if len(c.separated.successors) > 0 {
			p.DiscoveryNode = discoveryName(c.separated.successors[0].Name, c.separated.successors[0].Address)
		}
		return []*pb.PartedNode{p}
	}
	for id, n := range c.separated.nodes {
		if _, member := c.cfg.Meta.Member(id); !member {
			out = append(out, &pb.PartedNode{Node: n.Name, Kind: n.kind, Generation: n.Generation.Number, DiscoveryNode: discoveryName(c.cfg.Name, c.cfg.Address)})
		}
	}
	slices.SortFunc(out, func(a, b *pb.PartedNode) int { return strings.Compare(a.GetNode(), b.GetNode()) })
	return out
}

// discoveryName returns the argument with which a join names a node.
func discoveryName(name, address string) string {
	short, _, _ := strings.Cut(name, "@")
	return short + "@" + strings.TrimSuffix(address, ":"+DefaultPort)
}

// watchSeparated asks nodes of other generations for the standing of this node.
func (c *Cluster) watchSeparated() {
	if c.cfg.Meta.IsGivenUp() {
		c.refuseClients()
	}
	for wait := separatedTick; cadence.Sleep(c.ctx, wait); {
		candidates := c.separatedCandidates()
		if wait = separatedTick; len(candidates) == 0 {
			wait = calmSeparatedTick
		}
		for _, m := range candidates {
			if now := time.Now(); m.ID != c.cfg.Self && c.separated.isDue(m.ID, now) {
				c.separated.planQuery(m.ID, now.Add(separatedAgain))
				c.node.Go(func() { c.queryStanding(m) })
			}
		}
	}
}

// separatedCandidates returns the nodes that are or may be of another generation: members that refuse
// links for that reason, the successors of this node's cluster, and members that were given up. A node may be
// there several times, first with its latest address.
func (c *Cluster) separatedCandidates() (out []peer.Member) {
	for _, id := range c.cfg.Port.OtherGeneration() {
		if m, ok := c.cfg.Meta.Member(id); ok {
			address, _ := c.cfg.Port.Address(id)
			out = append(out, peer.Member{ID: id, Name: m.Name, Address: address})
		}
	}
	if c.cfg.Meta.IsGivenUp() {
		c.separated.mu.Lock()
		out = append(out, c.separated.successors...)
		c.separated.mu.Unlock()
	}
	members := c.cfg.Meta.Members()
	for _, p := range c.cfg.Meta.View().GenerationEnds() {
		for _, m := range p.GetGone() {
			if !slices.ContainsFunc(members, func(o *state.Member) bool { return o.Address == m.GetAddress() }) {
				out = append(out, peer.Member{ID: message.NodeID(m.GetId()), Name: m.GetName(), Address: m.GetAddress()})
			}
		}
	}
	return out
}

// queryStanding asks a node for the standing of this one, if it is reachable.
func (c *Cluster) queryStanding(m peer.Member) {
	ctx, cancel := context.WithTimeout(c.ctx, separatedTimeout)
	defer cancel()
	asked := c.cfg.Port.Identity().Generation
	conn, remote, err := c.cfg.Port.DialAddress(ctx, m.Address)
	if err != nil {
		return
	}
	defer conn.Close()
	cluster, _ := c.cfg.Meta.View().Cluster()
	if remote.Node != m.ID || remote.Cluster != cluster {
		c.separated.forget(m.ID)
		return
	}
	resp, err := c.askStanding(ctx, clusterpb.NewClusterServiceClient(conn))
	if err != nil {
		c.separated.planQuery(m.ID, time.Now().Add(separatedRetry))
		return
	}
	c.separated.recordAnswer(m.ID)
	if c.cfg.Port.Identity().Generation == asked { // otherwise this node has joined meanwhile, and the answer is out of date
		c.applyStanding(remote, resp)
	}
}

func (c *Cluster) askStanding(ctx context.Context, client clusterpb.ClusterServiceClient) (*clusterpb.RecognizeResponse, error) {
	at := c.cfg.Meta.LastAppliedEntry()
	return client.Recognize(ctx, &clusterpb.RecognizeRequest{Applied: &clusterpb.Position{Term: at.Term, Index: at.Index}})
}

// applyStanding changes the state of this node according to its standing.
func (c *Cluster) applyStanding(remote peer.Identity, r *clusterpb.RecognizeResponse) {
	theirs := message.Generation{Number: r.GetGeneration(), Random: r.GetGenerationId()}
	switch {
	case r.GetStanding() == clusterpb.Standing_STANDING_GIVEN_UP:
		c.endService(remote, r)
	case r.GetStanding() == clusterpb.Standing_STANDING_BEHIND:
		// The cluster was recovered with this node as a member. Its leader accepts this node, and sends the
		// missing metadata, once this node has the same generation.
		c.log.Warn("another node has recovered the cluster by force; this node joins the recovered cluster",
			"generation", theirs.Number, "node", remote.Name)
		id := c.cfg.Port.Identity()
		id.Generation = theirs
		c.cfg.Port.SetIdentity(id)
	case r.GetStanding() == clusterpb.Standing_STANDING_STRANGER && !c.cfg.Meta.View().HasFormerGeneration(theirs):
		if c.separated.add(remote, pb.PartingKind_PARTING_KIND_DIVERGED) {
			c.log.Warn("a former member was recovered by force on its own, and now forms a second cluster; "+
				"the two clusters stay separate until you merge them with `cluster join`", "node", remote.Name, "generation", remote.Generation.Number)
		}
	}
}

// endService takes this node out of service until its next join, because the cluster was recovered
// without it.
func (c *Cluster) endService(by peer.Identity, r *clusterpb.RecognizeResponse) {
	c.separated.mu.Lock()
	// The member that has answered comes first, because cluster show recommends a join to the first one.
	others := slices.DeleteFunc(peerMembers(r.GetMembers()), func(m peer.Member) bool { return m.ID == by.Node })
	c.separated.successors = append([]peer.Member{{ID: by.Node, Name: by.Name, Address: by.Address}}, others...)
	c.separated.mu.Unlock()
	if c.cfg.Meta.IsGivenUp() {
		return
	}
	if err := c.cfg.Meta.GiveUp(); err != nil {
		c.log.Error("could not record that a forced recovery removed this node from the cluster", "error", err)
		return
	}
	c.log.Error("a forced recovery removed this node from the cluster, so the node refuses clients until it joins again",
		"generation", r.GetGeneration(), "join", "mqadmin cluster join discovery-node="+discoveryName(by.Name, by.Address))
	c.refuseClients()
}

// refuseClients closes all connections and accepts no new ones.
func (c *Cluster) refuseClients() {
	c.cordoned.Store(true)
	c.cfg.Listeners.Suspend()
	o := session.DisconnectOptions{Reason: useAnotherServer, ServerReference: c.serverReference()}
	for _, i := range c.onlineSessions() {
		c.cfg.Sessions.Disconnect(i.ID, o)
	}
}

// Recognize returns the standing of a node of another generation. If the node was given up, this
// cluster begins to fetch the messages for its sessions from it.
func (s *service) Recognize(ctx context.Context, req *clusterpb.RecognizeRequest) (*clusterpb.RecognizeResponse, error) {
	remote, c := local.Caller(ctx), s.c
	if c.separated.recovering.Load() { // the metadata log is about to change
		return nil, local.ToStatus(c.changeRunningError())
	}
	v := c.cfg.Meta.View()
	cluster, own := v.Cluster()
	last := c.cfg.Meta.LastEntry()
	resp := &clusterpb.RecognizeResponse{
		Generation: own.Number, GenerationId: own.Random, Last: &clusterpb.Position{Term: last.Term, Index: last.Index},
		Members: c.describeMembers(),
	}
	_, member := c.cfg.Meta.Member(remote.Node)
	switch {
	case remote.Cluster != cluster:
		return nil, local.ToStatus(apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, remote.Name+" belongs to another cluster"))
	case remote.Generation == own:
		resp.Standing = clusterpb.Standing_STANDING_SAME
	case !v.HasFormerGeneration(remote.Generation):
		resp.Standing = clusterpb.Standing_STANDING_STRANGER
	case member && c.cfg.Meta.HasEntry(meta.Position{Term: req.GetApplied().GetTerm(), Index: req.GetApplied().GetIndex()}):
		resp.Standing = clusterpb.Standing_STANDING_BEHIND
	default:
		resp.Standing = clusterpb.Standing_STANDING_GIVEN_UP
		if c.separated.add(remote, pb.PartingKind_PARTING_KIND_GIVEN_UP) {
			c.log.Info("a node that was removed by a forced recovery has returned; fetching the messages that it still holds for sessions on this node",
				"node", remote.Name)
			c.cfg.Port.AllowCalls(peer.Member{ID: remote.Node, Name: remote.Name, Address: remote.Address})
			c.node.AddTask(func() { c.receiver.FetchFrom(remote.Node) })
		}
	}
	return resp, nil
}

// checkGeneration refuses a join within one cluster, unless this node is of another generation and
// gives up its own.
func (c *Cluster) checkGeneration(ctx context.Context, client clusterpb.ClusterServiceClient, remote peer.Identity, other *clusterpb.DescribeResponse) error {
	v := c.cfg.Meta.View()
	cluster, own := v.Cluster()
	theirs := message.Generation{Number: other.GetGeneration(), Random: other.GetGenerationId()}
	switch {
	case message.ClusterID(other.GetCluster()) != cluster:
		return nil
	case theirs == own:
		return apierror.New(pb.ErrorReason_ERROR_REASON_ALREADY_MEMBER, fmt.Sprintf("%s and %s are already members of the same cluster", c.cfg.Name, remote.Name))
	case v.HasFormerGeneration(theirs):
		return apierror.New(pb.ErrorReason_ERROR_REASON_DIVERGED, fmt.Sprintf("a forced recovery removed node %s from this cluster; "+
			"run the join on that node instead: mqadmin cluster join discovery-node=%s", remote.Name, discoveryName(c.cfg.Name, c.cfg.Address)))
	}
	r, err := c.askStanding(ctx, client)
	if err != nil {
		return fmt.Errorf("could not ask node %s whether this node is a member of its cluster: %w", remote.Name, local.FromStatus(remote.Name, err))
	}
	c.applyStanding(remote, r)
	return nil
}
