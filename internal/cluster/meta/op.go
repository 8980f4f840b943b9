package meta

import (
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// op is a command of this node from its proposal until it is applied here.
type op struct {
	cmd *metapb.Command
	// overlay: the command is allowed without a quorum.
	overlay bool
	// volatile: the effect of the command ends with this process, unless the session that it concerns,
	// if any, is durable. So it need not be on disk at once; see raftlog.Lazy.
	volatile bool
	session  message.SessionID
	// hasPermit: the command holds one of proposer.permits.
	hasPermit bool
	// data is the encoding. The log of some member may have it already, so its sequence never changes. If the op is
	// journalled later, it is encoded again, and the cluster applies whichever version it gets first.
	data []byte
	// journalled: the command was applied to localState and answered.
	journalled bool
	outcome    state.Outcome // in localState
	// ignoresLimit: the command is accepted even if the journal is full, because it revokes access or may make room.
	ignoresLimit bool
	// isSessionExpiry: without a quorum, the command gets state.ExpiryStamp.
	isSessionExpiry bool
	// done gets the result once. It is nil when no caller waits for it.
	done chan state.Result
}

// newOp returns an op for an operation; see state.NewCommand.
func newOp(operation proto.Message, o Options) *op {
	return &op{cmd: state.NewCommand(operation), overlay: o.WithoutQuorum}
}

// outlastsProcess reports whether the file of the journal needs the op. A session may be durable on another member.
func (o *op) outlastsProcess() bool { return !o.volatile || o.session != (message.SessionID{}) }
