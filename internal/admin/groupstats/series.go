package groupstats

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// series has the metrics and the history of one group, or the metrics of all unmonitored groups.
type series struct {
	counters groupinfo.Counters
	attempts groupinfo.AttemptCounts
	gauges   gauges
	history  []point // the oldest first
}

type gauges struct {
	waiting, waitingBytes, retrying, retryingBytes, held, inFlight, deadLetters, deadLetterBytes int64
	online, stalled, failing, qos0, silent, oldest, fill                                         int64
	attemptGauges
	paused, pausedGrowth, deadLettersFull, lookAheadFull int64
	historyMessages, historyBytes, historyShort          int64
}

type point struct {
	in, out float64
	waiting int64
}

// metric describes one value of a series. One of counter, gauge and times is set.
type metric struct {
	name, help string
	counter    *uint64
	gauge      *int64
	times      *groupinfo.Times
	// labels follow those of the group.
	labels []metrics.Label
}

func newCounter(name, help string, value *uint64) metric {
	return metric{name: name, help: help, counter: value}
}

func newGauge(name, help string, value *int64) metric {
	return metric{name: name, help: help, gauge: value}
}

func (s *series) listMetrics() []metric {
	c, g := &s.counters, &s.gauges
	return append(s.listAttemptMetrics(),
		newCounter("group_jobs_accepted", "Jobs that a shared group has accepted.", &c.Accepted),
		newCounter("group_jobs_completed", "Jobs that the members of a shared group have acknowledged.", &c.Completed),
		newCounter("group_jobs_dead", "Jobs of a shared group that became dead letters.", &c.Dead),
		newCounter("group_jobs_dropped", "Jobs of a shared group that were dropped at a limit, expired or were purged.", &c.Dropped),
		newCounter("group_jobs_refused", "Messages that were refused because a shared group was full.", &c.Refused),
		newCounter("group_jobs_moved", "Jobs that an operator has moved from a shared group to another.", &c.Moved),
		newCounter("group_jobs_cancelled", "Jobs of a shared group that were cancelled before a worker had them.", &c.Cancelled),
		newCounter("group_jobs_repeated", "Jobs that a shared group has not delivered, because an earlier one had the same key.", &c.Repeated),
		newCounter("group_jobs_unconfirmed", "Jobs of a shared group that may not have been done, because their worker was interrupted or had QoS 0.",
			&c.Unconfirmed),
		newGauge("group_jobs_waiting", "Jobs of a shared group that wait for a member.", &g.waiting),
		newGauge("group_jobs_retrying", "Jobs of a shared group that wait for the time of their next attempt.", &g.retrying),
		newGauge("group_jobs_held", "Waiting and retrying jobs that are held back until the node with their second copy answers.", &g.held),
		newGauge("group_retrying_bytes", "Size of the retrying jobs of a shared group.", &g.retryingBytes),
		newGauge("group_dead_letter_bytes", "Size of the stored dead letters of a shared group.", &g.deadLetterBytes),
		newGauge("group_dead_letters_full", "1 if a shared group sends no jobs on this node because its dead letters have reached a limit.", &g.deadLettersFull),
		newGauge("group_look_ahead_full", "1 if a shared group has reached shared_subscription_look_ahead on this node.", &g.lookAheadFull),
		newGauge("group_members_qos0", "Members of a shared group that have subscribed with QoS 0.", &g.qos0),
		newGauge("group_jobs_in_flight", "Jobs that the members of a shared group hold.", &g.inFlight),
		newGauge("group_waiting_bytes", "Size of the waiting jobs of a shared group.", &g.waitingBytes),
		newGauge("group_dead_letters", "Stored dead letters of a shared group.", &g.deadLetters),
		newGauge("group_members_online", "Connected members of a shared group.", &g.online),
		newGauge("group_members_stalled", "Members that hold jobs and have acknowledged none for 30 seconds, or for ack-timeout if that is longer.", &g.stalled),
		newGauge("group_members_failing", "Workers of `mqadmin group work` that have slowed down, because all their jobs fail.", &g.failing),
		newGauge("group_member_silent_seconds", "The longest time for which a member has held jobs without acknowledging one.", &g.silent),
		newGauge("group_oldest_job_seconds", "Age of the oldest waiting job of a shared group.", &g.oldest),
		newGauge("group_fill_percent", "The used share of a shared group's limit on this node, or 0 without a limit.", &g.fill),
		newGauge("group_paused", "1 if a shared group is paused.", &g.paused),
		newGauge("group_paused_growth", "Jobs by which the backlog of a shared group has grown since it was paused.", &g.pausedGrowth),
		newGauge("group_history_messages", "Messages in a history. They do not count as waiting jobs.", &g.historyMessages),
		newGauge("group_history_bytes", "Size of the messages in a history.", &g.historyBytes),
		newGauge("group_history_short", "1 if a history reaches back less far than it should, because it has dropped messages early.", &g.historyShort),
	)
}

func (d *metric) listLabels(k groupinfo.Key) []metrics.Label {
	return append([]metrics.Label{{Name: "group", Value: k.Name}, {Name: "topic", Value: k.Filter}, {Name: "mountpoint", Value: k.Mountpoint}}, d.labels...)
}

func (m *Monitor) addSeries(k groupinfo.Key) *series {
	s := &series{}
	for _, d := range s.listMetrics() {
		m.register(d, d.listLabels(k))
	}
	return s
}

