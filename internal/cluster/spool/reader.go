package spool

import (
	"errors"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Sessions has the registrations of the sessions. Implemented by meta.Store.
type Sessions interface {
	Session(id message.SessionID) (*state.Session, bool)
}

// Reader reads the spools in a message store. It leaves out the recipients that have received a frame through a stand-in. The frames
// on the disk keep them, because rewriting a frame for each of its recipients would take quadratic time.
type Reader struct {
	store    *msgstore.Store
	sender   message.NodeID
	sessions Sessions
}

// NewReader returns a Reader for the store of the node sender. With nil sessions it leaves nothing out.
func NewReader(store *msgstore.Store, sender message.NodeID, sessions Sessions) *Reader {
	return &Reader{store, sender, sessions}
}

// Nodes lists the nodes for which frames are on disk.
func (r *Reader) Nodes() ([]message.NodeID, error) { return listNodes(r.store) }

// pageBytes limits the memory of one Read.
const pageBytes = 512 << 10

// Read implements peer.Spool.
func (r *Reader) Read(node message.NodeID, from uint64, limit int) ([]peer.Spooled, error) {
	records, isCut, err := r.store.ReadLogPage(logName(node), from, limit, pageBytes)
	if err != nil {
		return nil, err
	}
	out := make([]peer.Spooled, len(records))
	for i, record := range records {
		if out[i] = (peer.Spooled{Seq: record.Seq, Frame: record.Data}); r.sessions != nil {
			out[i] = r.narrow(node, out[i])
		}
	}
	if isCut {
		out[len(out)-1].FillsPage = true
	}
	return out, nil
}

// deleteRetry is the pause after a failed deletion.
const deleteRetry = time.Second

// Delete deletes the frames up to a sequence. It does not wait for the disk, and tries again until the store is closed.
func (r *Reader) Delete(node message.NodeID, upTo uint64) {
	b := r.store.NewBatch()
	b.TruncateLog(logName(node), upTo)
	r.store.Commit(b, func(err error) {
		if err != nil && !errors.Is(err, msgstore.ErrClosed) {
			time.AfterFunc(deleteRetry, func() { r.Delete(node, upTo) })
		}
	})
}

// IsCopyable reports whether a stand-in takes a spooled frame into its queues. The sender may give a message of a shared
// group to another member at any moment, and a frame without recipients cannot be narrowed.
func IsCopyable(frame peer.Frame) bool {
	switch f := frame.(type) {
	case *peer.Publish:
		return f.Addressed
	case *peer.Direct:
		return f.Group == ""
	}
	return false
}

// narrow removes the recipients that have received a frame through the stand-in of node.
func (r *Reader) narrow(node message.NodeID, s peer.Spooled) peer.Spooled {
	frame, err := peer.DecodeSpooled(s)
	if err != nil || !IsCopyable(frame) {
		return s
	}
	hasReceived := func(id message.SessionID) bool {
		session, ok := r.sessions.Session(id)
		if !ok {
			return false
		}
		copied, _ := session.CopiedFrom(node)
		return copied.Covers(r.sender, s.Seq)
	}
	switch f := frame.(type) {
	case *peer.Direct:
		if hasReceived(f.Session) {
			s.Frame = peer.EncodeSpooled(&peer.Mark{}) // has no effect
		}
	case *peer.Publish: // it stays without recipients too, for the clean sessions of the node
		before := len(f.Recipients)
		f.Recipients = slices.DeleteFunc(f.Recipients, func(to peer.Recipient) bool {
			return hasReceived(message.SessionID{Mountpoint: f.Message.Mountpoint, ClientID: to.ClientID})
		})
		if len(f.Recipients) < before {
			s.Frame, s.Narrowed = peer.EncodeSpooled(f), true
		}
	}
	return s
}
