package reach

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The time for a call, and for the connection in the other direction that the called node may have to try.
const (
	callTimeout  = 5 * time.Second
	greetTimeout = 4 * time.Second
)

// survey has the last answer of one member, or nil if the member cannot be asked.
type survey struct {
	answer     *clusterpb.DescribeLinksResponse
	answeredAt time.Time
	isOpen     bool
}

// endCall records an answer, or nil for a call that has failed. Both ends close their connections when a node withdraws, and
// that must not look like the loss of the majority. So such a node keeps the last answer for as long as a call may hang.
func (s *survey) endCall(answer *clusterpb.DescribeLinksResponse, service Service) {
	s.isOpen = false
	if answer != nil {
		s.answer, s.answeredAt = answer, time.Now()
	} else if service != Withdrawn || time.Since(s.answeredAt) >= callTimeout {
		s.answer = nil
	}
}

func (m *Monitor) isLinked(node message.NodeID) bool {
	return m.cfg.Port.IsUp(node) && m.cfg.Port.IsHeard(node)
}

// updateView returns the view with the answers so far, and asks the members again. It asks nobody while no link is missing, and
// then returns the zero view, which is Open.
func (m *Monitor) updateView(ctx context.Context) view {
	st, members := m.cfg.Meta.Status(), m.cfg.Meta.Members()
	mayBeCut := func(o *state.Member) bool {
		isKnownDown := st.Quorum && !o.Up
		return o.ID != m.cfg.Self && !isKnownDown && !m.isLinked(o.ID)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	mayGiveWay := len(members) > 2 && m.cfg.Meta.Stage().IsSettled() && !m.cfg.Meta.IsWitness(m.cfg.Self)
	if !mayGiveWay || !slices.ContainsFunc(members, mayBeCut) {
		clear(m.surveys)
		return view{}
	}
	v := view{self: m.cfg.Self, voters: st.Voters, servesAlone: m.cfg.Host.ServesAlone()}
	if st.Quorum {
		v.leader = st.Leader
	}
	if r, _ := m.cfg.Meta.Replica(m.cfg.Self); r.IsExact() {
		v.holder = r.Holder
	}
	for _, other := range members {
		if other.ID != m.cfg.Self {
			v.others = append(v.others, m.describeMember(other, m.renewSurvey(ctx, other.ID)))
		}
	}
	return v
}

func (m *Monitor) describeMember(other *state.Member, answer *clusterpb.DescribeLinksResponse) member {
	described := member{
		id:        other.ID,
		isWitness: other.Witness,
		isReached: m.isLinked(other.ID) || answer.GetReachesCaller(),
		hasEnded:  m.cfg.Port.StateOf(other.ID).HasEnded(),
	}
	for _, id := range answer.GetPartners() {
		described.partners = append(described.partners, message.NodeID(id))
	}
	return described
}

// renewSurvey returns the last answer of a member, and calls it unless a call is still open. The caller has locked mu.
func (m *Monitor) renewSurvey(ctx context.Context, node message.NodeID) *clusterpb.DescribeLinksResponse {
	s := m.surveys[node]
	if s == nil {
		s = &survey{}
		m.surveys[node] = s
	}
	if !s.isOpen {
		s.isOpen = true
		m.asking.Go(func() {
			answer := m.askMember(ctx, node)
			m.mu.Lock()
			defer m.mu.Unlock()
			s.endCall(answer, m.Service())
		})
	}
	return s.answer
}

// askMember returns nil if the member cannot be asked.
func (m *Monitor) askMember(ctx context.Context, node message.NodeID) *clusterpb.DescribeLinksResponse {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := m.cfg.Port.Conn(ctx, node)
	if err != nil {
		return nil
	}
	answer, err := clusterpb.NewReachServiceClient(conn).DescribeLinks(ctx, &clusterpb.DescribeLinksRequest{})
	if err != nil {
		return nil
	}
	return answer
}

// RegisterGRPC adds the call of members that lack a link to the server of the cluster port.
func (m *Monitor) RegisterGRPC(r grpc.ServiceRegistrar) {
	clusterpb.RegisterReachServiceServer(r, reachService{m: m})
}

type reachService struct {
	clusterpb.UnsafeReachServiceServer
	m *Monitor
}

// DescribeLinks answers a member that lacks a link.
func (s reachService) DescribeLinks(ctx context.Context, _ *clusterpb.DescribeLinksRequest) (*clusterpb.DescribeLinksResponse, error) {
	cfg, caller := &s.m.cfg, local.Caller(ctx)
	if !cfg.Meta.IsMember(caller.Node) {
		return nil, status.Errorf(codes.PermissionDenied, "%s is not a member of this cluster", caller.Name)
	}
	answer := &clusterpb.DescribeLinksResponse{ReachesCaller: s.m.canConnectTo(ctx, caller.Node)}
	if !cfg.Meta.Status().Quorum {
		return answer, nil
	}
	for _, other := range cfg.Meta.Members() {
		if other.ID == cfg.Self || cfg.Port.StateOf(other.ID).IsPartner() {
			answer.Partners = append(answer.Partners, uint64(other.ID))
		}
	}
	return answer, nil
}

// canConnectTo also works with a node that has withdrawn, and so refuses links.
func (m *Monitor) canConnectTo(ctx context.Context, node message.NodeID) bool {
	if m.cfg.Port.IsUp(node) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, greetTimeout)
	defer cancel()
	address, _ := m.cfg.Port.Address(node)
	remote, err := m.cfg.Port.Greet(ctx, address)
	return err == nil && remote.Node == node
}
