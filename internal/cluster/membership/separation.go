package membership

import (
	"context"
	"fmt"
	"maps"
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

// separation handles the members that a forced recovery has left behind. When they return, the two sides have different
// generations of one cluster, and separation decides which side gives way. Nothing is merged before a join.
type separation struct {
	cfg    *Config
	node   *local.Node
	status *Status
	nodes  *separatedNodes
	// isRecovering is set while this node begins a new generation.
	isRecovering atomic.Bool
}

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

// describeNodes returns the nodes separated from this one's cluster, ordered by name.
func (s *separation) describeNodes() (out []*pb.PartedNode) {
	if s.node.Meta.Stage().IsGivenUp() {
		_, g := s.node.Meta.View().Cluster()
		p := &pb.PartedNode{Node: s.node.Name, Kind: pb.PartingKind_PARTING_KIND_GIVEN_UP, Generation: g.Number}
		if successors := s.nodes.listSuccessors(); len(successors) > 0 {
			p.DiscoveryNode = discoveryName(successors[0].Name, successors[0].Address)
		}
		return []*pb.PartedNode{p}
	}
	for _, n := range s.nodes.list() {
		if _, member := s.node.Meta.Member(n.Node); !member {
			out = append(out, &pb.PartedNode{Node: n.Name, Kind: n.kind, Generation: n.Generation.Number, DiscoveryNode: discoveryName(s.node.Name, s.node.Address)})
		}
	}
	slices.SortFunc(out, func(a, b *pb.PartedNode) int { return strings.Compare(a.GetNode(), b.GetNode()) })
	return out
}

// watchNodes asks nodes of other generations for the standing of this node.
func (s *separation) watchNodes() {
	if s.node.Meta.Stage().IsGivenUp() {
		s.refuseClients()
	}
	for wait := separatedTick; cadence.Sleep(s.node.Context(), wait); {
		candidates := s.listCandidates()
		wait = separatedTick
		if len(candidates) == 0 {
			wait = calmSeparatedTick
		}
		for _, m := range candidates {
			if now := time.Now(); m.ID != s.node.Self && s.nodes.isDue(m.ID, now) {
				s.nodes.planQuery(m.ID, now.Add(separatedAgain))
				s.node.Go(func() { s.queryStanding(m) })
			}
		}
	}
}

// listCandidates returns the nodes that are or may be of another generation: members that refuse
// links for that reason, the successors of this node's cluster, and members that were given up. A node may be
// there several times, first with its latest address.
func (s *separation) listCandidates() (out []peer.Member) {
	for _, id := range s.node.Port.OtherGeneration() {
		if m, ok := s.node.Meta.Member(id); ok {
			address, _ := s.node.Port.Address(id)
			out = append(out, peer.Member{ID: id, Name: m.Name, Address: address})
		}
	}
	if s.node.Meta.Stage().IsGivenUp() {
		out = append(out, s.nodes.listSuccessors()...)
	}
	members := s.node.Meta.Members()
	for _, p := range s.node.Meta.View().GenerationEnds() {
		for _, m := range p.GetGone() {
			if !slices.ContainsFunc(members, func(o *state.Member) bool { return o.Address == m.GetAddress() }) {
				out = append(out, peer.Member{ID: message.NodeID(m.GetId()), Name: m.GetName(), Address: m.GetAddress()})
			}
		}
	}
	return out
}

// queryStanding asks a node for the standing of this one, if it is reachable.
func (s *separation) queryStanding(m peer.Member) {
	ctx, cancel := context.WithTimeout(s.node.Context(), s.node.Port.StretchLimit(separatedTimeout))
	defer cancel()
	asked := s.node.Port.Identity().Generation
	conn, remote, err := s.node.Port.DialAddress(ctx, m.Address)
	if err != nil {
		return
	}
	defer conn.Close()
	cluster, _ := s.node.Meta.View().Cluster()
	if remote.Node != m.ID || remote.Cluster != cluster {
		s.nodes.forget(m.ID)
		return
	}
	resp, err := askStanding(ctx, s.node, clusterpb.NewClusterServiceClient(conn))
	if err != nil {
		s.nodes.planQuery(m.ID, time.Now().Add(separatedRetry))
		return
	}
	s.nodes.recordAnswer(m.ID)
	if s.node.Port.Identity().Generation == asked { // otherwise this node has joined meanwhile, and the answer is out of date
		s.applyStanding(remote, resp)
	}
}

func askStanding(ctx context.Context, n *local.Node, client clusterpb.ClusterServiceClient) (*clusterpb.RecognizeResponse, error) {
	at := n.Meta.LastAppliedEntry()
	return client.Recognize(ctx, &clusterpb.RecognizeRequest{Applied: &clusterpb.Position{Term: at.Term, Index: at.Index}})
}

// applyStanding changes the state of this node according to its standing.
func (s *separation) applyStanding(remote peer.Identity, r *clusterpb.RecognizeResponse) {
	theirs := message.Generation{Number: r.GetGeneration(), Random: r.GetGenerationId()}
	switch {
	case r.GetStanding() == clusterpb.Standing_STANDING_GIVEN_UP:
		s.endService(remote, r)
	case r.GetStanding() == clusterpb.Standing_STANDING_BEHIND:
		// The cluster was recovered with this node as a member. Its leader accepts this node, and sends the
		// missing metadata, once this node has the same generation.
		s.node.Log.Warn("another node has recovered the cluster by force; this node joins the recovered cluster",
			"generation", theirs.Number, "node", remote.Name)
		id := s.node.Port.Identity()
		id.Generation = theirs
		s.node.Port.SetIdentity(id)
	case r.GetStanding() == clusterpb.Standing_STANDING_STRANGER && !s.node.Meta.View().HasFormerGeneration(theirs):
		if isNew := s.nodes.add(remote, pb.PartingKind_PARTING_KIND_DIVERGED); isNew {
			s.node.Log.Warn("a former member was recovered by force on its own, and now forms a second cluster; "+
				"the two clusters stay separate until you merge them with `cluster join`", "node", remote.Name, "generation", remote.Generation.Number)
		}
	}
}

// endService takes this node out of service until its next join, because the cluster was recovered
// without it.
func (s *separation) endService(by peer.Identity, r *clusterpb.RecognizeResponse) {
	// The member that has answered comes first, because cluster show recommends a join to the first one.
	others := slices.DeleteFunc(peerMembers(r.GetMembers()), func(m peer.Member) bool { return m.ID == by.Node })
	s.nodes.setSuccessors(append([]peer.Member{{ID: by.Node, Name: by.Name, Address: by.Address}}, others...))
	if s.node.Meta.Stage().IsGivenUp() {
		return
	}
	if err := s.node.Meta.GiveUp(); err != nil {
		s.node.Log.Error("could not record that a forced recovery removed this node from the cluster", "error", err)
		return
	}
	s.node.Log.Error("a forced recovery removed this node from the cluster, so the node refuses clients until it joins again",
		"generation", r.GetGeneration(), "join", "mqadmin cluster join discovery-node="+discoveryName(by.Name, by.Address))
	s.refuseClients()
}

// refuseClients closes all connections and accepts no new ones.
func (s *separation) refuseClients() {
	s.status.suspendService()
	s.cfg.Registry.DisconnectAll(session.DisconnectOptions{Reason: useAnotherServer, ServerReference: serverReference(s.node)})
}

// recognize returns the standing of a node of another generation. If the node was given up, this
// cluster begins to fetch the messages for its sessions from it.
func (s *separation) recognize(remote peer.Identity, req *clusterpb.RecognizeRequest) (*clusterpb.RecognizeResponse, error) {
	if s.isRecovering.Load() { // the metadata log is about to change
		return nil, s.status.changeRunningError()
	}
	v := s.node.Meta.View()
	cluster, own := v.Cluster()
	last := s.node.Meta.LastEntry()
	resp := &clusterpb.RecognizeResponse{
		Generation: own.Number, GenerationId: own.Random, Last: &clusterpb.Position{Term: last.Term, Index: last.Index},
		Members: describeMembers(s.node),
	}
	_, member := s.node.Meta.Member(remote.Node)
	switch {
	case remote.Cluster != cluster:
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, remote.Name+" belongs to another cluster")
	case remote.Generation == own:
		resp.Standing = clusterpb.Standing_STANDING_SAME
	case !v.HasFormerGeneration(remote.Generation):
		resp.Standing = clusterpb.Standing_STANDING_STRANGER
	case member && s.node.Meta.HasEntry(meta.Position{Term: req.GetApplied().GetTerm(), Index: req.GetApplied().GetIndex()}):
		resp.Standing = clusterpb.Standing_STANDING_BEHIND
	default:
		resp.Standing = clusterpb.Standing_STANDING_GIVEN_UP
		if isNew := s.nodes.add(remote, pb.PartingKind_PARTING_KIND_GIVEN_UP); isNew {
			s.node.Log.Info("a node that was removed by a forced recovery has returned; fetching the messages that it still holds for sessions on this node",
				"node", remote.Name)
			s.node.Port.AllowCalls(peer.Member{ID: remote.Node, Name: remote.Name, Address: remote.Address})
			s.node.AddTask(func() { s.cfg.Receiver.FetchFrom(remote.Node) })
		}
	}
	return resp, nil
}

