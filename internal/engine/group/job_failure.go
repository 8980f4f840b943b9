package group

import (
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// isFinalized reports whether this node may store what release 0.9 cannot read.
func (m *Manager) isFinalized() bool { return m.cfg.IsFinalized == nil || m.cfg.IsFinalized() }

// keepLastFailure keeps a member's answer with a job that will be tried again.
func (p *partition) keepLastFailure(j *msgstore.Job, member string, end *queue.JobEnd) {
	if p.m.isFinalized() {
		j.LastFailure = &msgstore.Failure{Member: member, Error: end.Error, Code: end.Code}
	}
}
