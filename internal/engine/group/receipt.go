package group

import "github.com/mqadmin/mqadmin/internal/engine/txn"

// CountDropped returns how many jobs a group has dropped on this node. It rises during an Accept that drops its job.
func (m *Manager) CountDropped(_ *txn.Tx, k Key) uint64 { return m.findPartition(k).counters.Dropped }
