package diskshare

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

const (
	// warningPercent is the use of the room from which the largest backlog is named.
	warningPercent = 70
	// These are the times between two measurements while little is written.
	shortInterval, idleInterval = time.Second, 5 * time.Second
	minPause                    = 20 * time.Millisecond
	// timePerByte is less than any store needs, so that a pause ends before the room does.
	timePerByte = time.Nanosecond
	// restPerBacklog limits the processor time for very many sessions.
	restPerBacklog = 5 * time.Microsecond
)

// Store is the message store of the node.
type Store interface {
	// Grown signals that enough was written to the disk for a new measurement.
	Grown() <-chan struct{}
	// SetTight says whether space is worth more than the work of freeing it.
	SetTight(bool)
}

// Config has the dependencies of a Monitor.
type Config struct {
	Limits *Limits
	Store  Store
	// MeasureOwn and MeasureHolder describe the disk of this node and that of its second copy.
	MeasureOwn    func() Disk
	MeasureHolder func(context.Context) Disk
	// ChooseReserve returns the reserve for a disk of some size. With 0 there are no limits.
	ChooseReserve func(size int64) int64
	Backlogs      []iter.Seq[Backlog]
	// Histories may be nil.
	Histories Histories
	Metrics   *metrics.Registry
	Logger    *slog.Logger
}

// Status is the result of a measurement.
type Status struct {
	// Room is that of the disk which has less left.
	Room
	// Largest is the largest backlog that has to stop when the room is used up. It is zero while much room is left.
	Largest Backlog
}

// Monitor keeps the Limits in step with the disks.
type Monitor struct {
	cfg    Config
	status atomic.Pointer[Status]
	// sizes is memory that update uses again.
	sizes [classCount][]int64
}

// NewMonitor returns a Monitor that has measured nothing yet.
func NewMonitor(cfg Config) *Monitor {
	if cfg.Histories == nil {
		cfg.Histories = noHistories{}
	}
	m := &Monitor{cfg: cfg}
	m.status.Store(&Status{})
	cfg.Metrics.Gauge("backlog_room_used_percent", "How much of the disk space for backlogs is used, on this node or on the holder of its second copy. "+
		"At 100, the largest backlogs stop growing. The value is 0 without message_store.reserved_space.", func() int64 { return m.Status().Percent() })
	m.registerLargest(Backlog{})
	return m
}

// Status returns the last measurement.
func (m *Monitor) Status() Status { return *m.status.Load() }

// Run updates the limits until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	for ctx.Err() == nil {
		room := m.measureRoom(ctx)
		rest := time.Duration(m.update(room)) * restPerBacklog
		interval, pause := idleInterval, min(time.Duration(room.Left)*timePerByte, shortInterval)
		if room.reserve == 0 || room.isOnlyForHistories && !m.cfg.Histories.Exist() {
			pause = shortInterval
		} else if room.Left < room.reserve {
			interval = shortInterval
		}
		cadence.Pause(ctx, max(pause, rest, minPause))
		select {
		case <-m.cfg.Store.Grown():
		case <-cadence.After(ctx, interval):
		case <-ctx.Done():
		}
	}
}

func (m *Monitor) measureRoom(ctx context.Context) Room {
	own := m.cfg.MeasureOwn()
	if own.Size == 0 {
		m.cfg.Store.SetTight(false)
		return Room{}
	}
	room, hasHistory := m.findRoom(own), m.cfg.Histories.Exist()
	// Garbage has to go before it stops a backlog, or takes much of the room of a history.
	mayStopBacklog := !room.isOnlyForHistories && room.Left < room.reserve/2
	m.cfg.Store.SetTight(mayStopBacklog || hasHistory && room.Percent() >= warningPercent)
	if room.isOnlyForHistories && !hasHistory {
		return room
	}
	if holder := m.cfg.MeasureHolder(ctx); holder.Size > 0 && m.findRoom(holder).Left < room.Left {
		return m.findRoom(holder)
	}
	return room
}

func (m *Monitor) findRoom(d Disk) Room {
	reserve := m.cfg.ChooseReserve(d.Size)
	room := d.findRoom(cmp.Or(reserve, AutoReserve(d.Size)))
	room.isOnlyForHistories = reserve == 0
	return room
}

