package dispatch

import "github.com/mqadmin/mqadmin/internal/mqtt/ticket"

// A backlog fills every window at once. That many jobs wait for each other until they have outlived the window of a small store, and
// then cost several times as much. So the fast members of a node share a number of bytes while they get jobs from a backlog.

const (
	// BacklogAge is the time in its partition from which a job counts as part of a backlog.
	BacklogAge ticket.Time = 1_000_000
	// drainBytes is less than such a window holds. entryBytes is about what a job takes there besides its message.
	drainBytes, entryBytes = 4 << 20, 256
	minDrainPlaces         = 4
)

// Drain counts the members of a node that get jobs from a backlog. The zero value is ready to use.
type Drain struct {
	period ticket.Time // counts in steps of activeTime
	// members is the count in this period so far, and formerMembers that of the period before.
	members, formerMembers int
}

// drainer is the state of a member in a Drain.
type drainer struct {
	// until is the time at which the drain ends for the member, unless it gets another job from a backlog.
	until     ticket.Time
	countedIn ticket.Time // see Drain.period
	meanBytes int
	// leastDelay is the cluster's time for a job that has waited behind no others, or 0.
	leastDelay ticket.Time
	// completed counts the jobs since roundStart.
	completed  int
	roundStart ticket.Time
	// needed is twice the number of places that the rate of the last round needs without such waits. It lets a distant member,
	// or one in a slow cluster, grow beyond its share.
	needed int
}

// AssignPlaces counts a member, and returns its Limits.Drain.
func (d *Drain) AssignPlaces(a *Account, now ticket.Time) int {
	m := &a.drainer
	if now >= m.until || a.window.isSlow() {
		return 0
	}
	switch period := now / activeTime; period {
	case d.period:
	case d.period + 1:
		*d = Drain{period: period, formerMembers: d.members}
	default:
		*d = Drain{period: period}
	}
	if m.countedIn != d.period {
		m.countedIn = d.period
		d.members++
	}
	share := drainBytes / max(d.members, d.formerMembers, 1)
	return max(share/(m.meanBytes+entryBytes), m.needed, minDrainPlaces)
}

func (m *drainer) recordArrival(job Job) {
	if !job.IsFromBacklog {
		return
	}
	if job.Since >= m.until {
		*m = drainer{meanBytes: job.Bytes, roundStart: job.Since}
	}
	m.until = job.Since + activeTime + maxDelay
	m.meanBytes += (job.Bytes - m.meanBytes) / 4
}

func (m *drainer) recordCompletion(c Completion, supplyDelay, jobTime ticket.Time) {
	if c.At >= m.until {
		return
	}
	delay, isMeasured := supplyDelay+c.DiskWait, supplyDelay > 0
	if isMeasured && (m.leastDelay == 0 || delay < m.leastDelay) {
		m.leastDelay = delay
	}
	m.completed++
	cycle := jobTime + m.leastDelay
	if length := elapsed(m.roundStart, c.At); length >= 2*cycle+reserve {
		m.needed = int(2 * ticket.Time(m.completed) * cycle / length)
		m.completed, m.roundStart = 0, c.At
	}
}
