package meta

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// MeasureLags returns for each other member the age of the oldest entry that it has not applied, or nil unless this node leads.
// No commit waits for a slow voter until another voter fails, so nothing else would show it in time.
func (s *Store) MeasureLags() map[message.NodeID]time.Duration {
	l := s.leading.Load()
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	lags, now := map[message.NodeID]time.Duration{}, time.Now()
	for id, pr := range l.progress {
		lags[id] = l.timeline.measureLag(pr.applied, now)
	}
	return lags
}

// maxMilestones bounds a timeline.
const maxMilestones = 1024

// timeline records when the leader reached each index, the oldest first.
type timeline []milestone

type milestone struct {
	index uint64
	at    time.Time
}

// record adds an index unless it is known. A full timeline drops every second milestone of its older half, so a lag of
// several minutes is understated.
func (t *timeline) record(index uint64, now time.Time) {
	all := *t
	if len(all) > 0 && all[len(all)-1].index >= index {
		return
	}
	if len(all) == maxMilestones {
		for i := range maxMilestones / 4 {
			all[i] = all[2*i]
		}
		all = slices.Delete(all, maxMilestones/4, maxMilestones/2)
	}
	all = append(all, milestone{index, now})
	*t = all
}

// measureLag returns how long ago the leader got beyond an index.
func (t *timeline) measureLag(applied uint64, now time.Time) time.Duration {
	for _, m := range *t {
		if m.index > applied {
			return now.Sub(m.at)
		}
	}
	return 0
}
