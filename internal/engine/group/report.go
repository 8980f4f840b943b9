package group

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// survey collects the reports of a node. Its cost depends on the groups, the members and their windows, but not on the backlog.
type survey struct {
	m        *Manager
	scope    reportScope
	reports  map[Key]*groupinfo.Report
	inFlight map[membership]int
}

type membership struct {
	key      Key
	clientID string
}

func (s *survey) findReport(k Key) *groupinfo.Report {
	if s.reports[k] == nil {
		s.reports[k] = &groupinfo.Report{Key: k}
	}
	return s.reports[k]
}

func (s *survey) addInFlight(k Key, isUncounted bool) {
	if !s.scope.Has(k) {
		return
	}
	r := s.findReport(k)
	r.InFlight++
	if isUncounted {
		r.Accepted++
	}
}

// addQueued counts a job in the queue of a member.
func (s *survey) addQueued(id message.SessionID, name, filter string, isUncounted bool) {
	if k := (Key{Mountpoint: id.Mountpoint, Name: name, Filter: filter}); s.scope.Has(k) {
		s.addInFlight(k, isUncounted)
		s.inFlight[membership{k, id.ClientID}]++
	}
}

// Reports implements groupinfo.Reader.
func (m *Manager) Reports() []groupinfo.Report { return m.SelectReports(groupinfo.Scope{}) }

// SelectReports returns those Reports that are in a scope. It may return more than the limit.
func (m *Manager) SelectReports(scope groupinfo.Scope) []groupinfo.Report {
	if scope.Only != nil {
		return m.collectReports(reportScope{scope, []Key{*scope.Only}})
	}
	if scope.Limit == 0 {
		return m.collectReports(reportScope{Scope: scope})
	}
	for count := scope.Limit; ; count *= 2 { // a partition may have nothing to report
		first, isCut := m.narrowScope(reportScope{Scope: scope}, count)
		if reports := m.collectReports(first); !isCut || len(reports) >= scope.Limit {
			return reports
		}
	}
}

// collectReports ignores the limit. The counters, the waiting jobs and the queues are read in one transaction, so that they add up.
func (m *Manager) collectReports(scope reportScope) []groupinfo.Report {
	s := survey{m, scope, map[Key]*groupinfo.Report{}, map[membership]int{}}
	members := s.listMembers()
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		m.cfg.Outboxes.CountJobs(tx, func(id message.SessionID) bool { return members[id] }, s.addInFlight)
		m.cfg.Queues.CountJobs(s.addQueued)
		m.eachPartition(scope, func(p *partition) { s.addPartition(tx, p) })
	})
	list := make([]groupinfo.Report, 0, len(s.reports))
	for k, r := range s.reports {
		if groupinfo.IsDelayedGroup(k.Name, k.Filter) {
			continue
		}
		for part := range slices.Chunk(r.Members, txn.VisitsPerTx) {
			m.cfg.Txns.Do(func(*txn.Tx) {
				for i := range part {
					s.describeMember(k, &part[i])
				}
			})
		}
		list = append(list, *r)
	}
	return list
}

// listMembers adds the members on this node to the reports, and returns the durable members on all nodes.
func (s *survey) listMembers() map[message.SessionID]bool {
	durable := map[message.SessionID]bool{}
	s.m.eachRoster(s.scope, func(k Key, roster Roster) {
		for _, member := range roster.Members() {
			if member.IsDurable {
				durable[message.SessionID{Mountpoint: k.Mountpoint, ClientID: member.ClientID}] = true
			}
			if member.Node == s.m.cfg.Self {
				r := s.findReport(k)
				r.Members = append(r.Members, groupinfo.MemberReport{ClientID: member.ClientID, Online: member.IsOnline, QoS: member.QoS})
			}
		}
	})
	return durable
}

func (s *survey) addPartition(tx *txn.Tx, p *partition) {
	p.updateMembers(tx, s.m.cfg.Cluster.FindRoster(p.key))
	waiting, retrying, dead := p.measure((*segment).isReportedAsWaiting), p.measure((*segment).isRetrying), p.measure((*segment).isDead)
	if waiting.count+retrying.count+dead.count == 0 && s.reports[p.key] == nil && p.hasEnded() {
		return
	}
	r := s.findReport(p.key)
	r.Counters, r.Own = addCounters(r.Counters, p.sumCounters()), p.findLastingCounters()
	r.Downgraded, r.Attempts = p.downgraded, p.copyAttempts()
	r.Waiting, r.WaitingBytes = waiting.count, waiting.bytes
	r.Retrying, r.RetryingBytes = retrying.count, retrying.bytes
	r.DeadLetters, r.DeadLetterBytes = dead.count, dead.bytes
	r.Held, r.Gap = p.countHeld(), p.describeGap(tx)
	r.HasNoRoomForDead, r.IsLookAheadFull = p.hasNoRoomForDead(), p.isLookAheadFull()
	maxMessages, maxBytes := p.findLimits()
	r.MaxMessages, r.MaxBytes = max(maxMessages, 0), max(maxBytes, 0)
	for _, seg := range p.segments {
		if seg.isDead() {
			continue
		}
		switch head := seg.findHead(); {
		case head == nil:
		case seg.isRetrying():
			r.NextRetry = earlier(r.NextRetry, p.m.toWall(p.findDue(&head.Entry.Job)))
		default:
			r.Oldest = earlier(r.Oldest, p.m.toWall(head.Entry.Job.Since))
		}
	}
}

