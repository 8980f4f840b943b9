package nodetest

import (
	"context"
	"errors"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

var errNoReplica = errors.New("this node holds no second copy")

// NoStandIns implements cluster.StandIns for a node that holds no second copy.
type NoStandIns struct{}

// TakeOver implements cluster.StandIns.
func (NoStandIns) TakeOver(message.NodeID, phase.Takeover) bool { return false }

// DescribeUse implements cluster.StandIns.
func (NoStandIns) DescribeUse(message.NodeID) phase.Use { return phase.Unused }

// IsStale implements cluster.StandIns.
func (NoStandIns) IsStale(message.NodeID) bool { return false }

// ListTakenOver implements cluster.StandIns.
func (NoStandIns) ListTakenOver() []string { return nil }

// CountJobs implements cluster.StandIns.
func (NoStandIns) CountJobs(message.NodeID) (map[group.Key]int64, error) { return nil, errNoReplica }

// ReadTaken implements cluster.StandIns.
func (NoStandIns) ReadTaken(context.Context, message.NodeID) (group.Segments, error) {
	return group.Segments{}, nil
}

// ReportTaken implements cluster.StandIns.
func (NoStandIns) ReportTaken(_ context.Context, _ message.NodeID, segments group.Segments) (group.Segments, error) {
	return segments, nil
}

// ReadSettled implements cluster.StandIns.
func (NoStandIns) ReadSettled(context.Context, message.NodeID) (ticket.Set, error) {
	return nil, errNoReplica
}

// ReadQueue implements cluster.StandIns.
func (NoStandIns) ReadQueue(context.Context, message.NodeID, *clusterpb.ReadQueueRequest) (*clusterpb.ReadQueueResponse, error) {
	return nil, errNoReplica
}

// FlushReplica implements cluster.StandIns.
func (NoStandIns) FlushReplica(context.Context, message.NodeID, message.NodeID, bool) (bool, error) {
	return false, errNoReplica
}

// FlushRemoved implements cluster.StandIns.
func (NoStandIns) FlushRemoved(context.Context, message.NodeID) error { return nil }

// HasResent implements queue.ResentKeeper.
func (NoStandIns) HasResent() bool { return false }

// ListResent implements queue.ResentKeeper.
func (NoStandIns) ListResent() []queue.Attempt { return nil }

// SettleResent implements queue.ResentKeeper.
func (NoStandIns) SettleResent(queue.Repeats) {}
