package session

import (
	"cmp"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Traits are the ways in which a connection within the process differs from that of a network client, whose Traits are zero. The code
// that creates a built-in client chooses them, and this package knows only the traits. Those of its session are in message.Trait.
type Traits struct {
	// IsTrusted is set for every connection within the process, and the other traits require it. No plugin authenticates such a client,
	// and bans, quotas and the limits for clients do not apply. It may use a reserved client id. A message that has expired in its window
	// arrives with an expiry interval of 0, so that the client can drop it.
	IsTrusted bool
	// IsMovable says that the client can continue on another node, as a network client can.
	IsMovable bool
	// StaysOffline keeps the session on this node while its queue behaves as if there were no connection. So no message is in flight
	// while the client cannot pass it on.
	StaysOffline bool
	// ResetsInFlight discards the state of QoS 2 in both directions first, see queue.Queue.ResetInFlight.
	ResetsInFlight bool
	// IsObserver says that the client only watches messages, see queue.Options.IsObserver.
	IsObserver bool
	// IsUnlogged keeps the connects and disconnects of the client out of the events and the log.
	IsUnlogged bool
	// AcksOutOfOrder lets the client's messages pass those of its earlier ones that wait for room, see parking. Their acknowledgements
	// are written as soon as they are complete. The listener must have only one connection.
	AcksOutOfOrder bool

	// FindReceipt, unless nil, returns the receipt for the QoS 2 PUBLISH with a packet identifier. The client has chosen the job ID in it.
	FindReceipt func(packetID uint16) *Receipt
	// OnSend, unless nil, is called before each PUBLISH is sent. It may keep the message, and must not wait. Only the limits in bytes
	// apply to the queue of such a connection.
	OnSend func(m *message.Message)
	// Receiver, unless nil, gets the messages instead of the socket. The connection is then not counted as a client.
	Receiver JobReceiver

	parking parking // used only with AcksOutOfOrder
}

// JobReceiver gets the jobs of a session with message.ReportsResults without their encoding, all at QoS 1. It ends them with
// queue.Attachment.EndJobs. Package worker implements it.
type JobReceiver interface {
	// OnAttached is called before CONNACK.
	OnAttached(*queue.Attachment)
	// OnJob replaces a PUBLISH. It may keep the message, but not o, and must not wait for the work.
	OnJob(o *queue.Out)
}

// adjustSettings returns the settings for a connection with these traits. For a network client, that is s itself.
func (t *Traits) adjustSettings(s *Settings) *Settings {
	if !t.IsTrusted {
		return s
	}
	own := *s
	own.AllowAnonymous, own.DeliverMode = true, queue.Exclusive
	own.MaxClientIDSize, own.MaxConnectSize = 0, 0
	own.MaxConnectRate, own.ServerKeepAlive = 0, 0
	own.MaxMessageSize, own.MaxSubscriptions = 0, 0
	own.MaxMessageRate, own.MaxUserMessageRate = 0, 0
	own.ReceiveMaxBroker, own.ReceiveMaxClient = 0, 0
	own.IsObserver, own.LIFO = t.IsObserver, own.LIFO && !t.IsObserver
	if t.OnSend != nil {
		own.FixLimits(new(-1), new(-1))
		own.LIFO = false
	}
	if t.Receiver != nil {
		own.UpgradeQoS, own.LIFO = true, false
		own.MaxInflightBytes = cmp.Or(own.MaxInflightBytes, own.MaxOnlineBytes)
	}
	return &own
}

// attach attaches c to its queue, with the steps that the traits add before and after.
func (t *Traits) attach(c *conn, q *queue.Queue) (*queue.Attachment, error) {
	if t.ResetsInFlight {
		if err := q.ResetInFlight(); err != nil {
			return nil, err
		}
	}
	att, err := q.Attach(c)
	if err == nil && t.StaysOffline {
		att.Detach(queue.DetachOptions{Expiry: c.expiry, Reason: "the bridge is not connected to its remote broker"})
	}
	if err == nil && t.Receiver != nil {
		t.Receiver.OnAttached(att)
	}
	return att, err
}
