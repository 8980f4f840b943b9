package standin

import (
	"errors"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// CountCopy counts the messages in the replica of a node that no other node has taken over yet. It reads a checkpoint of its
// own, so the replica is not fenced.
func (s *Service) CountCopy(node message.NodeID) (_ *clusterpb.CountCopyResponse, err error) {
	record, _ := s.cfg.Meta.Replica(node)
	dir, err := s.cfg.Holder.Checkpoint(node, record.Store)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.cfg.FS.RemoveAll(dir)) }()
	store, err := s.openCheckpoint(dir, nil, s.cfg.Logger)
	if err != nil {
		return nil, err
	}
	jobs, deadLetters, err := s.cfg.Groups.CountInReplica(store)
	counts := &clusterpb.CountCopyResponse{Jobs: uint64(jobs), DeadLetters: uint64(deadLetters)}
	queuesErr := store.Queues(func(id message.SessionID, on msgstore.QueueInfo) bool {
		if session, ok := s.cfg.Meta.Session(id); ok && session.NeedsReplica(record) {
			counts.Messages += uint64(on.Messages)
		}
		return true
	})
	return counts, errors.Join(err, queuesErr, store.Close())
}
