package worker

import "time"

const (
	// firstSearch is the pause after which tries look beyond the jobs in flight. A shorter outage leaves the order of the backlog alone.
	firstSearch = 4
	// These limit one search, because the group writes each job that it passes. The next search continues from there.
	maxSearchJobs  = 2048
	maxSearchBytes = 32 << 20
	maxSearchTime  = 2 * time.Second
)

// search looks for a job that may succeed although those at the front of the backlog fail. It sends each job to the end of the backlog,
// so it works with any window. When the jobs come round again, it stops at the best one.
type search struct {
	began       time.Time
	jobs, bytes int
	passed      map[string]int // by ID
	best        candidate
}

type candidate struct {
	doubt      int
	receivedAt time.Time
}

// isBetter prefers the job that has failed less, and then the newer one.
func (c candidate) isBetter(other candidate) bool {
	return c.doubt < other.doubt || c.doubt == other.doubt && c.receivedAt.After(other.receivedAt)
}

// searchBacklog returns the waiting job at which the search stops, or nil if it needs more jobs.
func (p *Pacer) searchBacklog(now time.Time) *Job {
	s := &p.outage.search
	if s.passed == nil {
		s.began, s.passed = now, map[string]int{}
	}
	for p.HasJobs() {
		job := p.waiting[0]
		c := candidate{p.judge.MeasureDoubt(job.describe()), job.ReceivedAt}
		isBest := s.passed[job.ID] == 1 && !s.best.isBetter(c)
		isBestGone := s.passed[job.ID] > 1
		isAtLimit := s.jobs >= maxSearchJobs || s.bytes >= maxSearchBytes || now.Sub(s.began) >= maxSearchTime
		if isBest || isBestGone || isAtLimit {
			return job
		}
		if s.jobs == 0 || c.isBetter(s.best) {
			s.best = c
		}
		s.passed[job.ID]++
		s.jobs, s.bytes = s.jobs+1, s.bytes+len(job.Payload)
		p.deferJob(p.takeJob(0), Deferral{GoesLast: true})
	}
	return nil
}
