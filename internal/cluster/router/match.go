package router

import (
	"hash/maphash"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// matchKey says for which destinations a message is matched.
type matchKey byte

const (
	// forAll: a message of a client goes to all sessions, to other nodes, and to shared groups.
	forAll matchKey = iota
	// forThisNode: a message of another node goes to sessions of this one.
	forThisNode
)

// matchInput has all values on which the result of a match depends.
type matchInput struct {
	topic, publisher, mountpoint string
	key                          matchKey
	edition                      uint64
}

// findDestinations matches m in the memory of recent.
// Publishers repeat their topics, so recent keeps the result for as long as the tables do not change.
func (r *Router) findDestinations(recent *recentMatches, m *message.Message, key matchKey) (s *scratch) {
	edition := r.version.edition()
	s = recent.last
	if s != nil && s.isResultOf(m, key, edition) {
		return s
	}
	s = recent.find(m.Topic, edition)
	recent.last = s
	if !s.isResultOf(m, key, edition) {
		s.index = r.version.readTables(func() { r.match(s, m, key) })
		recent.limitMemory(s)
	}
	return s
}

// match collects the destinations of m in s.
func (r *Router) match(s *scratch, m *message.Message, key matchKey) {
	edition := r.version.edition()
	s.reset()
	s.separate = r.cfg.SeparateOverlapping
	if t := r.tables.lookup(m.Mountpoint); t != nil {
		r.collectSessions(s, t, m, key)
		if key == forAll {
			r.collectRemote(s, t, m)
		}
	}
	for i := range s.nodes {
		s.nodes[i].recipients = sortRecipients(s.nodes[i].recipients)
	}
	s.input = matchInput{m.Topic, m.Publisher, m.Mountpoint, key, edition}
}

// collectSessions collects the durable sessions, the other nodes that own some of them, and the clean sessions of this node.
func (r *Router) collectSessions(s *scratch, t *table, m *message.Message, key matchKey) {
	if t.durable.Len() > 0 {
		t.durable.Match(m.Topic, func(id message.SessionID, sub subOptions) {
			session := sub.session()
			if s.isOwn(m, id, sub) || key != forAll && session.Owner != r.cfg.Self {
				return
			}
			if session.Owner == r.cfg.Self && r.screenOut(s, m, sub) {
				return
			}
			s.addHit(id, sub)
			if session.Owner != r.cfg.Self {
				to := s.addNode(session.Owner)
				to.recipients = append(to.recipients, peer.Recipient{ClientID: id.ClientID, Stamp: session.Stamp.Time})
			}
		})
		s.durable, s.hits = s.hits, s.durable
		clear(s.hitOf)
	}
	t.clean.Match(m.Topic, func(id message.SessionID, sub subOptions) {
		if !s.isOwn(m, id, sub) && !r.screenOut(s, m, sub) {
			s.addHit(id, sub)
		}
	})
}

// screenOut reports whether the screen of a subscription withholds m, and counts that in s. A trace needs the report of each queue.
func (r *Router) screenOut(s *scratch, m *message.Message, sub subOptions) bool {
	if sub.screen == nil || !sub.screen.Load().Withholds(m.Topic) || r.cfg.Tap.IsOn() {
		return false
	}
	s.withheld++
	return true
}

// sortRecipients orders recipients by client id, and keeps one of each session.
func sortRecipients(list []peer.Recipient) []peer.Recipient {
	slices.SortFunc(list, func(a, b peer.Recipient) int { return strings.Compare(a.ClientID, b.ClientID) })
	return slices.CompactFunc(list, func(a, b peer.Recipient) bool { return a.ClientID == b.ClientID })
}

// collectRemote collects other nodes and shared groups.
func (r *Router) collectRemote(s *scratch, t *table, m *message.Message) {
	t.remote.Match(m.Topic, func(node message.NodeID, _ string) { s.addNode(node).hasClean = true })
	if t.groups.Len() == 0 {
		return
	}
	var retired []*roster
	t.groups.Match(m.Topic, func(_ group.Key, g *roster) {
		switch d := g.Declaration(); {
		case d.IsHistory() && d.IsRetired():
		case d.IsHistory():
			s.histories = append(s.histories, g)
		case d.IsRetired():
			retired = append(retired, g)
		case !g.isEmpty() && !d.Skips(m.Topic):
			s.addGroup(g)
		}
	})
	// A retired group collects nothing, but the subscriptions of clients still apply. A group whose topic has changed is one
	// group with two keys, and gets each message once.
	for _, g := range retired {
		successor, _ := g.Declaration().Successor()
		isSuccessor := func(o *roster) bool { return o.key == successor }
		if !slices.ContainsFunc(s.groups[:s.declared], isSuccessor) && g.hasClients() {
			s.addGroup(g)
		}
	}
}

func (s *scratch) addGroup(g *roster) {
	s.groups = append(s.groups, g)
	if g.Declaration() != nil {
		s.groups[len(s.groups)-1], s.groups[s.declared] = s.groups[s.declared], g
		s.declared++
	}
}

// hit is one copy of a message for one session of this node. It merges all matching subscriptions
// of the session, with the highest QoS and all identifiers; with Config.SeparateOverlapping each subscription
// has its own hit. MQTT 5.0 §3.3.4 allows both.
type hit struct {
	id    message.SessionID
	sub   subOptions
	ids   []uint32
	place queue.Place
}

// remoteNode is another node that gets a frame. The frames share recipients, so each match allocates its own.
type remoteNode struct {
	id         message.NodeID
	recipients []peer.Recipient // the durable sessions, for QoS 0
	hasClean   bool
}

// recentMatches are the last results of matches, for one goroutine at a time. A link has the messages
// of many publishers in turns, and so has a core that runs their readers.
type recentMatches struct {
	byTopic [recentTopics]scratch
	edition uint64   // of the tables for which there are results
	last    *scratch // the result for the previous message, which usually has the same topic
	// large is the only result with more than largeMatch hits and recipients that is kept, as it has much memory.
	large *scratch
	// delivery is the memory for each delivery of the goroutine.
	delivery queue.Delivery
}

const (
	recentTopics = 128
	largeMatch   = 100
)

var topicSeed = maphash.MakeSeed()

// find returns the memory for a match of topic. It may have the result of the last one. When the tables
// have changed, find drops all results, because they refer to sessions that may have ended.
func (m *recentMatches) find(topic string, edition uint64) *scratch {
	if m.edition != edition {
		m.edition = edition
		for i := range m.byTopic {
			if s := &m.byTopic[i]; s.input.topic != "" {
				s.reset()
			}
		}
	}
	return &m.byTopic[maphash.String(topicSeed, topic)%recentTopics]
}

// limitMemory is called after each match, whose result is s.
func (m *recentMatches) limitMemory(s *scratch) {
	size := len(s.hits) + len(s.durable)
	for i := range s.nodes {
		size += len(s.nodes[i].recipients)
	}
	if size <= largeMatch || m.large == s {
		return
	}
	if m.large != nil {
		*m.large = scratch{}
	}
	m.large = s
}

// scratch is the reusable memory of one match.
type scratch struct {
	hits     []hit // the clean sessions
	durable  []hit
	hitOf    map[message.SessionID]int // index into hits, used from linearMerge hits on
	nodes    []remoteNode
	groups   []*roster
	declared int        // the number of declared groups, which come first
	input    matchInput // for which hits, nodes and groups were collected
	index    uint64     // of the tables at input.edition
	// histories are not in groups.
	histories []*roster
	// withheld counts the subscriptions that screens have left out. The result then depends on the rules, and is used only once.
	withheld int
	// hasNoLocal: the result depends on the publisher.
	hasNoLocal bool
	// separate creates one hit per subscription (Config.SeparateOverlapping).
	separate bool
}

// isEmpty reports whether the message matches no subscription.
func (s *scratch) isEmpty() bool {
	return len(s.hits)+len(s.durable)+len(s.nodes)+len(s.groups)+s.withheld == 0
}

// isOwned reports whether only the destination of m refers to m after the reader's turn, to which w belongs.
func (s *scratch) isOwned(m *message.Message, w wake.Waker) bool {
	return w.IsBatched() && len(s.hits)+len(s.nodes)+len(s.groups) == 1 && len(s.durable)+len(s.histories) == 0 && !m.Retain
}

// isResultOf reports whether s has the result for m in an edition of the tables.
func (s *scratch) isResultOf(m *message.Message, key matchKey, edition uint64) bool {
	in := &s.input
	isSameMatch := in.edition == edition && in.key == key && in.topic == m.Topic && in.mountpoint == m.Mountpoint
	isForPublisher := !s.hasNoLocal || in.publisher == m.Publisher
	return isSameMatch && isForPublisher && s.withheld == 0
}

// isOwn reports whether the session published m itself and has set No Local.
func (s *scratch) isOwn(m *message.Message, id message.SessionID, sub subOptions) bool {
	s.hasNoLocal = s.hasNoLocal || sub.noLocal
	return sub.noLocal && id.ClientID == m.Publisher
}

// addNode returns the entry of a node, which it adds if there is none.
func (s *scratch) addNode(node message.NodeID) *remoteNode {
	for i := range s.nodes {
		if s.nodes[i].id == node {
			return &s.nodes[i]
		}
	}
	s.nodes = append(s.nodes, remoteNode{id: node})
	return &s.nodes[len(s.nodes)-1]
}

func (s *scratch) addHit(id message.SessionID, sub subOptions) {
	var h *hit
	if !s.separate {
		h = s.findHit(id)
	}
	if h == nil {
		s.hits = append(s.hits, hit{id: id, sub: sub})
		h = &s.hits[len(s.hits)-1]
	}
	h.sub.qos = max(h.sub.qos, sub.qos)
	h.sub.retainAsPublished = h.sub.retainAsPublished || sub.retainAsPublished
	if sub.identifier != 0 {
		h.ids = append(h.ids, sub.identifier)
	}
}

// linearMerge is the number of hits below which a linear search for a session is faster than a map.
const linearMerge = 16

// findHit returns the session's hit, or nil.
func (s *scratch) findHit(id message.SessionID) *hit {
	if len(s.hits) < linearMerge {
		for i := range s.hits {
			if s.hits[i].id == id {
				return &s.hits[i]
			}
		}
		return nil
	}
	if len(s.hitOf) == 0 {
		if s.hitOf == nil {
			s.hitOf = make(map[message.SessionID]int, 4*linearMerge)
		}
		for i := range s.hits {
			s.hitOf[s.hits[i].id] = i
		}
	}
	if i, ok := s.hitOf[id]; ok {
		return &s.hits[i]
	}
	s.hitOf[id] = len(s.hits)
	return nil
}

func (s *scratch) reset() {
	clear(s.hits)
	clear(s.durable)
	s.durable = s.durable[:0]
	clear(s.hitOf)
	clear(s.nodes)
	clear(s.groups)
	s.hits = s.hits[:0]
	s.nodes = s.nodes[:0]
	s.groups = s.groups[:0]
	clear(s.histories)
	s.histories = s.histories[:0]
	s.input = matchInput{}
	s.hasNoLocal = false
	s.declared, s.withheld = 0, 0
}
