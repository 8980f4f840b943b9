package group

import (
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// isBacklog reports whether an entry of a segment is a job, and not a dead letter, a delayed message or a message of a history.
func isBacklog(s *msgstore.Stored) bool {
	return s.Entry.Job.Death == nil && !s.Entry.Job.IsHistory && !groupinfo.IsDelayedGroup(s.Entry.Group, s.Entry.Filter)
}

// countArrival adds an entry from another node or from a backup to the metrics of the queues.
func (m *Manager) countArrival(s *msgstore.Stored) {
	if isBacklog(s) {
		m.cfg.Queues.CountJobIn()
	}
}
