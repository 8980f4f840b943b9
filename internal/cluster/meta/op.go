package meta

import (
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// op is a command of this node from its proposal until it is applied here. The fields that change after enqueue are guarded by
// proposer.mu, except that the run loop sets outcome.
type op struct {
	cmd *metapb.Command
	// withoutQuorum permits the command to enter the overlay during a netsplit. Any other command then fails with ErrNoQuorum.
	withoutQuorum bool
	// volatile: the effect of the command ends with this process, unless the session that it concerns,
	// if any, is durable. So it need not be on disk at once; see raftlog.Lazy.
	volatile bool
	session  message.SessionID
	// hasPermit: the command holds one of proposer.permits.
	hasPermit bool
	// data is the encoding. The log of some member may have it already, so its sequence never changes. If the op is
	// journalled later, it is encoded again, and the cluster applies whichever version it gets first.
	data []byte
	// journalled says that the command is in the overlay: it was applied to the provisional view, and its caller has the answer. The op
	// stays in the queue until a leader has committed it, or a compaction has found it superseded.
	journalled bool
	outcome    state.Outcome // in the provisional view
	// ignoresLimit: the command is accepted even if the journal is full, because it revokes access or may make room.
	ignoresLimit bool
	// isSessionExpiry: without a quorum, the command gets state.ExpiryStamp.
	isSessionExpiry bool
	// done gets the result once. It is nil when no caller waits for it.
	done chan state.Result
}

// newOp returns an op for an operation; see state.NewCommand.
func newOp(operation proto.Message, o Options) *op {
	return &op{cmd: state.NewCommand(operation), withoutQuorum: o.WithoutQuorum}
}

// outlastsProcess reports whether the op has to be written to the journal, because its effect matters after a restart. That is true of
// every op for a session, even a clean one, because the session may be durable on the other side of the netsplit.
func (o *op) outlastsProcess() bool { return !o.volatile || o.session != (message.SessionID{}) }
