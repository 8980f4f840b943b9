package session

import (
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// publishBatch has the memory and the message ids that the PUBLISHes of a round share, so that each message costs
// less. A connection has one only while it publishes.
type publishBatch struct {
	hook   hook.Publish   // of the current PUBLISH
	memory message.Memory // of the messages
	ack    *ackSlot       // for the next packet; nil before the first
	// nextID is the next of idsLeft reserved ids, for messages of QoS 0 and 1.
	nextID  message.ID
	idsLeft int

	sender message.Sender
	// allowedTopic is the last topic that the plugins have allowed by client and topic alone, or empty. Further messages to it are not
	// authorized again while the round has the number allowedIn.
	allowedTopic string
	allowedIn    uint32
}

// reservedIDs is the number of ids that are reserved at a time: all connections share their
// sequence.
const reservedIDs = 64

// currentBatch returns the batch of the current round.
func (c *conn) currentBatch() *publishBatch {
	if c.batch == nil {
		c.beginBatch()
	}
	return c.batch
}

func (c *conn) beginBatch() {
	c.batch = c.m.batches.Get().(*publishBatch)
	c.batch.hook.Client, c.batch.sender = c.client, describeSender(&c.client)
}

// hookOf describes a PUBLISH for the plugins. The client is the same for the whole batch.
func (b *publishBatch) hookOf(p *packet.Publish) *hook.Publish {
	h := &b.hook
	h.Mountpoint, h.Topic = h.Client.ID.Mountpoint, p.Topic
	h.Payload, h.Properties = p.Payload, p.Properties
	h.QoS, h.Retain = p.QoS, p.Retain
	h.Expiry, h.HasExpiry = p.Expiry, p.HasExpiry
	h.PacketID, h.Dup = p.PacketID, p.Dup
	h.TopicAlias = p.TopicAlias
	h.Throttle, h.IsTopicAllowed = 0, false
	return h
}

// releaseBatch is called when the packets of a round are handled.
func (c *conn) releaseBatch() {
	if b := c.batch; b != nil {
		b.memory.Release()
		b.hook, b.memory = hook.Publish{}, message.Memory{}
		b.sender, b.allowedTopic = message.Sender{}, ""
		c.batch = nil
		c.m.batches.Put(b)
	}
}

// reserveID returns an id for a message of QoS 0 or 1. Those of QoS 2 are in the order of their
// acceptance, because a session remembers only the latest ones to recognize repetitions.
func (b *publishBatch) reserveID(m *Manager) message.ID {
	if b.idsLeft == 0 {
		b.nextID, b.idsLeft = m.cfg.NextIDs(reservedIDs), reservedIDs
	}
	id := b.nextID
	b.nextID.Sequence++
	b.idsLeft--
	return id
}

// newMessage converts the current PUBLISH, whose payload is still part of the read buffer. The
// messages of a batch share memory, except for retained ones, which stay longer than others, and large
// ones, which must not stay as long as others.
func (b *publishBatch) newMessage(publisher string) *message.Message {
	h := &b.hook
	var single message.Memory
	memory := &b.memory
	if h.Retain || len(h.Payload) > largePacket {
		memory = &single
	}
	m := memory.New()
	m.Mountpoint, m.Topic = h.Mountpoint, h.Topic
	m.Payload, m.Properties = memory.Copy(h.Payload), h.Properties
	m.QoS, m.Retain = h.QoS, h.Retain
	m.Publisher = publisher
	return m
}