func (s *segment) isReportedAsWaiting() bool {
	return s.isWaiting() || s.isUnchecked() || s.isHistory()
}

// earlier ignores a if it is zero.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}

func (s *survey) describeMember(k Key, r *groupinfo.MemberReport) {
	id := message.SessionID{Mountpoint: k.Mountpoint, ClientID: r.ClientID}
	a := s.m.accounts[id][k]
	if a == nil {
		a = &account{declared: s.m.findDeclaration(k)}
	}
	c := s.m.cfg.Queues.Capacity(&a.place, id, k.Name, k.Filter)
	r.Window = a.Window(a.limitsOf(c))
	r.WindowLimit = a.findWindowLimit(id, c)
	r.InFlight = s.inFlight[membership{k, r.ClientID}]
	r.IsPublishing = c.IsPublishing
	r.Completed, r.LastAck = a.completed, a.lastAck
	if r.InFlight == 0 {
		return
	}
	if r.InFlight > a.Len() { // the jobs came with the session, or before a restart
		r.OldestDispatch = a.oldestSince
	}
	for _, dispatched := range a.Jobs() {
		r.OldestDispatch = earlier(r.OldestDispatch, s.m.toWall(dispatched.Since))
	}
}

// findWindowLimit returns what keeps a connected member below the fixed window of its group, if anything does.
func (a *account) findWindowLimit(id message.SessionID, c queue.Capacity) groupinfo.WindowLimit {
	window := a.findDeclaredWindow()
	isHeavy := c.MaxBytes > 0 && a.Bytes() >= c.MaxBytes
	switch {
	case c.Limit == 0 || a.declared.IsSink():
		return ""
	case isHeavy && a.Len() < min(window, c.Limit):
		return groupinfo.LimitBytes
	case c.Limit >= window || c.LimitSource == queue.LimitDefault:
		return ""
	case id.Has(message.ReportsResults):
		return groupinfo.LimitConcurrency
	}
	return map[queue.LimitSource]groupinfo.WindowLimit{
		queue.LimitSetting: groupinfo.LimitInflightMessages, queue.LimitPlugin: groupinfo.LimitPlugin,
		queue.LimitClient: groupinfo.LimitReceiveMaximum, queue.LimitReceiveMax: groupinfo.LimitReceiveMaxClient,
	}[c.LimitSource]
}

// OldestJobs implements groupinfo.Reader.
func (m *Manager) OldestJobs(k Key, limit int) ([]groupinfo.Job, error) {
	return m.listFirstJobs(k, limit, (*segment).isReportedAsWaiting, func(a, b groupinfo.Job) int { return a.Accepted.Compare(b.Accepted) })
}

// NextRetries implements groupinfo.Reader.
func (m *Manager) NextRetries(k Key, limit int) ([]groupinfo.Job, error) {
	return m.listFirstJobs(k, limit, (*segment).isRetrying, func(a, b groupinfo.Job) int { return a.Due.Compare(b.Due) })
}

// listFirstJobs merges the first jobs of the selected segments.
func (m *Manager) listFirstJobs(k Key, limit int, isSelected func(*segment) bool, compare func(a, b groupinfo.Job) int) (jobs []groupinfo.Job, err error) {
	var cursors []cursor
	m.cfg.Txns.Do(func(*txn.Tx) { cursors = m.selectSegments(k, isSelected, "") })
	for i := 0; i < len(cursors) && err == nil; i++ {
		goal := len(jobs) + limit
		cursors[i].limit = limit
		err = visitSegments(cursors[i:i+1], (*segment).describe, func(j groupinfo.Job) bool {
			jobs = append(jobs, j)
			return len(jobs) < goal
		})
	}
	slices.SortStableFunc(jobs, compare)
	return jobs[:min(limit, len(jobs))], err
}

