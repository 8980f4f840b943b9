package queue

import (
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Delivery is one message for one session. Config.Redispatch passes one to the router, which makes
// another one for the next member. So a new field that the next member needs, too, has to be copied there.
type Delivery struct {
	Message *message.Message
	// MatchedAt is the metadata index at which another node has matched the message, or 0. See OpenRequest.ReturnedAt.
	MatchedAt uint64
	// QoS is the granted one of the subscription. The queue lowers it to that of the message
	// unless Options.UpgradeQoS is set.
	QoS byte
	// Retain is the flag of the outgoing PUBLISH.
	Retain          bool
	SubscriptionIDs []uint32
	// Group and Filter are the shared subscription that chose the session;
	// empty for its own subscriptions.
	Group, Filter string
	// RefuseIfOffline refuses the message with ErrOffline instead of storing it, so that the router
	// tries another member of the shared group.
	RefuseIfOffline bool
	// MayRepeat marks a message that may have been delivered before, because its routing was
	// interrupted. The queue drops it if it has received the message.
	MayRepeat bool
	// Redispatched marks a message of a shared group that comes from another node or from another
	// member. If a member here received it when it was published, that member has given it
	// up since.
	Redispatched bool
	// Previous is set for a message from a redispatch queue. The batch that stores the message deletes it there.
	// A message that is not stored is deleted there after done.
	Previous *PreviousPlace
	// FormerCluster is set for a redispatched message that was stored before this process started. It is the cluster to
	// which the node belonged then.
	FormerCluster message.ClusterID
	// Clean marks a clean session. No other node has its queue, so a message for a session
	// that has ended counts as lost.
	Clean bool
	// Owned: when Deliver has returned, nothing but the queue refers to the message, so its memory can be used
	// again after the client has it.
	Owned bool
	// Copy is set for a message of a clean session of which another node keeps a copy. None is kept
	// of a message that is sent with QoS 0.
	Copy Copy
	// Waker wakes the connection of the session. It is used only until Deliver returns.
	Waker wake.Waker
}

// outgoingQoS returns the QoS with which the client gets the message. upgrade is Options.UpgradeQoS.
func (d *Delivery) outgoingQoS(upgrade bool) byte {
	if upgrade {
		return d.QoS
	}
	return min(d.QoS, d.Message.QoS)
}

// Out is one packet for the client: a PUBLISH, or a PUBREL if Pubrel is set.
type Out struct {
	Pubrel   bool
	Dup      bool // the client may have the message already; after a restart perhaps it was never sent
	QoS      byte
	Retain   bool
	PacketID uint16 // 0 with QoS 0
	owned    bool   // see Delivery.Owned
	// Message is nil with Pubrel.
	Message         *message.Message
	SubscriptionIDs []uint32
}

// Release is called when the packet is encoded, and nothing refers to Message any more. Without it the
// collector frees the message.
func (o *Out) Release() {
	if o.owned {
		o.Message.Release()
	}
}