// checkGeneration refuses a join within one cluster, unless this node is of another generation and
// gives up its own.
func (s *separation) checkGeneration(
	ctx context.Context, client clusterpb.ClusterServiceClient, remote peer.Identity, other *clusterpb.DescribeResponse,
) error {
	v := s.node.Meta.View()
	cluster, own := v.Cluster()
	theirs := message.Generation{Number: other.GetGeneration(), Random: other.GetGenerationId()}
	switch {
	case message.ClusterID(other.GetCluster()) != cluster:
		return nil
	case theirs == own:
		return newAlreadyMemberError(s.node.Name, remote.Name)
	case v.HasFormerGeneration(theirs):
		return apierror.New(pb.ErrorReason_ERROR_REASON_DIVERGED, fmt.Sprintf("a forced recovery removed node %s from this cluster; "+
			"run the join on that node instead: mqadmin cluster join discovery-node=%s", remote.Name, discoveryName(s.node.Name, s.node.Address)))
	}
	r, err := askStanding(ctx, s.node, client)
	if err != nil {
		return fmt.Errorf("could not ask node %s whether this node is a member of its cluster: %w", remote.Name, local.FromStatus(remote.Name, err))
	}
	s.applyStanding(remote, r)
	return nil
}

// separatedNode is a node that a forced recovery has separated from the cluster.
type separatedNode struct {
	peer.Identity
	kind pb.PartingKind
}

