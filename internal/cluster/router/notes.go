package router

import (
	"errors"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// note is a question or an answer about uncommitted retained messages. Number identifies the question.
type note struct {
	Kind   byte
	Number uint32
}

const (
	// noteAwaitRetained asks for noteRetainedCommitted as soon as every member has the retained messages that the receiver had matched.
	noteAwaitRetained     = 7
	noteRetainedCommitted = 8
)

// appendNotes encodes notes. Each is followed by a message id and two strings, which are unused.
func appendNotes(b []byte, list []note) []byte {
	for _, n := range list {
		b = fields.AppendStrings(message.ID{}.AppendBinary(fields.AppendNumbers(b, uint64(n.Kind), uint64(n.Number))), "", "")
	}
	return b
}

// notes has the unsent notes for each node. While one frame is being sent, further notes gather for the
// next. A node without an entry is being sent none.
type notes struct {
	mu      sync.Mutex
	waiting map[message.NodeID][]note
}

// maxNotes limits the notes in one frame.
const maxNotes = 1024

// notesRetry is the pause before a frame is sent again.
const notesRetry = 100 * time.Millisecond

// sendNote queues a note for a node. It does not block.
func (r *Router) sendNote(node message.NodeID, n note) {
	r.notes.mu.Lock()
	waiting, isSending := r.notes.waiting[node]
	r.notes.waiting[node] = append(waiting, n)
	r.notes.mu.Unlock()
	if !isSending {
		r.startTask(func() { r.sendWaitingNotes(node) })
	}
}

// sendWaitingNotes sends frames of notes to a node, one after the other, until none are left.
func (r *Router) sendWaitingNotes(node message.NodeID) {
	r.notes.mu.Lock()
	waiting := r.notes.waiting[node]
	batch := waiting[:min(len(waiting), maxNotes)]
	if r.notes.waiting[node] = waiting[len(batch):]; len(batch) == 0 {
		delete(r.notes.waiting, node)
	}
	r.notes.mu.Unlock()
	if len(batch) > 0 {
		r.sendNoteFrame(node, &peer.Notes{Data: appendNotes(nil, batch)})
	}
}

// sendNoteFrame sends a frame until the node has it. If the node has restarted, its new process ignores
// the notes that do not concern it.
func (r *Router) sendNoteFrame(node message.NodeID, f *peer.Notes) {
	r.cfg.Links.Send(node, f, func(_ peer.Code, err error) {
		if errors.Is(err, peer.ErrBufferFull) || errors.Is(err, peer.ErrUnknownOutcome) {
			time.AfterFunc(notesRetry, func() { r.startTask(func() { r.sendNoteFrame(node, f) }) })
			return
		}
		r.sendWaitingNotes(node)
	})
}

// receiveNotes handles a frame of notes from another node.
func (r *Router) receiveNotes(from message.NodeID, b []byte) (err error) {
	in := fields.Reader{Rest: b}
	for len(in.Rest) > 0 {
		n := note{byte(in.Number()), uint32(in.Number())}
		if _, in.Rest, err = message.DecodeID(in.Rest); err != nil {
			return err
		}
		if _, _ = in.Text(), in.Text(); n.Kind == noteAwaitRetained || n.Kind == noteRetainedCommitted {
			r.onRetainedNote(from, n)
		}
	}
	return in.Err
}
