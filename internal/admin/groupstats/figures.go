package groupstats

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

const (
	// stallTime is the time without an acknowledgement after which a member with jobs counts as stalled.
	stallTime = 30 * time.Second
	// fullShare is the share of a limit from which a partition counts as full. One that is being consumed stays just below its limit.
	fullShare = 0.95
	// maxNamed bounds the members that the verdict names for one reason, and maxMembers the list of all members.
	maxNamed   = 5
	maxMembers = 1000
)

// increase returns the change of a counter that may have restarted at 0.
func increase(from, to uint64) uint64 {
	if to < from {
		return to
	}
	return to - from
}

// perSecond divides a change by the age of the sample. A very short time would turn a single job into a high rate.
func (s sample) perSecond(change float64, now time.Time) float64 {
	return round(change / max(now.Sub(s.at).Seconds(), 1))
}

func round(v float64) float64 { return math.Round(v*100) / 100 }

func secondsSince(t, now time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return round(max(now.Sub(t).Seconds(), 0))
}

func secondsUntil(t, now time.Time) float64 { return round(max(t.Sub(now).Seconds(), 0)) }

// describeGroup returns the figures of a group on this node. The caller has locked m.mu.
func (m *Monitor) describeGroup(g *group, now time.Time) *pb.Group {
	base := m.findBaseline(g, now)
	out := &pb.Group{
		Name: g.Name, Topic: g.Filter, Mountpoint: g.Mountpoint, Members: int64(len(g.Members)), OnlineMembers: g.countOnline(),
		Waiting: g.Waiting, WaitingBytes: g.WaitingBytes, InFlight: g.InFlight, DeadLetters: g.DeadLetters, OldestSeconds: secondsSince(g.Oldest, now),
		Accepted: g.Accepted, Completed: g.Completed, Dead: g.Dead, Dropped: g.Dropped, Refused: g.Refused,
		Retrying: g.Retrying, RetryingBytes: g.RetryingBytes, Moved: g.Moved, Unconfirmed: g.Unconfirmed, DeadLetterBytes: g.DeadLetterBytes,
		Repeated: g.Repeated, Cancelled: g.Cancelled,
		InRate:     base.perSecond(float64(increase(base.Accepted, g.Own.Accepted)), now),
		OutRate:    base.perSecond(float64(increase(base.Completed, g.Own.Completed)), now),
		GrowthRate: base.perSecond(float64(g.Waiting-base.waiting), now),
		Partitions: []*pb.GroupPartition{{
			Node: m.cfg.Node, Waiting: g.Waiting, WaitingBytes: g.WaitingBytes, InFlight: g.InFlight, DeadLetters: g.DeadLetters,
			MaxMessages: g.MaxMessages, MaxBytes: g.MaxBytes, FullInSeconds: g.predictFull(base, now),
			Retrying: g.Retrying, RetryingBytes: g.RetryingBytes, DeadLetterBytes: g.DeadLetterBytes, Held: g.Held,
			DeadLettersFull: g.HasNoRoomForDead, LookAheadFull: g.IsLookAheadFull, Waits: g.waits,
		}},
	}
	if g.declaration != nil {
		out.Declared, out.Settings = true, groupspec.ToProto(g.declaration)
		out.Retired, out.NewTopic = g.declaration.IsRetired(), g.declaration.Retirement.NewFilter
	}
	if g.declaration.IsSink() {
		m.describeSink(out, g.declaration, now)
	}
	if g.declaration.IsHistory() {
		m.describeHistory(out, g.Gap, now)
	}
	if g.Retrying > 0 {
		out.NextRetrySeconds = new(secondsUntil(g.NextRetry, now))
	}
	if at := m.findLastUnconfirmed(g, now); !at.IsZero() {
		out.LastUnconfirmedSeconds = new(secondsSince(at, now))
	}
	if at := m.findLastDead(g, now); !at.IsZero() {
		out.LastDeadSeconds = new(secondsSince(at, now))
	}
	paused := m.followPause(g, now)
	out.PausedGrowth, out.PausedGrowthSeconds = paused.growth, secondsSince(paused.growsSince, now)
	out.Attempts = m.describeAttempts(g, now)
	out.FailingMembers = rankMembers(m.listFailing(g), maxNamed)
	if g.Held > 0 && m.cfg.DescribeHold != nil {
		m.describeHold(out.GetPartitions()[0], now)
	}
	for _, member := range g.Members {
		if member.IsPublishing {
			out.PublishingMembers++
		}
		if getsSingleJobs(member) {
			out.SingleJobMembers++
		}
		if member.WindowLimit != "" && len(out.GetLimitedMembers()) < maxNamed {
			out.LimitedMembers = append(out.LimitedMembers, m.describeMember(member, base, now))
		}
		if member.QoS == 0 {
			out.Qos0MemberCount++
		}
		if member.QoS == 0 && len(out.GetQos0Members()) < maxNamed {
			out.Qos0Members = append(out.Qos0Members, m.describeMember(member, base, now))
		}
	}
	for _, member := range g.listStalled(now) {
		out.StalledMembers = append(out.StalledMembers, m.describeMember(member, base, now))
	}
	out.StalledMembers = rankMembers(out.GetStalledMembers(), maxNamed)
	return out
}

