package router

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/router/copies"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// The notes about uncommitted retained messages share their frames with those about copies. Number
// identifies the query.
const (
	// noteAwaitRetained asks for noteRetainedCommitted as soon as every member has the retained
	// messages that the receiver had matched.
	noteAwaitRetained     copies.Kind = 7
	noteRetainedCommitted copies.Kind = 8
)

// notes has the unsent notes for each node. While one frame is being sent, further notes gather for the
// next. A node without an entry is being sent none.
type notes struct {
	mu      sync.Mutex
	waiting map[message.NodeID][]copies.Note
}

// maxNotes limits the notes in one frame.
const maxNotes = 1024

// notesRetry is the pause before a frame is sent again.
const notesRetry = 100 * time.Millisecond

// sendNote queues a note for a node. It does not block.
func (r *Router) sendNote(node message.NodeID, n copies.Note) {
	r.notes.mu.Lock()
	waiting, isSending := r.notes.waiting[node]
	r.notes.waiting[node] = append(waiting, n)
	r.notes.mu.Unlock()
	if !isSending {
		r.startTask(func() { r.sendWaitingNotes(node) }) // the caller may hold locks of the queue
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
		r.sendNoteFrame(node, &peer.Notes{Data: copies.AppendNotes(nil, batch)})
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
func (r *Router) receiveNotes(from message.NodeID, b []byte) {
	list, err := copies.DecodeNotes(b)
	if err != nil {
		r.cfg.Logger.Error("ignoring a message from another node", "node", from.String(), "error", err)
		return
	}
	for _, n := range list {
		if n.Kind == noteAwaitRetained || n.Kind == noteRetainedCommitted {
			r.onRetainedNote(from, n)
		} else {
			r.copies.OnNote(from, n)
		}
	}
}

// AwaitNotes waits until all reachable nodes have their notes, or ctx ends. A node that lacks them takes messages for lost
// that their clients have received.
func (r *Router) AwaitNotes(ctx context.Context) {
	cadence.Await(ctx, notesRetry/10, func() bool {
		r.notes.mu.Lock()
		nodes := slices.Collect(maps.Keys(r.notes.waiting))
		r.notes.mu.Unlock()
		return !slices.ContainsFunc(nodes, r.cfg.Links.IsUp)
	})
}
