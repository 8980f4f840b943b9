package spool

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ReadSnapshot calls fn with the frames of each spool in a snapshot, oldest first. If fn returns false, the rest of that
// spool is skipped.
func ReadSnapshot(snapshot *msgstore.Snapshot, fn func(node message.NodeID, frame msgstore.LogRecord) (more bool, err error)) error {
	nodes, err := listNodes(snapshot)
	if err != nil {
		return err
	}
	for _, node := range nodes {
		if err := snapshot.ReadLog(logName(node), func(frame msgstore.LogRecord) (bool, error) { return fn(node, frame) }); err != nil {
			return err
		}
	}
	return nil
}
