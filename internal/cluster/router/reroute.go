package router

import (
	"errors"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// This file handles spooled frames that their node will not receive.

// Reroute delivers a frame that was spooled for a node which is not a member, to the present owners of its sessions.
// done gets the part of the frame that has to stay in the spool: nil if there is none, and the frame itself if
// nothing was delivered. It is not called if this node stops.
//
// isForeign reports that the node belonged to another cluster, as it does after the metadata was wiped. A session
// that is not known may then still arrive, with the node that has it on its disk.
func (r *Router) Reroute(gone message.NodeID, frame peer.Frame, isForeign bool, done func(rest peer.Frame)) {
	switch f := frame.(type) {
	case *peer.Publish:
		r.reroutePublish(gone, f, isForeign, done)
	case *peer.Direct:
		if isForeign && !r.hasSubscriber(f) {
			done(f)
			return
		}
		r.storeSpooled(peer.Identity{Node: r.cfg.Self}, *f, wake.Waker{}, func(peer.Code) { done(nil) })
	default: // a mark
		done(nil)
	}
}

// hasSubscriber reports whether the metadata has a session that wants the message of f.
func (r *Router) hasSubscriber(f *peer.Direct) bool {
	if f.Group != "" {
		return r.findGroup(f.Message.Mountpoint, groupKey{f.Group, f.Filter}) != nil
	}
	return len(r.matchSession(f.Session, f.Message)) > 0
}

func (r *Router) reroutePublish(gone message.NodeID, f *peer.Publish, isForeign bool, done func(rest peer.Frame)) {
	recipients := f.Recipients
	if !f.Addressed {
		recipients = r.findRecipients(f.Message, func(s *state.Session) bool {
			// The index means nothing in this cluster. The sessions of this node got the message when it was published.
			return isForeign && s.Owner != r.cfg.Self || !isForeign && isOwnerAt(gone, s, f.Applied)
		})
		if isForeign && len(recipients) == 0 {
			done(f)
			return
		}
	}
	isFinished := make([]bool, len(recipients))
	p := newJoin(func(error) {
		rest := &peer.Publish{Message: f.Message, Applied: f.Applied, Addressed: true, Repeated: f.Repeated}
		for i, to := range recipients {
			if !isFinished[i] {
				rest.Recipients = append(rest.Recipients, to)
			}
		}
		switch {
		case len(rest.Recipients) == 0:
			done(nil)
		case len(rest.Recipients) == len(recipients) || !r.addresses.Load(): // after a rollback nobody could read rest
			done(f)
		default:
			done(rest)
		}
	})
	for i, to := range recipients {
		p.addDestination()
		r.sendToRecipient(to, f.Message, f.Repeated, func(err error) {
			if errors.Is(err, errUnknownRecipient) && !isForeign {
				r.recordUnknown(to, f.Message)
				err = nil
			}
			isFinished[i] = err == nil
			p.finishDestination(nil)
		})
	}
	p.finishDestination(nil)
}

// findRecipients returns the durable sessions that subscribe to m and for which is returns true.
func (r *Router) findRecipients(m *message.Message, is func(*state.Session) bool) (found []peer.Recipient) {
	r.version.readTables(func() {
		found = nil
		if t := r.tables.lookup(m.Mountpoint); t != nil {
			t.durable.Match(m.Topic, func(_ message.SessionID, sub subOptions) {
				if s := sub.session(); is(s) {
					found = append(found, recipientOf(s))
				}
			})
		}
	})
	return sortRecipients(found)
}

// DiscardSpooled deletes the spooled messages for an unreachable node whose sessions have all ended, and returns
// their number. It looks only at messages that were matched up to index, which this node must have applied. Messages
// of shared groups stay, because other members can get them.
func (r *Router) DiscardSpooled(node message.NodeID, index uint64) (n int) {
	r.cfg.Links.OfferSpooled(r.ctx, node, func(frame peer.Frame, _ bool, done func(bool)) {
		isDiscarded := false
		switch f := frame.(type) {
		case *peer.Publish:
			isDiscarded = f.Applied <= index && r.discardIfEnded(node, f)
		case *peer.Direct:
			if _, ok := r.cfg.Metadata.Session(f.Session); !ok && f.Group == "" {
				r.recordLoss(loss.SessionEnded, f.Session, f.Message)
				isDiscarded = true
			}
		}
		if isDiscarded {
			n++
		}
		done(isDiscarded)
	})
	return n
}

// discardIfEnded counts the message of a spooled frame as lost if none of its sessions exists, and reports that.
func (r *Router) discardIfEnded(node message.NodeID, f *peer.Publish) bool {
	m := f.Message
	idOf := func(to peer.Recipient) message.SessionID {
		return message.SessionID{Mountpoint: m.Mountpoint, ClientID: to.ClientID}
	}
	isWanted := slices.ContainsFunc(f.Recipients, func(to peer.Recipient) bool {
		s, ok := r.cfg.Metadata.Session(idOf(to))
		return ok && !hasBegunAfter(s, to)
	})
	if isWanted || !f.Addressed && len(r.findRecipients(m, func(s *state.Session) bool { return isOwnerAt(node, s, f.Applied) })) > 0 {
		return false
	}
	for _, to := range f.Recipients {
		r.recordLoss(loss.SessionEnded, idOf(to), m)
	}
	if len(f.Recipients) == 0 && !f.Narrowed { // one loss, because the number of former receivers is unknown
		r.recordLoss(loss.SessionEnded, message.SessionID{}, m)
	}
	return true
}
