package router

import (
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// ListSpooled returns the deliveries that a frame in the spool for a node stands for, according to a view of the metadata.
// It delivers nothing. The session of a delivery for a shared group may have ended or left the group.
func (r *Router) ListSpooled(v *state.View, node message.NodeID, frame peer.Frame) map[message.SessionID]queue.Delivery {
	deliveries := map[message.SessionID]queue.Delivery{}
	switch f := frame.(type) {
	case *peer.Direct:
		if s, ok := v.Session(f.Session); f.Group != "" || ok && s.Durable {
			deliveries[f.Session] = r.deliveryOf(f)
		}
	case *peer.Publish:
		m, recipients := f.Message, f.Recipients
		if !f.Addressed {
			recipients = r.findRecipients(m, func(s *state.Session) bool { return isOwnerAt(node, s, f.Applied) })
		}
		for _, to := range recipients {
			id := message.SessionID{Mountpoint: m.Mountpoint, ClientID: to.ClientID}
			if s, ok := v.Session(id); !ok || !s.Durable || hasBegunAfter(s, to) {
				continue
			}
			for _, h := range matchSubscriptions(id, v.Subscriptions(id), m) { // at most one
				deliveries[id] = newDelivery(m, &h.sub, h.ids)
			}
		}
	}
	return deliveries
}
