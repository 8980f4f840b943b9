package queue

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Delivery is one message for one session.
type Delivery struct {
	Message *message.Message
	// QoS is the granted one of the subscription. The queue lowers it to that of the message
	// unless Options.UpgradeQoS is set.
	QoS byte
	// Retain is the flag of the outgoing PUBLISH.
	Retain          bool
	SubscriptionIDs []uint32
	// Group and Filter are the shared subscription that chose the session;
	// empty for its own subscriptions.
	Group, Filter string
	// Job is set for a message that the group has dispatched. The queue accepts it regardless of its limits, and reports its end to
	// Groups.
	Job msgstore.Job
	// Ticket is zero for a new message, which gets its ticket from the queue. See ticket.Set.Judge for Follows.
	Ticket  ticket.Ticket
	Follows ticket.ID
	// Stamp is the stamp of the first registration whose node may have received the message. 0 stands for the present registration. The
	// message is in doubt while that node's queue is missing; see move.
	Stamp uint64
	// HasSources: former owners of the session may still have older messages.
	HasSources bool
	// IsReceived says that the session has already had the message under another ticket or without one. The queue only records the ticket.
	IsReceived bool
	// MustReturn: the job would overtake an older one of its topic, so the queue records the ticket and returns the job to its group.
	MustReturn bool
	// IsOfferInDoubt: an earlier offer of the entry may have arrived, so its sender could not take it back.
	IsOfferInDoubt bool
	// Clean marks a clean session. No other node has its queue, so a message for a session
	// that has ended counts as lost.
	Clean bool
	// Owned says that nothing but this queue refers to the message once Deliver has returned. The queue then releases the message when the
	// client has it, so that its memory can be used again; see message.Memory.
	Owned bool
	// Waker wakes the connection of the session. It is used only until Deliver returns.
	Waker wake.Waker
}

// outgoingQoS returns the QoS with which the client gets the message.
func (d *Delivery) outgoingQoS(o *Options) byte {
	if o.UpgradeQoS && !slices.Contains(d.SubscriptionIDs, o.ExemptID) {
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
	// IsJob: a shared group has dispatched the message. Attempt is the number that the client is told, or 0.
	IsJob   bool
	owned   bool // see Delivery.Owned
	Attempt uint32
	// Recalls is the latest result of RecallTopic at the time at which a job is sent.
	Recalls uint32
	// IsCopy and CopiedAt are those of msgstore.Job. IsByTopic says that the job was accepted under the policy by_topic.
	IsCopy, IsByTopic bool
	CopiedAt          ticket.Time
	// ReceivedAt is msgstore.Job.FirstReceived, or 0 unless IsJob is set.
	ReceivedAt ticket.Time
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

func (d *Delivery) isJob() bool { return d.Job.Since != 0 }
