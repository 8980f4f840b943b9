package session

import (
	"cmp"
	"errors"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// ErrReservedID is returned for a client id that only a bridge may use.
var ErrReservedID = errors.New("client ids that begin with " + message.BridgePrefix + " are reserved for bridges")

// Worker is a built-in member of a shared group. It gets its jobs without their encoding, all at QoS 1, and ends them with
// queue.Attachment.EndJobs. Unlike that of a client, its DISCONNECT is not a failed attempt. Implemented in package worker.
type Worker interface {
	// OnAttached is called before CONNACK.
	OnAttached(*queue.Attachment)
	// OnJob replaces a PUBLISH. It may keep the message, but not o, and must not wait for the work.
	OnJob(o *queue.Out)
}

// Internal describes the connection of a bridge to its own broker. A bridge is not a client: no plugin
// authenticates it, and bans and the limits for clients do not apply. Its PUBLISH has a message expiry
// interval of 0 if the message has expired in the window, so that the bridge can drop it.
type Internal struct {
	// Offline keeps the session on this node while its queue behaves as if there were no connection. So
	// no message is in flight while the bridge cannot forward it.
	Offline bool
	// ResetInFlight discards the state of QoS 2 in both directions first, see queue.Queue.ResetInFlight.
	ResetInFlight bool
	// IsObserver marks a client that only watches messages, see queue.DetachOptions.
	IsObserver bool
	// IsProbe marks a subscriber of a health check. Its connects and disconnects are neither events nor logged.
	IsProbe bool
	// OnInline is nil unless the connection belongs to a program that embeds the broker. It is called before each PUBLISH is sent, may keep
	// its message, and must not wait. Only the limits in bytes apply to the queue of such a connection.
	OnInline func(m *message.Message)
	// Worker is nil unless the connection belongs to a built-in member of a group.
	Worker Worker
	// FindReceipt is nil unless the connection belongs to a producer. It returns the receipt for the PUBLISH with a packet identifier,
	// in which the producer has chosen the ID.
	FindReceipt func(packetID uint16) *Receipt

	parking parking // only for a producer
}

// isMovable reports whether the other end of a connection can choose another node.
func (i *Internal) isMovable() bool { return i == nil || i.Worker != nil || i.isProducer() }

func (i *Internal) isProducer() bool { return i != nil && i.FindReceipt != nil }

// findWorker returns nil for a client, whose Internal is nil.
func (i *Internal) findWorker() Worker {
	if i == nil {
		return nil
	}
	return i.Worker
}

// adjustSettings returns the settings for a connection. It returns s itself for a client, whose
// Internal is nil.
func (i *Internal) adjustSettings(s *Settings) *Settings {
	if i == nil {
		return s
	}
	own := *s
	own.AllowAnonymous, own.DeliverMode = true, queue.Exclusive
	own.MaxClientIDSize, own.MaxConnectSize = 0, 0
	own.MaxConnectRate, own.ServerKeepAlive = 0, 0
	own.MaxMessageSize, own.MaxSubscriptions = 0, 0
	own.MaxMessageRate, own.MaxUserMessageRate = 0, 0
	own.ReceiveMaxBroker, own.ReceiveMaxClient = 0, 0
	own.IsObserver, own.LIFO = i.IsObserver, own.LIFO && !i.IsObserver
	if i.OnInline != nil {
		own.FixLimits(new(-1), new(-1))
		own.LIFO = false
	}
	if i.Worker != nil {
		own.UpgradeQoS, own.LIFO = true, false
		own.MaxInflightBytes = cmp.Or(own.MaxInflightBytes, own.MaxOnlineBytes)
	}
	return &own
}

// attach attaches c to its queue. For a client, whose Internal is nil, it does nothing else.
func (i *Internal) attach(c *conn, q *queue.Queue) (*queue.Attachment, error) {
	if i != nil && i.ResetInFlight {
		if err := q.ResetInFlight(); err != nil {
			return nil, err
		}
	}
	att, err := q.Attach(c)
	if err == nil && i != nil && i.Offline {
		att.Detach(queue.DetachOptions{Expiry: c.expiry, Reason: "the bridge is not connected to its remote broker"})
	}
	if w := i.findWorker(); err == nil && w != nil {
		w.OnAttached(att)
	}
	return att, err
}
