package upgrade

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// spools converts the frames that waited for other nodes to entries of outboxes and to jobs.
type spools struct {
	*converter
	boxes map[outbox.Target]*box
	// These are built when a frame needs them.
	durable *topic.Index[message.SessionID, *state.Session]
	clean   *topic.Index[state.Route, struct{}]
	kept    int
}

// box is the end of an outbox.
type box struct {
	next uint64
	last ticket.ID
}

func (c *converter) convertSpools() error {
	s := &spools{converter: c, boxes: map[outbox.Target]*box{}}
	err := c.Store.Records([]byte(prefixSpool), s.convertRecord)
	if s.kept > 0 {
		c.Logger.Warn("some messages that an older version stored for other nodes are unreadable or have no known subscriber; "+
			"they stay on disk, and the next start tries again", "messages", s.kept)
	}
	return err
}

func (c *spools) convertRecord(key, value []byte) error {
	f, malformed := decodeFrame(key, value)
	var cluster message.ClusterID // stays 0 after a wipe of the metadata, so that the entries wait for their sessions
	if _, isMember := c.Metadata.Member(f.node); isMember {
		cluster = c.Metadata.ClusterID()
	}
	switch {
	case malformed == nil && f.message.Topic == "":
	case malformed != nil || !c.findRecipients(&f, cluster == 0):
		c.kept++
		return nil //nolint:nilerr // one unreadable frame must not prevent the start
	case f.direct.Group != "":
		c.addJob(ticket.ID{Run: c.deriveRun(f.node.String(), 0), Time: spoolTime}, msgstore.Stored{Seq: f.seq, Entry: f.direct, Message: f.message}, cluster)
		c.addDestination(f.message.ID, nameGroup(f.direct.Group, f.direct.Filter))
	default:
		if err := c.convertFrame(&f, cluster); err != nil {
			return err
		}
	}
	return c.deleteRecord(key, nil)
}

func (c *spools) convertFrame(f *frame, cluster message.ClusterID) error {
	for _, to := range f.recipients {
		id := message.SessionID{Mountpoint: f.message.Mountpoint, ClientID: to.ClientID}
		c.addDestination(f.message.ID, nameSession(id))
		if s, ok := c.Metadata.Session(id); ok {
			if copied, _ := s.CopiedFrom(f.node); copied.Covers(c.Node, f.seq) {
				continue
			}
			if f.kind == typeDirect {
				to.Selector = msgstore.SelectByStamp(s.Stamp.Time)
			}
		}
		e := c.matchSession(id, f)
		e.To = msgstore.Address{ClientID: to.ClientID, Selector: to.Selector, Cluster: cluster}
		if err := c.addEntry(outbox.Target{Kind: outbox.ToSession, Session: id}, f, e); err != nil {
			return err
		}
	}
	if f.kind != typeDirect && c.hasCleanSubscriber(f) {
		entry := msgstore.Entry{To: msgstore.Address{Selector: msgstore.SelectByIndex(f.applied)}}
		return c.addEntry(outbox.Target{Kind: outbox.ToCleanSessions, Node: f.node}, f, entry)
	}
	if len(f.recipients) == 0 {
		c.countEnded(message.SessionID{Mountpoint: f.message.Mountpoint}, f.message)
	}
	return nil
}

// matchSession returns the entry for a recipient. Without a known subscription, the entry has the QoS of the message.
func (c *spools) matchSession(id message.SessionID, f *frame) (e msgstore.Entry) {
	m, isKnown := f.message, false
	for _, sub := range c.Metadata.Subscriptions(id) {
		if isMatch(id, sub, m) {
			e.QoS, e.Retain, isKnown = max(e.QoS, sub.QoS), e.Retain || m.Retain && sub.RetainAsPublished, true
			if sub.Identifier != 0 {
				e.SubscriptionIDs = append(e.SubscriptionIDs, sub.Identifier)
			}
		}
	}
	if f.kind == typeDirect {
		e.QoS, e.SubscriptionIDs = f.direct.QoS, f.direct.SubscriptionIDs
	} else if !isKnown {
		e.QoS = m.QoS
	}
	return e
}

func isMatch(id message.SessionID, sub message.Subscription, m *message.Message) bool {
	isExcluded := sub.NoLocal && m.Publisher == id.ClientID
	return !topic.IsShared(sub.Filter) && topic.Match(sub.Filter, m.Topic) && !isExcluded
}

