// Package groupstats turns the counters of shared groups into figures for operators. On each node, a Monitor samples the
// counters and derives rates, metrics and a history from them. Sum adds up the figures of all nodes, and gives a verdict.
// Each node computes ages and rates with its own clock, so the clocks need not agree.
package groupstats

import (
	"context"
	"iter"
	"math"
	"slices"
	"sync"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

const (
	sampleInterval = 2 * time.Second
	// rateSamples is the number of samples that a rate covers.
	rateSamples = 5
	// HistoryStep is the time between two samples of a history.
	HistoryStep   = rateSamples * sampleInterval
	historyLength = int(time.Hour / HistoryStep)
)

// Config has the collaborators of a Monitor.
type Config struct {
	Node string
	// Reports may exceed the limit of the scope.
	Reports func(groupinfo.Scope) []groupinfo.Report
	// Declarations yields the declarations in the order of their keys, from a key on.
	Declarations    func(first groupinfo.Key) iter.Seq[*groupinfo.Declaration]
	FindDeclaration func(groupinfo.Key) *groupinfo.Declaration
	// MaxMonitored returns the number of groups that may have their own metrics and history.
	MaxMonitored func() int
	Metrics      *metrics.Registry
	// DescribeHold returns the node for which jobs are held back, and the time at which that ends, if any. It may be nil.
	DescribeHold func() (holder string, until time.Time)
	// ListWaits returns the work on this node that waits for other nodes. It may be nil.
	ListWaits func() waits.List
	// ReportSink returns the state of a sink on this node. It is needed only if a declaration has a sink.
	ReportSink func(groupinfo.Key) groupinfo.SinkReport
	// FindFailure returns the error with which all jobs of a built-in member fail, or "". It may be nil.
	FindFailure func(clientID string) string
}

// Monitor follows the groups of one node.
type Monitor struct {
	cfg Config

	mu sync.Mutex // guards the fields below, and the series
	// recent has the last samples of each group, the oldest first.
	recent    map[groupinfo.Key][]sample
	monitored map[groupinfo.Key]*series
	// others sums the groups that are not monitored.
	others *series
	// samples counts the calls of takeSample.
	samples int
}

// sample has the values of a group from which rates are computed.
type sample struct {
	at time.Time
	groupinfo.Counters
	waiting, backlog, backlogBytes int64
	interrupted                    uint64
	// unconfirmedAt and deadAt are the times at which interrupted and Dead last grew, or zero.
	unconfirmedAt, deadAt time.Time
	// completedBy omits the members that have completed nothing.
	completedBy map[string]uint64
	pause       pause
	// attempts is kept only in the last sample, and may be nil.
	attempts *groupinfo.Attempts
}

// group is the state of a group on this node. declaration is nil if it has none.
type group struct {
	groupinfo.Report
	declaration *groupinfo.Declaration
	// waits is set by addWaits.
	waits []*pb.Wait
}

// NewMonitor returns a Monitor and registers its metrics.
func NewMonitor(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg, monitored: map[groupinfo.Key]*series{}}
	m.others = m.addSeries(groupinfo.Key{})
	cfg.Metrics.Gauge("groups_unmonitored", "Shared groups that have no series of their own because max_monitored_groups is reached.", func() int64 {
		m.mu.Lock()
		defer m.mu.Unlock()
		return int64(len(m.recent) - len(m.monitored))
	})
	return m
}

// Run takes samples until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	for m.takeSample(); cadence.Sleep(ctx, sampleInterval); {
		m.takeSample()
	}
}

// listDeclarations returns the first declarations in a scope.
func (m *Monitor) listDeclarations(scope groupinfo.Scope) map[groupinfo.Key]*groupinfo.Declaration {
	declared := map[groupinfo.Key]*groupinfo.Declaration{}
	if scope.Only != nil {
		if d := m.cfg.FindDeclaration(*scope.Only); d != nil {
			declared[d.Key] = d
		}
		return declared
	}
	for d := range m.cfg.Declarations(scope.From) {
		if scope.Limit > 0 && len(declared) == scope.Limit {
			break
		}
		if scope.Has(d.Key) {
			declared[d.Key] = d
		}
	}
	return declared
}

// readGroups returns the selected groups in any order, including declared ones that have nothing on this node. It may return groups
// beyond the limit, and those may lack their figures or their declaration.
func (m *Monitor) readGroups(scope groupinfo.Scope) (groups []*group) {
	declared := m.listDeclarations(scope)
	for _, r := range m.cfg.Reports(scope) {
		groups = append(groups, &group{Report: r, declaration: declared[r.Key]})
		delete(declared, r.Key)
	}
	for k, d := range declared {
		groups = append(groups, &group{Report: groupinfo.Report{Key: k, MaxMessages: d.MaxMessages, MaxBytes: d.MaxBytes}, declaration: d})
	}
	return groups
}

func (m *Monitor) takeSample() {
	groups, now := m.readGroups(groupinfo.Scope{}), time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.chooseMonitored(groups)
	m.updateSeries(groups, now)
	recent := make(map[groupinfo.Key][]sample, len(groups))
	for _, g := range groups {
		kept, s := m.recent[g.Key], g.toSample(now)
		s.unconfirmedAt, s.deadAt = m.findLastUnconfirmed(g, now), m.findLastDead(g, now)
		s.pause, s.attempts = m.followPause(g, now), g.Attempts
		if len(kept) > 0 {
			kept[len(kept)-1].attempts = nil
		}
		recent[g.Key] = append(slices.Delete(kept, 0, max(len(kept)+1-rateSamples, 0)), s)
	}
	m.recent = recent
	m.samples++
}

