package mixed

import (
	"context"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The kinds of note about a job for a clean member, of which the sending node keeps a copy.
const (
	noteDelete    = 1 // the copy is no longer needed
	noteAskToSend = 2 // precedes the PUBLISH of a QoS 2 job
	noteAllow     = 3
	noteFind      = 5 // follows a lost answer
	noteNotFound  = 6 // the copy goes to another member
)

// note names a job.
type note struct {
	id            message.ID
	group, filter string
}

func (n note) appendAs(b []byte, kind uint64) []byte {
	return fields.AppendStrings(n.id.AppendBinary(fields.AppendNumbers(b, kind, 0)), n.group, n.filter)
}

// receiveNotes handles the notes about jobs. An old node puts several notes in one frame, so the router gets each of the others in a
// frame of its own.
func (a *Adapter) receiveNotes(ctx context.Context, from peer.Identity, b []byte) peer.Code {
	var answers []byte
	r := fields.Reader{Rest: b}
	for len(r.Rest) > 0 {
		start := r.Rest
		kind, _ := r.Number(), r.Number()
		id, rest, err := message.DecodeID(r.Rest)
		if r.Rest = rest; err != nil {
			r.Fail()
			break
		}
		switch n := (note{id, r.Text(), r.Text()}); kind {
		case noteDelete:
			a.cfg.Txns.Do(func(tx *txn.Tx) { a.finishLoan(tx, id) })
		case noteAskToSend:
			answers = n.appendAs(answers, noteAllow)
		case noteFind:
			answers = n.appendAs(answers, noteNotFound)
		default:
			a.Router.Receive(ctx, from, new(newNotes(start[:len(start)-len(r.Rest)])), func(peer.Code) {})
		}
	}
	if len(answers) > 0 {
		a.sendOldNotes(from.Node, answers)
	}
	if r.Err != nil {
		a.cfg.Logger.Warn("could not store a message from another node", "from", from.Name, "error", r.Err)
		return peer.CodeError
	}
	return peer.CodeAccepted
}

func newNotes(b []byte) peer.Publish { return peer.Publish{Message: &message.Message{Payload: b}} }

func (a *Adapter) sendOldNotes(to message.NodeID, b []byte) {
	a.cfg.Port.Forward(to, newNotes(b), peer.ReplyFunc(func(_ peer.Code, err error) {
		if errors.Is(err, peer.ErrBufferFull) || errors.Is(err, peer.ErrUnknownOutcome) {
			time.AfterFunc(retryPause, func() { a.sendOldNotes(to, b) })
		}
	}))
}