// addEntry appends a frame to an outbox. Each incarnation has its own run, so its share in the time affects only the order.
func (c *spools) addEntry(t outbox.Target, f *frame, e msgstore.Entry) error {
	b := c.boxes[t]
	if b == nil {
		on, err := c.Store.Queue(t.Name())
		if err != nil {
			return err
		}
		b = &box{next: max(on.Next, 1)}
		c.boxes[t] = b
	}
	incarnation := f.seq >> incarnationShift
	id := ticket.ID{Run: c.deriveRun(f.node.String(), incarnation), Time: spoolTime + ticket.Time(min(incarnation, 1<<12)<<36+f.seq%(1<<incarnationShift))}
	e.Ticket = ticket.Ticket{ID: id, Previous: id.Time - 1}
	if b.last.Run == id.Run && c.kept == 0 { // a span must not cover a kept frame
		e.Ticket.Previous = b.last.Time
	}
	c.batch.Reinsert(t.Name(), msgstore.Stored{Seq: b.next, Entry: e, Message: f.message})
	b.next, b.last = b.next+1, id
	return nil
}

// findRecipients completes a frame that names no sessions. It returns false if they may still arrive from another cluster.
func (c *spools) findRecipients(f *frame, isForeign bool) bool {
	if f.kind != typePublish && f.kind != typeRepeat {
		return true
	}
	found := map[message.SessionID]bool{}
	c.indexDurable().Match(f.message.Topic, func(id message.SessionID, s *state.Session) {
		isMeant := isOwnerAt(f.node, s, f.applied) || isForeign && s.Owner != c.Node // this node's sessions got the message at once
		if isMeant && !found[id] && id.Mountpoint == f.message.Mountpoint &&
			slices.ContainsFunc(c.Metadata.Subscriptions(id), func(sub message.Subscription) bool { return isMatch(id, sub, f.message) }) {
			found[id], f.recipients = true, append(f.recipients, msgstore.Address{ClientID: id.ClientID, Selector: msgstore.SelectByStamp(s.Stamp.Time)})
		}
	})
	return len(found) > 0 || !isForeign
}

func isOwnerAt(node message.NodeID, s *state.Session, index uint64) bool {
	return s.Owner == node && s.Since <= index || slices.ContainsFunc(s.Sources, func(src state.Source) bool {
		return src.Node == node && src.Since <= index && index < src.Until
	})
}

func (c *spools) indexDurable() *topic.Index[message.SessionID, *state.Session] {
	if c.durable == nil {
		c.durable = topic.NewIndex[message.SessionID, *state.Session]()
		c.Metadata.Sessions(message.SessionID{}, func(s *state.Session) bool {
			for _, sub := range c.Metadata.Subscriptions(s.ID) {
				if s.Durable {
					c.durable.Set(sub.Filter, s.ID, s)
				}
			}
			return true
		})
	}
	return c.durable
}

func (c *spools) hasCleanSubscriber(f *frame) (has bool) {
	if c.clean == nil {
		c.clean = topic.NewIndex[state.Route, struct{}]()
		for r := range c.Metadata.CleanRoutes {
			c.clean.Set(r.Filter, r, struct{}{})
		}
	}
	c.clean.Match(f.message.Topic, func(r state.Route, _ struct{}) { has = has || r.Node == f.node && r.Mountpoint == f.message.Mountpoint })
	return has
}

// The types of spooled frames.
const (
	typePublish   = 1 // for the sessions that the node owned at a metadata index
	typeDirect    = 2 // for one session, or a member of a shared group
	typeRepeat    = 5 // as typePublish
	typeAddressed = 6 // for a list of sessions
)

// incarnationShift is the number of bits in the sequence of a frame that follow the incarnation of its sender.
const incarnationShift = 40

// frame is a record of a spool. A frame whose message has no topic is a mark, which delivers nothing.
type frame struct {
	node         message.NodeID
	seq, applied uint64
	kind         uint64
	message      *message.Message
	recipients   []msgstore.Address
	direct       msgstore.Entry // for typeDirect
}

func decodeFrame(key, value []byte) (f frame, err error) {
	k := fields.Reader{Rest: key[len(prefixSpool):]}
	f.node, err = message.ParseNodeID(strings.TrimPrefix(k.Text(), "spool/"))
	if err != nil || len(k.Rest) != 8 {
		return f, fields.ErrMalformed
	}
	r := fields.Reader{Rest: value}
	f.seq = binary.BigEndian.Uint64(k.Rest)
	f.kind, f.applied = r.Number(), r.Number()
	switch f.kind {
	case typePublish, typeRepeat:
	case typeAddressed:
		r.Number() // the options
		for range r.Count() {
			f.recipients = append(f.recipients, msgstore.Address{ClientID: r.Text(), Selector: msgstore.SelectByStamp(r.Number())})
		}
	case typeDirect:
		r.Text() // the mountpoint, which the message has too
		f.recipients = []msgstore.Address{{ClientID: r.Text(), Selector: msgstore.SelectByStamp(math.MaxUint64)}}
		f.direct = msgstore.Entry{QoS: min(byte(r.Number()&3), 2), Group: r.Text(), Filter: r.Text()}
		for range r.Count() {
			f.direct.SubscriptionIDs = append(f.direct.SubscriptionIDs, uint32(r.Number()))
		}
	default:
		r.Fail()
	}
	f.message, err = message.Decode(r.Rest)
	return f, cmp.Or(r.Err, err)
}