// update sets the limits and the status, and returns the number of backlogs that it has looked at.
func (m *Monitor) update(room Room) (count int) {
	givingWay := m.cfg.Histories.Limit(room.findHistorySize())
	var largest [classCount]Backlog
	if room.Percent() >= warningPercent {
		largest = m.collectSizes()
	} else {
		clear(m.sizes[:])
	}
	// Unlike histories, expendable backlogs keep the share of short ones, so that a full disk does not cost clean sessions each short backlog.
	free, share := room.findHistorySize(), room.findShare()
	inExpendable := m.shrinkClass(Expendable, max(free, share))
	givingWay += max(inExpendable-2*share, 0) // they exceed their limit until the next measurement
	// Leftovers keep some room too, or each new dead letter would be deleted at once. They keep less, because they stay for days.
	leftoverShare := share / 2
	inLeftover := m.shrinkClass(Leftover, max(free-inExpendable, leftoverShare))
	givingWay += max(inLeftover-2*leftoverShare, 0)
	if room.isOnlyForHistories {
		room, largest = Room{}, [classCount]Backlog{}
	}
	status := Status{Room: room}
	for c, b := range largest[:Expendable] {
		count += len(m.sizes[c])
		limit := FindLimit(m.sizes[c], room.findShare())
		if b.Bytes >= max(limit, givingWay) && b.Bytes > status.Largest.Bytes {
			status.Largest = b
		}
		if room.Left >= 0 || givingWay > 0 {
			limit = 0
		}
		m.cfg.Limits.Set(Class(c), limit)
	}
	m.publishStatus(status)
	return count
}

// shrinkClass makes the backlogs of a class shrink to a total size, and returns the size that they have now.
func (m *Monitor) shrinkClass(c Class, room int64) (used int64) {
	limit := int64(0)
	if len(m.sizes[c]) > 0 {
		limit = max(FindEqualShare(m.sizes[c], room), 1)
	}
	m.cfg.Limits.Set(c, limit)
	for _, size := range m.sizes[c] {
		used += size
	}
	return used
}

// collectSizes returns the largest session or group of each class.
func (m *Monitor) collectSizes() (largest [classCount]Backlog) {
	for c := range m.sizes {
		m.sizes[c] = m.sizes[c][:0]
	}
	for _, list := range m.cfg.Backlogs {
		for b := range list {
			m.sizes[b.Class] = append(m.sizes[b.Class], b.Bytes)
			if b.Kind != "" && isLarger(b, largest[b.Class]) {
				largest[b.Class] = b
			}
		}
	}
	return largest
}

// isLarger orders equal backlogs by name, so that an alert keeps its labels.
func isLarger(a, b Backlog) bool { return a.Bytes > b.Bytes || a.Bytes == b.Bytes && a.Name < b.Name }

func (m *Monitor) publishStatus(s Status) {
	before := m.status.Swap(&s)
	if former := labelBacklog(before.Largest); former != labelBacklog(s.Largest) {
		m.registerLargest(s.Largest)
		m.cfg.Metrics.Remove(largestMetric, former[:]...)
	}
	if s.Left < 0 && before.Left >= 0 {
		m.cfg.Logger.Warn("the disk of this node or of its second copy has only message_store.reserved_space left, so the largest backlogs cannot grow",
			"largest", s.Largest.Name, "bytes", s.Largest.Bytes)
	}
}

const largestMetric = "backlog_largest_bytes"

func (m *Monitor) registerLargest(b Backlog) {
	labels := labelBacklog(b)
	m.cfg.Metrics.Gauge(largestMetric, "Size of the largest backlog on this node that will stop growing when the disks have no more room. "+
		"The value is 0 while backlog_room_used_percent is below 70.", func() int64 { return m.Status().Largest.Bytes }, labels[:]...)
}

// labelBacklog names only a group, because the metrics need no key, and the name of a session is a client id.
func labelBacklog(b Backlog) [2]metrics.Label {
	name := ""
	if b.Kind == Group {
		name = strings.ToValidUTF8(b.Name, "?")
	}
	return [2]metrics.Label{{Name: "kind", Value: string(b.Kind)}, {Name: "backlog", Value: name}}
}