// separatedNodes holds the known nodes of other generations.
type separatedNodes struct {
	mu    sync.Mutex // guards the fields below
	known map[message.NodeID]separatedNode
	dueAt map[message.NodeID]time.Time // when a node is to be asked next
	// answeredAt is when a node last answered such a question.
	answeredAt map[message.NodeID]time.Time
	// successors are the members of the cluster that was recovered without this node, while it is given up.
	successors []peer.Member
}

func newSeparatedNodes() *separatedNodes {
	return &separatedNodes{
		known: map[message.NodeID]separatedNode{}, dueAt: map[message.NodeID]time.Time{}, answeredAt: map[message.NodeID]time.Time{},
	}
}

// isDue reports whether a node has to be asked now.
func (s *separatedNodes) isDue(id message.NodeID, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !now.Before(s.dueAt[id])
}

// planQuery sets the time at which a node is asked next.
func (s *separatedNodes) planQuery(id message.NodeID, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dueAt[id] = at
}

// recordAnswer records that a node has just answered.
func (s *separatedNodes) recordAnswer(id message.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answeredAt[id] = time.Now()
}

// isAnswering reports whether a node has answered the last question. There is no link to it that could show that it runs.
func (s *separatedNodes) isAnswering(id message.NodeID, port *peer.Port) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.answeredAt[id]) < separatedAgain+port.StretchLimit(separatedTimeout)
}

// add stores a node and reports whether it is new, has restarted or is of another kind.
func (s *separatedNodes) add(remote peer.Identity, kind pb.PartingKind) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.known[remote.Node]
	s.known[remote.Node] = separatedNode{remote, kind}
	return old.Incarnation != remote.Incarnation || old.kind != kind
}

func (s *separatedNodes) forget(id message.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.known, id)
}

func (s *separatedNodes) list() []separatedNode {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.known))
}

func (s *separatedNodes) setSuccessors(members []peer.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.successors = members
}

// listSuccessors returns a slice that must not be changed.
func (s *separatedNodes) listSuccessors() []peer.Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.successors
}
