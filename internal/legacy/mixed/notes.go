package mixed

import (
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

// receiveNotes handles the notes about jobs. The router handles the others, and reports a malformed frame.
func (a *Adapter) receiveNotes(from message.NodeID, b []byte) {
	var answers []byte
	for r := (fields.Reader{Rest: b}); len(r.Rest) > 0; {
		kind, _ := r.Number(), r.Number()
		id, rest, err := message.DecodeID(r.Rest)
		if r.Rest = rest; err != nil {
			break
		}
		switch n := (note{id, r.Text(), r.Text()}); kind {
		case noteDelete:
			a.cfg.Txns.Do(func(tx *txn.Tx) { a.finishLoan(tx, id) })
		case noteAskToSend:
			answers = n.appendAs(answers, noteAllow)
		case noteFind:
			answers = n.appendAs(answers, noteNotFound)
		}
	}
	if len(answers) > 0 {
		a.sendOldNotes(from, answers)
	}
}

func (a *Adapter) sendOldNotes(to message.NodeID, b []byte) {
	a.cfg.Port.Send(to, &peer.Notes{Data: b}, func(_ peer.Code, err error) {
		if errors.Is(err, peer.ErrBufferFull) || errors.Is(err, peer.ErrUnknownOutcome) {
			time.AfterFunc(retryPause, func() { a.sendOldNotes(to, b) })
		}
	})
}