func (m *Monitor) describeHold(p *pb.GroupPartition, now time.Time) {
	holder, until := m.cfg.DescribeHold()
	p.HeldFor = holder
	if !until.IsZero() {
		p.HeldSeconds = new(secondsUntil(until, now))
	}
}

func (m *Monitor) describeMember(r groupinfo.MemberReport, base sample, now time.Time) *pb.GroupMember {
	return &pb.GroupMember{
		ClientId: r.ClientID, Node: m.cfg.Node, IsOnline: r.Online, Window: int64(r.Window), InFlight: int64(r.InFlight), Completed: r.Completed,
		OutRate:       base.perSecond(float64(increase(base.completedBy[r.ClientID], r.Completed)), now),
		OldestSeconds: secondsSince(r.OldestDispatch, now), SilentSeconds: measureSilence(r, now),
		Qos: new(uint32(r.QoS)), IsPublishing: r.IsPublishing, WindowLimit: string(r.WindowLimit),
	}
}

// measureSilence returns the seconds for which a member has had jobs in flight without completing one. Idle time does not count, and
// a member whose PUBLISH waits is not silent: the broker keeps it from finishing its job.
func measureSilence(r groupinfo.MemberReport, now time.Time) float64 {
	if r.IsPublishing {
		return 0
	}
	if r.InFlight > 0 && r.LastAck.After(r.OldestDispatch) {
		return secondsSince(r.LastAck, now)
	}
	return secondsSince(r.OldestDispatch, now)
}

func (g *group) listStalled(now time.Time) (stalled []groupinfo.MemberReport) {
	if g.declaration.IsSink() { // its timeout ends a write that hangs
		return nil
	}
	limit := stallTime
	if g.declaration != nil { // a long timeout means that jobs may take long
		limit = max(limit, g.declaration.AckTimeout)
	}
	for _, member := range g.Members {
		if measureSilence(member, now) >= limit.Seconds() {
			stalled = append(stalled, member)
		}
	}
	return stalled
}

func (g *group) countOnline() (n int64) {
	for _, member := range g.Members {
		if member.Online {
			n++
		}
	}
	return n
}

// countBacklog and measureBacklog return the number and the size of the jobs that count against the limits.
func (g *group) countBacklog() int64   { return g.Waiting + g.Retrying }
func (g *group) measureBacklog() int64 { return g.WaitingBytes + g.RetryingBytes }

// measureFill returns the used share of the limit that the partition is closest to.
func (g *group) measureFill() (share float64) {
	if g.MaxMessages > 0 {
		share = float64(g.countBacklog()) / float64(g.MaxMessages)
	}
	if g.MaxBytes > 0 {
		share = max(share, float64(g.measureBacklog())/float64(g.MaxBytes))
	}
	return share
}

// predictFull returns the seconds until the partition reaches a limit, or nil if it is not approaching one.
func (g *group) predictFull(base sample, now time.Time) *float64 {
	if fill := g.measureFill(); fill >= fullShare || fill >= 0.5 && g.Own.Refused > base.Refused {
		return new(0.0)
	}
	predict := func(from, to, limit int64) *float64 {
		growth := base.perSecond(float64(to-from), now)
		if limit <= 0 || growth <= 0 {
			return nil
		}
		return new(math.Ceil(float64(limit-to) / growth))
	}
	return earlier(predict(base.backlog, g.countBacklog(), g.MaxMessages), predict(base.backlogBytes, g.measureBacklog(), g.MaxBytes))
}

// earlier returns the shorter of two times, of which nil means never.
func earlier(a, b *float64) *float64 {
	if a == nil || b != nil && *b < *a {
		return b
	}
	return a
}

// rankMembers returns the first members: those that have been silent for long, and then the others by client id.
func rankMembers(members []*pb.GroupMember, limit int) []*pb.GroupMember {
	silence := func(m *pb.GroupMember) float64 { return max(m.GetSilentSeconds(), stallTime.Seconds()) }
	slices.SortFunc(members, func(a, b *pb.GroupMember) int {
		return cmp.Or(cmp.Compare(silence(b), silence(a)), strings.Compare(a.GetClientId(), b.GetClientId()))
	})
	return members[:min(limit, len(members))]
}
