package group

import (
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// ImportJob stores a job that another broker has queued for a member. The job stays in flight if that member may have received it,
// and otherwise waits for any member.
func (m *Manager) ImportJob(tx *txn.Tx, im *queue.Import, packet queue.ImportedPacket, a *Arrival) (queue.Placement, error) {
	if err := m.Check(tx, a); err != nil {
		return 0, err
	}
	p := m.findPartition(a.Key)
	job := p.newJob(tx, string(a.Policy))
	job.DispatchID = tx.NewID()
	job.ShowsAttempt = p.declared != nil
	placement, err := im.Publish(tx, packet, &queue.ImportedJob{Group: a.Key.Name, Filter: a.Key.Filter, Job: job})
	if err != nil {
		return 0, err
	}
	switch placement {
	case queue.PlaceInGroup:
		m.Accept(tx, a)
	case queue.PlacedInQueue:
		p.count(tx).Accepted++
	case queue.PlacedEarlier:
	}
	return placement, nil
}