func (g *group) toSample(now time.Time) sample {
	s := sample{at: now, Counters: g.Own, waiting: g.Waiting, backlog: g.countBacklog(), backlogBytes: g.measureBacklog()}
	s.interrupted = g.countInterrupted()
	for _, member := range g.Members {
		if member.Completed == 0 {
			continue
		}
		if s.completedBy == nil {
			s.completedBy = make(map[string]uint64, len(g.Members))
		}
		s.completedBy[member.ClientID] = member.Completed
	}
	return s
}

// findBaseline returns the sample with which the rates of a group begin. A group without samples has no rates, because its
// counters may have been loaded from disk. The caller has locked m.mu.
func (m *Monitor) findBaseline(g *group, now time.Time) sample {
	if kept := m.recent[g.Key]; len(kept) > 0 {
		return kept[0]
	}
	return g.toSample(now)
}

// findLastSample returns the zero sample for a new group. The caller has locked m.mu.
func (m *Monitor) findLastSample(g *group) sample {
	if kept := m.recent[g.Key]; len(kept) > 0 {
		return kept[len(kept)-1]
	}
	return sample{}
}

// countInterrupted returns a number that grows with each interrupted QoS 2 exchange. Jobs that are sent at QoS 0 are normal in many
// groups, and must not keep doctor failing.
func (g *group) countInterrupted() uint64 { return g.Own.Unconfirmed - g.Downgraded }

// findLastUnconfirmed returns the time at which this process last saw an interrupted exchange, or zero. The caller has locked m.mu.
func (m *Monitor) findLastUnconfirmed(g *group, now time.Time) time.Time {
	kept := m.recent[g.Key]
	if len(kept) == 0 {
		return time.Time{}
	}
	if last := kept[len(kept)-1]; g.countInterrupted() <= last.interrupted {
		return last.unconfirmedAt
	}
	return now
}

// findLastDead returns the time at which this process last saw a job become a dead letter, or zero. Those in the first sample
// after the start were loaded from disk. The caller has locked m.mu.
func (m *Monitor) findLastDead(g *group, now time.Time) time.Time {
	last := m.findLastSample(g)
	if g.Own.Dead > last.Dead && m.samples > 0 {
		return now
	}
	return last.deadAt
}

// listFailing returns the members on this node that have slowed down, because all their jobs fail.
func (m *Monitor) listFailing(g *group) (failing []*pb.GroupMember) {
	if m.cfg.FindFailure == nil {
		return nil
	}
	for _, member := range g.Members {
		if text := m.cfg.FindFailure(member.ClientID); text != "" {
			failing = append(failing, &pb.GroupMember{ClientId: member.ClientID, Node: m.cfg.Node, IsOnline: member.Online, Error: text})
		}
	}
	return failing
}

// List returns this node's figures of the first selected groups, ordered by key.
func (m *Monitor) List(isSelected func(groupinfo.Key) bool, limit int) []*pb.Group {
	return m.ListFrom(groupinfo.Key{}, isSelected, limit)
}

// ListFrom is List for the groups from a key on.
func (m *Monitor) ListFrom(from groupinfo.Key, isSelected func(groupinfo.Key) bool, limit int) []*pb.Group {
	scope := groupinfo.Scope{From: from, IsSelected: isSelected}
	if limit < math.MaxInt {
		scope.Limit = limit
	}
	groups := m.readGroups(scope)
	slices.SortFunc(groups, func(a, b *group) int { return a.Compare(b.Key) })
	return m.describeGroups(groups[:min(limit, len(groups))])
}

// ListOne is List for a group whose key is known. It reads no other group.
func (m *Monitor) ListOne(k groupinfo.Key) []*pb.Group {
	return m.describeGroups(m.readGroups(groupinfo.Scope{Only: &k}))
}

func (m *Monitor) describeGroups(groups []*group) (out []*pb.Group) {
	now := time.Now()
	m.addWaits(groups)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range groups {
		out = append(out, m.describeGroup(g, now))
	}
	return out
}

// Inspect returns this node's figures, members and history of a group. The response is empty for an unknown group.
func (m *Monitor) Inspect(k groupinfo.Key, withHistory bool) *pb.InspectGroupResponse {
	groups, now := m.readGroups(groupinfo.Scope{Only: &k}), time.Now()
	if len(groups) == 0 {
		return &pb.InspectGroupResponse{}
	}
	m.addWaits(groups)
	m.mu.Lock()
	defer m.mu.Unlock()
	resp, base := &pb.InspectGroupResponse{Group: m.describeGroup(groups[0], now)}, m.findBaseline(groups[0], now)
	for _, member := range groups[0].Members {
		resp.Members = append(resp.Members, m.describeMember(member, base, now))
	}
	resp.Members = rankMembers(resp.GetMembers(), maxMembers)
	if s := m.monitored[k]; s != nil && withHistory {
		for _, p := range slices.Backward(s.history) {
			age := uint32(len(resp.GetHistory())) * uint32(HistoryStep/time.Second)
			resp.History = append(resp.History, &pb.GroupSample{AgeSeconds: age, InRate: p.in, OutRate: p.out, Waiting: p.waiting, Nodes: 1})
		}
	}
	return resp
}
