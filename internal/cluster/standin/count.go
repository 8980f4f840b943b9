package standin

import (
	"errors"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// CountCopy counts the messages in the replica of a node that no other node has taken over yet.
func (s *Service) CountCopy(node message.NodeID) (*clusterpb.CountCopyResponse, error) {
	record, _ := s.cfg.Meta.Replica(node)
	counts := &clusterpb.CountCopyResponse{}
	err := s.readCopy(node, func(store *msgstore.Store) error {
		jobs, deadLetters, err := s.cfg.Groups.CountInReplica(store)
		for _, n := range jobs {
			counts.Jobs += uint64(n)
		}
		counts.DeadLetters = uint64(deadLetters)
		return errors.Join(err, store.Queues(func(id message.SessionID, on msgstore.QueueInfo) bool {
			if session, ok := s.cfg.Meta.Session(id); ok && session.NeedsReplica(record) {
				counts.Messages += uint64(on.Messages)
			}
			return true
		}))
	})
	return counts, err
}

// CountJobs implements failover.StandIns.
func (s *Service) CountJobs(node message.NodeID) (jobs map[group.Key]int64, err error) {
	err = s.readCopy(node, func(store *msgstore.Store) (err error) {
		jobs, _, err = s.cfg.Groups.CountInReplica(store)
		return err
	})
	return jobs, err
}

// readCopy calls read with a temporary checkpoint of the replica of a node. Unlike find, it begins no takeover, so the node can keep
// writing to its replica.
func (s *Service) readCopy(node message.NodeID, read func(*msgstore.Store) error) error {
	record, _ := s.cfg.Meta.Replica(node)
	dir, err := s.cfg.Holder.Checkpoint(node, record.Store)
	if err != nil {
		return err
	}
	store, err := s.openCheckpoint(dir, nil, s.cfg.Logger)
	if err == nil {
		err = errors.Join(read(store), store.Close())
	}
	return errors.Join(err, s.cfg.FS.RemoveAll(dir))
}