func (m *Monitor) register(d metric, labels []metrics.Label) {
	if d.times != nil {
		m.cfg.Metrics.HistogramFunc(d.name, d.help, func() *metrics.Distribution {
			m.mu.Lock()
			defer m.mu.Unlock()
			return metrics.NewDistribution(groupinfo.TimeBounds(), d.times.Counts[:], d.times.Sum)
		}, labels...)
		return
	}
	register := m.cfg.Metrics.Gauge
	if d.counter != nil {
		register = m.cfg.Metrics.CounterFunc
	}
	register(d.name, d.help, func() int64 {
		m.mu.Lock()
		defer m.mu.Unlock()
		if d.counter != nil {
			return int64(*d.counter)
		}
		return *d.gauge
	}, labels...)
}

// maxLabelBytes excludes groups with very long names, which clients choose and which each series would repeat.
const maxLabelBytes = 1024

// chooseMonitored decides which groups have their own series. It takes declared groups first, and then the lowest keys, so that
// all nodes choose the same declared groups. The caller has locked m.mu.
func (m *Monitor) chooseMonitored(groups []*group) {
	var declared, undeclared []groupinfo.Key
	for _, g := range groups {
		if g.declaration != nil {
			declared = append(declared, g.Key)
		} else if len(g.Name)+len(g.Filter) <= maxLabelBytes {
			undeclared = append(undeclared, g.Key)
		}
	}
	slices.SortFunc(declared, groupinfo.Key.Compare)
	slices.SortFunc(undeclared, groupinfo.Key.Compare)
	keys, former := slices.Concat(declared, undeclared), m.monitored
	m.monitored = make(map[groupinfo.Key]*series, len(former))
	for _, k := range keys[:min(m.cfg.MaxMonitored(), len(keys))] {
		if m.monitored[k] = former[k]; former[k] == nil {
			m.monitored[k] = m.addSeries(k)
		}
		delete(former, k)
	}
	for k, s := range former {
		for _, d := range s.listMetrics() {
			m.cfg.Metrics.Remove(d.name, d.listLabels(k)...)
		}
	}
}

// updateSeries sets the metrics and extends the histories. The caller has locked m.mu, and m.recent does not have the new sample yet.
func (m *Monitor) updateSeries(groups []*group, now time.Time) {
	m.others.gauges = gauges{}
	for _, g := range groups {
		s := m.monitored[g.Key]
		if s == nil {
			m.addUnmonitored(g, now)
			continue
		}
		s.counters, s.gauges = g.Own, gauges{}
		s.gauges.add(g, len(m.listFailing(g)), now)
		s.gauges.pausedGrowth = m.followPause(g, now).growth
		s.setAttempts(g, now)
		if m.samples%rateSamples == 0 {
			figures := m.describeGroup(g, now)
			s.history = append(s.history[max(len(s.history)+1-historyLength, 0):], point{figures.GetInRate(), figures.GetOutRate(), g.Waiting})
		}
	}
}

// addUnmonitored adds only the increase of each counter, so that the sums do not fall when a group ends. The caller has locked m.mu.
func (m *Monitor) addUnmonitored(g *group, now time.Time) {
	last, c := m.findLastSample(g), &m.others.counters
	c.Accepted += increase(last.Accepted, g.Own.Accepted)
	c.Completed += increase(last.Completed, g.Own.Completed)
	c.Dead += increase(last.Dead, g.Own.Dead)
	c.Dropped += increase(last.Dropped, g.Own.Dropped)
	c.Refused += increase(last.Refused, g.Own.Refused)
	c.Moved += increase(last.Moved, g.Own.Moved)
	c.Repeated += increase(last.Repeated, g.Own.Repeated)
	c.Cancelled += increase(last.Cancelled, g.Own.Cancelled)
	c.Unconfirmed += increase(last.Unconfirmed, g.Own.Unconfirmed)
	m.others.gauges.add(g, len(m.listFailing(g)), now)
	m.others.gauges.pausedGrowth += m.followPause(g, now).growth
	m.others.addAttempts(g, last.attempts, now)
}

func (s *gauges) add(g *group, failing int, now time.Time) {
	if g.declaration.IsHistory() { // the other gauges would raise alerts, and make autoscalers start workers
		s.historyMessages += g.Waiting
		s.historyBytes += g.WaitingBytes
		if !g.Gap.Accepted.IsZero() {
			s.historyShort = 1
		}
		return
	}
	s.failing += int64(failing)
	s.waiting += g.Waiting
	s.waitingBytes += g.WaitingBytes
	s.retrying += g.Retrying
	s.retryingBytes += g.RetryingBytes
	s.held += g.Held
	s.deadLetterBytes += g.DeadLetterBytes
	s.inFlight += g.InFlight
	s.deadLetters += g.DeadLetters
	s.online += g.countOnline()
	s.stalled += int64(len(g.listStalled(now)))
	for _, member := range g.Members {
		s.silent = max(s.silent, int64(measureSilence(member, now)))
		if member.QoS == 0 {
			s.qos0++
		}
	}
	s.oldest = max(s.oldest, int64(secondsSince(g.Oldest, now)))
	s.fill = max(s.fill, int64(100*g.measureFill()))
	if g.declaration != nil && g.declaration.Paused {
		s.paused = 1
	}
	if g.HasNoRoomForDead {
		s.deadLettersFull = 1
	}
	if g.IsLookAheadFull {
		s.lookAheadFull = 1
	}
}
