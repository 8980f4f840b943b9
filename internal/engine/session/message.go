package session

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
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

// setExpiry applies the message expiry interval of a publisher. MQTT counts whole seconds, so an interval of 0 leaves a message
// one second to reach the subscribers that are connected, on any node.
func (m *Manager) setExpiry(msg *message.Message, seconds uint32) {
	msg.Expires = m.cfg.Clock.Now().Add(time.Duration(max(seconds, 1)) * time.Second).UnixMilli()
	msg.IsImmediate = seconds == 0
	if !m.hasSeenExpiry.Load() {
		m.hasSeenExpiry.Store(true)
	}
}

// HasSeenExpiry reports whether any message was published here with an expiry interval.
func (m *Manager) HasSeenExpiry() bool { return m.hasSeenExpiry.Load() }

// With the setting origin_properties, a message names its publisher. The properties become part of the message before it is routed, and
// after the plugins have changed it. Queues, copies, bridges and sinks then carry them like any others.

// FilterSet is a fixed set of topic filters. The cost of a match does not depend on their number. The zero value is empty.
type FilterSet struct {
	index *topic.Index[struct{}, struct{}]
}

// NewFilterSet returns the set of some valid filters.
func NewFilterSet(filters []string) (s FilterSet) {
	if len(filters) > 0 {
		s.index = topic.NewIndex[struct{}, struct{}]()
	}
	for _, filter := range filters {
		s.index.Set(filter, struct{}{}, struct{}{})
	}
	return s
}

// Matches reports whether any of the filters matches a topic name.
func (s FilterSet) Matches(name string) (isMatched bool) {
	if s.index != nil {
		s.index.Match(name, func(_, _ struct{}) { isMatched = true })
	}
	return isMatched
}

// namesOrigin reports whether the messages of a topic name their publisher. It reads the current setting, because a connection
// with an older copy could forge the properties.
func (m *Manager) namesOrigin(name string) bool {
	return m.cfg.Settings().OriginTopics.Matches(name)
}

// addOrigin names the publisher of msg in its properties, if the setting asks for that. A message that would exceed a fixed limit
// only because of them goes without.
func (m *Manager) addOrigin(msg *message.Message, username string) {
	if !m.namesOrigin(msg.Topic) {
		return
	}
	plain := msg.Properties.WithoutOrigin()
	msg.Properties = plain
	limit := packet.MaxRemaining
	if msg.Retain && msg.Size() <= m.cfg.MaxRetainedSize {
		limit = m.cfg.MaxRetainedSize
	}
	msg.Properties = plain.WithOrigin(msg.Publisher, username, m.cfg.Clock.Wall())
	if msg.Size() > limit {
		msg.Properties = plain
	}
}

// omitOrigin removes the broker's properties from a packet that is too large for its receiver, and reports whether there were any.
func (m *Manager) omitOrigin(p *packet.Publish, name string) bool {
	if !p.Properties.HasOrigin() || !m.namesOrigin(name) { // those of a publisher must arrive unaltered [MQTT-3.3.2-17]
		return false
	}
	p.Properties = p.Properties.WithoutOrigin()
	return true
}