// EachJob implements groupinfo.Reader.
func (m *Manager) EachJob(k Key, visit func(groupinfo.Job) bool) error {
	var cursors []cursor
	m.cfg.Txns.Do(func(*txn.Tx) { cursors = m.selectSegments(k, (*segment).isCounted, "") })
	return visitSegments(cursors, (*segment).describe, visit)
}

// A report is about one group or about a page of groups. The following functions find those groups without visiting all others.

// reportScope is a scope whose groups may already be known.
type reportScope struct {
	groupinfo.Scope
	// keys is nil, or has all groups of the scope with a partition or a member on this node.
	keys []Key
}

// narrowScope returns a scope that ends after the first groups with a partition or a member on this node. isCut is false if it has
// all groups, because there are too few.
func (m *Manager) narrowScope(scope reportScope, count int) (_ reportScope, isCut bool) {
	first := firstKeys{count: count, keys: []Key{}}
	m.addJoinedGroups(scope, &first)
	m.cfg.Txns.Do(func(*txn.Tx) {
		m.orderedKeys.Ascend(scope.From, func(k Key) bool { return first.addInOrder(scope, k) })
	})
	isCut = first.trim()
	return reportScope{groupinfo.Scope{IsSelected: func(k Key) bool { return first.mayHave(k) && scope.Has(k) }}, first.keys}, isCut
}

// joinedGroups has the keys of the groups with a member on this node, in order. keys is nil until a second page needs it.
type joinedGroups struct {
	edition uint64
	keys    []Key
}

// addJoinedGroups adds the groups with a member on this node. It sorts them once for all pages, unless the members keep changing.
func (m *Manager) addJoinedGroups(scope reportScope, first *firstKeys) {
	isJoined := func(r Roster) bool {
		return slices.ContainsFunc(r.Members(), func(member dispatch.Member) bool { return member.Node == m.cfg.Self })
	}
	joined, edition := m.joined.Load(), m.rosterEdition.Load()
	if joined == nil || joined.edition != edition {
		m.joined.Store(&joinedGroups{edition: edition})
		m.eachRoster(scope, func(k Key, r Roster) {
			if first.mayHave(k) && isJoined(r) {
				first.add(k)
			}
		})
		return
	}
	if joined.keys == nil {
		joined = &joinedGroups{edition: edition, keys: []Key{}}
		for k, r := range m.cfg.Cluster.EachRoster {
			if isJoined(r) {
				joined.keys = append(joined.keys, k)
			}
		}
		slices.SortFunc(joined.keys, Key.Compare)
		m.joined.Store(joined)
	}
	i, _ := slices.BinarySearchFunc(joined.keys, scope.From, Key.Compare)
	for _, k := range joined.keys[i:] {
		if !first.addInOrder(scope, k) {
			return
		}
	}
}

// firstKeys collects the lowest of many keys, without sorting them all.
type firstKeys struct {
	count int
	keys  []Key
	// last is nil until trim has found count different keys.
	last *Key
}

func (f *firstKeys) mayHave(k Key) bool { return f.last == nil || k.Compare(*f.last) <= 0 }

func (f *firstKeys) add(k Key) {
	if f.mayHave(k) {
		f.keys = append(f.keys, k)
	}
	if len(f.keys) >= 2*f.count {
		f.trim()
	}
}

// addInOrder adds a key of an ascending list if it is in the scope, and reports whether the next one may be needed.
func (f *firstKeys) addInOrder(scope reportScope, k Key) bool {
	if scope.Has(k) {
		f.add(k)
	}
	return f.mayHave(k)
}

// trim reports whether there are count different keys.
func (f *firstKeys) trim() bool {
	slices.SortFunc(f.keys, Key.Compare)
	f.keys = slices.Compact(f.keys)
	if len(f.keys) >= f.count {
		f.keys, f.last = f.keys[:f.count], new(f.keys[f.count-1])
	}
	return f.last != nil
}

func (m *Manager) eachRoster(scope reportScope, visit func(Key, Roster)) {
	if scope.keys != nil {
		for _, k := range scope.keys {
			if roster := m.cfg.Cluster.FindRoster(k); roster != nil {
				visit(k, roster)
			}
		}
		return
	}
	for k, roster := range m.cfg.Cluster.EachRoster {
		if scope.Has(k) {
			visit(k, roster)
		}
	}
}

func (m *Manager) eachPartition(scope reportScope, visit func(*partition)) {
	if scope.keys != nil {
		for _, k := range scope.keys {
			if p := m.partitions[k]; p != nil {
				visit(p)
			}
		}
		return
	}
	for k, p := range m.partitions {
		if scope.Has(k) {
			visit(p)
		}
	}
}
